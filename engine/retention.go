package engine

import (
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/segment"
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
			_ = e.clock.Save() // the volume reports the error
		case <-tick.C:
			e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed())
			e.housekeeper.recountCorruption()
			e.housekeeper.watchMappings()
			e.clock.LogChanges()
			_ = e.clock.SaveIfStale() // the volume reports the error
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
		err := l.writePending() // retention counts only written bytes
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

// exceeded says which retention limits the expired segments exceed.
type exceeded struct{ time, size bool }

// retentionTrim is a trim that retention calls for.
type retentionTrim struct {
	trimOp
	from   batch.Offset
	limits exceeded
}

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

// Trim durably advances the log start offset to to, after which lower offsets cannot be read. Segments entirely below
// it are deleted after the next checkpoint, which follows at once on a full disk. An offset at or below the current
// start is not an error. Errors: ErrOffsetOutOfRange if to is above the flushed end, ErrFailed, ErrClosed.
func (l *Log) Trim(to batch.Offset) error { return (&trimOp{log: l, to: to}).run() }

// trimOp is a Trim on its way through the commit log.
type trimOp struct {
	log    *Log
	to     batch.Offset
	async  bool // a queued trim to this offset is sufficient
	resets *int // core.State.Resets when to was chosen, so that a Truncate or Restart voids the trim; nil skips the check
	done   chan struct{}
}

// run returns when the trim is durable.
func (t *trimOp) run() error {
	l, to := t.log, t.to
	for {
		sent, written, err := t.send()
		if err != nil || !sent && written {
			return err
		}
		if sent {
			break
		}
		if err := l.writePending(); err != nil { // only fully written segments can be deleted
			return err
		}
	}
	select {
	case <-t.done:
	case <-l.e.vol.Failed():
		return l.e.Err()
	}
	if to < l.FlushedEnd() {
		return nil
	}
	return l.segments.rollEmpty(to)
}

// send queues the trim like an append. It therefore never follows a Drop, where recovery would take it for an entry of
// a lost log, and the exclusive lock waits for it. send does nothing if the log already starts there, was reset
// meanwhile, or is not yet written that far.
func (t *trimOp) send() (sent, written bool, err error) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.locks.awaitOpen(followerEpoch); err != nil {
		return false, false, err
	}
	switch {
	case t.resets != nil && *t.resets != l.core.Resets, t.to <= l.core.Start, t.async && t.to <= l.ckpt.trimTarget:
		return false, true, nil
	case t.to > l.core.Flushed:
		return false, false, fmt.Errorf("%w: %s ends at %d, it cannot begin at %d", ErrOffsetOutOfRange, l.name, l.core.Flushed, t.to)
	case t.to > l.core.Written:
		return false, false, nil
	}
	t.done = make(chan struct{})
	if err := l.e.committer.Enqueue(commit.Entry{Kind: commit.Trim, Log: l.id, Offset: t.to, Ref: t}); err != nil {
		return false, false, l.e.commitError(err)
	}
	l.core.Trim()
	l.ckpt.trimTarget = t.to
	return true, true, nil
}

// apply makes the new start visible, once the frame at an LSN has made it durable.
func (t *trimOp) apply(at commit.LSN) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ckpt.trimLSN = at
	l.core.Trimmed(t.to)
	l.state.Trim(l.core.Start)
	l.segments.removeTrimmed() // the segments below the start are fully written
	if l.core.Idle() {
		l.changed.Broadcast()
	}
	close(t.done)
}

// SetUploaded implements replicalog.Log.
func (r replicaControl) SetUploaded(end batch.Offset) { r.l.replica.uploaded.Store(int64(end)) }

// SetCompactAhead implements replicalog.Log.
func (r replicaControl) SetCompactAhead(on bool) { r.l.replica.compactAhead.Store(on) }

// capUploaded limits an offset below which retention or compaction may work.
func (l *Log) capUploaded(end batch.Offset) batch.Offset {
	if !l.opts().Tiered {
		return end
	}
	return min(end, batch.Offset(l.replica.uploaded.Load()))
}

// notUploaded returns a function that reports whether a batch is above the offset that is uploaded now.
func (l *Log) notUploaded() func(batch.Batch) bool {
	end := l.capUploaded(math.MaxInt64)
	return func(b batch.Batch) bool { return b.NextOffset() > end }
}

// Expired implements replicalog.Log.
func (r replicaControl) Expired(bytes int64, age time.Duration) batch.Offset {
	l := r.l
	now, elapsed := l.e.vol.SteadyTime(), l.e.vol.Elapsed()
	l.mu.Lock()
	defer l.mu.Unlock()
	start, _ := l.segments.expired(bytes, age, l.replica.ceiling(&l.core), now, elapsed)
	return start
}

// BytesFrom implements replicalog.Log.
func (r replicaControl) BytesFrom(from batch.Offset) (n int64) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if from >= l.core.Written {
		return 0
	}
	for i := len(l.segments.list) - 1; i >= 0; i-- {
		seg := l.segments.list[i].seg
		if seg.Base <= from {
			return n + seg.Size() - seg.FloorOffset(from)
		}
		n += seg.Size()
	}
	return n
}

// Deleted describes the segments that trims and retention have deleted since a log was opened or restarted.
type Deleted struct {
	From, To     batch.Offset // To is the base offset of the log's first segment
	MaxTimestamp int64        // in ms; at least -1
}

// Deleted implements replicalog.Log.
func (r replicaControl) Deleted() Deleted {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments.deletedSoFar()
}

// deletedSoFar returns an empty range if the first segment has changed in another way. The caller holds mu.
func (x *segmentList) deletedSoFar() Deleted {
	first := x.l.core.Start
	if len(x.list) > 0 {
		first = x.list[0].seg.Base
	}
	if d := x.deleted; d.From < d.To && d.To == first {
		return d
	}
	return Deleted{first, first, -1}
}

// TrimmedSince implements replicalog.Log.
func (r replicaControl) TrimmedSince(ms int64) bool {
	l, corrupt := r.l, false
	w := l.segments.timeWindow(func(s *segment.Segment) (int64, bool) {
		corrupt = len(l.segments.list[0].corrupt) > 0 // the window would skip it
		return s.FloorTime(ms), s.Base < l.core.Start && s.Newest().Time >= ms
	})
	if w.seg == nil {
		return false
	}
	found, ok, err := w.findTime(ms, 0)
	return corrupt || !ok || err != nil || found.Offset < l.StartOffset()
}
