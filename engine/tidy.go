package engine

import (
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/fault"
)

// tidier looks at all logs now and then, for what grows old.
type tidier struct {
	e        *Engine
	remember atomic.Int64  // RememberProducers, in ns
	forgot   time.Duration // when producers were looked through last, by Volume.Elapsed
}

// run deletes what retention lets go, until the engine stops.
func (x *tidier) run() {
	e := x.e
	tick := time.NewTicker(e.o.TidyInterval)
	defer tick.Stop()
	for {
		select {
		case <-e.vol.Stopped():
			return
		case <-e.vol.Failed():
			return
		case <-tick.C:
			e.tidier.tidy(e.vol.SteadyTime(), e.vol.Elapsed())
			e.tidier.recountDamage()
		}
	}
}

// tidy deletes what retention lets go at a time, and ends segments that are old enough. elapsed is that time by the monotonic clock.
func (x *tidier) tidy(now time.Time, elapsed time.Duration) {
	e := x.e
	for _, l := range e.catalog.open() {
		if l.lanes.busy() { // it may wait for the room that others give back here
			continue
		}
		l.todo.ask(wantCare)
		err := l.writeOut() // sizes are those of what is written
		trim := l.shelf.retention(now, elapsed)
		start := trim.to
		if err == nil {
			err = trim.run()
		}
		if err == nil && start == l.EndOffset() { // who trims a copy does not wait for this
			err = l.shelf.rollEmpty(start)
		}
		if err == nil {
			err = l.shelf.rollOld(now, elapsed)
		}
		if err != nil && e.Err() == nil && !fault.Transient(err) && !l.lanes.closed() { // a lack is told once, and the next look tries again
			e.o.Logger.Warn("could not delete what retention lets go, or begin a new segment", "log", l.name, "below", int64(start), "err", err)
		}
	}
	e.tidier.forgetProducers(elapsed)
}

// retention is the trim that retention wants. It does nothing to a log that is cut, or begins anew, before it is carried out.
func (x *shelf) retention(now time.Time, elapsed time.Duration) *trimming {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return &trimming{log: l, to: x.retained(now, elapsed), moves: new(l.core.Resets)}
}

// retained is where the log begins when retention has done its work. Only whole segments go; the last one only by time, when
// all of it is too old, and only what is committed. Callers hold mu.
func (x *shelf) retained(now time.Time, elapsed time.Duration) batch.Offset {
	l := x.l
	start, ceiling := l.core.Start, l.rank.ceiling(&l.core)
	if l.core.Closed() || len(x.parts) == 0 || l.rank.replicated && !l.rank.leads.Load() {
		return start
	}
	var total int64
	for _, p := range x.parts {
		total += p.seg.Size()
	}
	for i, p := range x.parts {
		next := l.core.Flushed
		if i+1 < len(x.parts) {
			next = min(next, x.parts[i+1].seg.Base)
		}
		size := p.seg.Size()
		if size == 0 && i+1 < len(x.parts) {
			continue // compaction has left nothing in it: it goes with those behind it
		}
		bySize := l.opts().RetentionBytes > 0 && total-size >= l.opts().RetentionBytes && i+1 < len(x.parts)
		byTime := l.opts().RetentionTime > 0 && size > 0 && p.age(now, elapsed) > l.opts().RetentionTime
		if !bySize && !byTime || next > ceiling {
			break
		}
		total -= size
		start = max(start, next)
	}
	return start
}
