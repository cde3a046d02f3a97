package engine

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/fault"
)

// housekeeper runs the periodic retention check on all logs.
type housekeeper struct {
	e          *Engine
	expiration atomic.Int64  // set by RememberProducers, in ns
	lastCheck  atomic.Int64  // when the last retention check began, by Volume.Elapsed
	lastExpiry time.Duration // time of the last producer expiration, by Volume.Elapsed

	outOfMappings bool // see watchMappings
}

// run applies retention periodically until the engine stops.
func (x *housekeeper) run() {
	e := x.e
	tick := time.NewTicker(e.o.TidyInterval)
	defer tick.Stop()
	for {
		select {
		case <-e.vol.Stopped():
			return
		case <-e.vol.Failed():
			return
		case <-e.producers.crowded:
			if elapsed := e.vol.Elapsed(); elapsed-x.lastExpiry >= crowdedExpiryInterval {
				x.expireProducers(elapsed)
			}
		case <-e.vol.ClockLags():
			state, _ := e.vol.Clock()
			_ = e.clock.write(state) // the volume reports the error
		case <-tick.C:
			e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed())
			e.housekeeper.recountCorruption()
			e.housekeeper.watchMappings()
			e.clock.watch()
			_ = e.clock.save() // the volume reports the error
			e.vol.KeepBallast()
			e.committer.FitDisk()
		}
	}
}

// check applies retention as of now, and rolls segments that are old enough. elapsed is the same time by the monotonic
// clock.
func (x *housekeeper) check(now time.Time, elapsed time.Duration) {
	e := x.e
	x.lastCheck.Store(int64(elapsed))
	for _, l := range e.catalog.open() {
		if l.locks.busy() { // its lock holder may be waiting for the space that other logs free here
			continue
		}
		l.tasks.request(taskMaintain)
		err := l.writeOut() // retention counts only written bytes
		trim := l.segments.retention(now, elapsed)
		start := trim.to
		if err == nil {
			err = trim.run()
		}
		if err == nil && start == l.EndOffset() { // Replica.Trim does not wait to do this
			err = l.segments.rollEmpty(start)
		}
		if err == nil {
			err = l.segments.rollOld(now, elapsed)
		}
		// a shortage is logged once elsewhere, and the next check retries
		if err != nil && e.Err() == nil && !fault.Transient(err) && !l.locks.closed() {
			e.o.Logger.Warn("retention or segment roll failed", "log", l.name, "below", int64(start), "err", err)
		}
	}
	e.housekeeper.expireProducers(elapsed)
}

// retentionTrim is a trim that retention calls for.
type retentionTrim struct {
	trimOp
	from   batch.Offset
	limits exceeded
}

// exceeded says which retention limits the expired segments exceed.
type exceeded struct{ time, size bool }

// run trims the log, and logs what that has deleted.
func (t *retentionTrim) run() error {
	l := t.log
	err := t.trimOp.run()
	if t.done == nil || l.StartOffset() < t.to { // The trim was needless or void, or has failed.
		return err
	}
	o, event := l.opts(), "retention deleted records"
	if o.Tiered {
		event = "local retention deleted uploaded records"
	}
	var reasons []string
	if t.limits.time {
		reasons = append(reasons, fmt.Sprintf("they are older than the retention time of %v", o.RetentionTime))
	}
	if t.limits.size {
		reasons = append(reasons, fmt.Sprintf("the log exceeds the retention size of %d bytes", o.RetentionBytes))
	}
	l.e.o.Logger.Info(event, "log", l.name, "first_offset", int64(t.from), "last_offset", int64(t.to-1),
		"reason", strings.Join(reasons, ", or "))
	return err
}

// retention returns the trim that retention calls for. The trim has no effect if the log is truncated or restarted
// before it runs.
func (x *segmentList) retention(now time.Time, elapsed time.Duration) *retentionTrim {
	l, o := x.l, x.l.opts()
	l.mu.Lock()
	defer l.mu.Unlock()
	to, limits := x.expired(o.RetentionBytes, o.RetentionTime, l.capUploaded(l.replica.ceiling(&l.core)), now, elapsed)
	return &retentionTrim{trimOp{log: l, to: to, resets: new(l.core.Resets)}, l.core.Start, limits}
}

// expired returns the log start offset after retention with the given limits. Retention deletes only whole segments that
// end at or below ceiling, and the active segment only by time. The caller holds mu.
func (x *segmentList) expired(bytes int64, age time.Duration, ceiling batch.Offset, now time.Time,
	elapsed time.Duration) (start batch.Offset, limits exceeded) {
	l := x.l
	start = l.core.Start
	if l.core.Closed() || len(x.list) == 0 || l.replica.replicated && !l.replica.leads.Load() {
		return start, limits
	}
	var total int64
	for _, p := range x.list {
		total += p.seg.Size()
	}
	for i, p := range x.list {
		next := l.core.Flushed
		if i+1 < len(x.list) {
			next = min(next, x.list[i+1].seg.Base)
		}
		size := p.seg.Size()
		if size == 0 && i+1 < len(x.list) {
			continue // emptied by compaction; it is deleted together with its successor
		}
		bySize := bytes > 0 && total-size >= bytes && i+1 < len(x.list)
		byTime := age > 0 && size > 0 && p.age(now, elapsed) > age
		if !bySize && !byTime || next > ceiling {
			break
		}
		total -= size
		start = max(start, next)
		limits = exceeded{time: limits.time || byTime, size: limits.size || bySize}
	}
	return start, limits
}
