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

// Retention deletes the oldest records of a log. The housekeeper periodically computes each log's new start offset, and
// trims the log to it, as Log.Trim does for a caller. A trim takes these steps:
//
//	Trim entry flushed ─▶ start offset advanced, segments below it removed from the list ─▶ checkpoint ─▶ files deleted
//
// The first step is the commit point: after a crash, replay advances the start offset again (E8). The files must outlast
// the next checkpoint, because the previous one still refers to them, and recovery would report them missing.
//
// The methods at the end mostly serve tiered storage, which bounds local retention and applies its own.

// housekeeper runs the periodic retention check on all logs.
type housekeeper struct {
	e *Engine
	// expiration is the time.Duration of Engine.SetProducerExpiration.
	expiration atomic.Int64
	// lastCheck is when the last retention check began, and lastExpiry when producers last expired, both by Volume.Elapsed.
	lastCheck  atomic.Int64
	lastExpiry time.Duration

	outOfMappings bool // owned by watchMappings
}

// run applies retention, and does the engine's other periodic work, until the engine stops or the disk fails.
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
		// Never wait for the holder of a log's exclusive lock. It may itself be waiting for the space that retention frees
		// in other logs.
		if l.locks.busy() {
			continue
		}
		l.tasks.request(taskMaintain)

		// Retention counts only the bytes that are in the segments, so write the pending batches first.
		err := l.writePending()
		trim := l.segments.retention(now, elapsed)
		start := trim.to
		if err == nil {
			err = trim.run()
		}

		// The active segment can be deleted only once it is rolled. A follower's trim does not wait for its entry to be
		// flushed, so it leaves the roll of a wholly trimmed log to this check.
		if err == nil && start == l.EndOffset() {
			err = l.segments.rollEmpty(start)
		}
		if err == nil {
			err = l.segments.rollOld(now, elapsed)
		}

		// The volume logs a shortage or a disk failure once for all logs. The next check retries.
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
	// A follower applies no retention. It copies the start offset of its leader.
	if l.core.Closed() || len(x.list) == 0 || (l.replica.replicated && !l.replica.leads.Load()) {
		return start, limits
	}

	var total int64
	for _, p := range x.list {
		total += p.seg.Size()
	}

	// A log has no holes, so the first segment that must stay also protects all later ones.
	for i, p := range x.list {
		next := l.core.Flushed
		if i+1 < len(x.list) {
			next = min(next, x.list[i+1].seg.Base)
		}
		size := p.seg.Size()
		// A segment that compaction has emptied is deleted together with its successor.
		if size == 0 && i+1 < len(x.list) {
			continue
		}

		// The size limit deletes a segment only if the remaining ones still reach that limit.
		bySize := bytes > 0 && total-size >= bytes && i+1 < len(x.list)
		byTime := age > 0 && size > 0 && p.age(now, elapsed) > age
		if (!bySize && !byTime) || next > ceiling {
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
	// Nothing was deleted if the trim was never queued, or has failed before it was applied.
	if t.done == nil || l.StartOffset() < t.to {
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
	log *Log
	to  batch.Offset
	// async is true if the caller does not wait, so that an earlier trim that is queued and reaches as far is sufficient.
	async bool
	// resets is the value of core.State.Resets when to was chosen, or nil to skip the check. After a Truncate or Restart,
	// that offset may refer to other records, so the trim then does nothing.
	resets *int
	// done is closed when the trim is durable and applied. It is nil until the trim is queued.
	done chan struct{}
}

// run returns when the trim is durable.
func (t *trimOp) run() error {
	l, to := t.log, t.to

	// Only fully written segments can be deleted. If send finds batches below the offset that are still pending, write
	// them and try again.
	for {
		sent, written, err := t.send()
		if err != nil || (!sent && written) {
			return err
		}
		if sent {
			break
		}
		if err := l.writePending(); err != nil {
			return err
		}
	}

	select {
	case <-t.done:
	case <-l.e.vol.Failed():
		return l.e.Err()
	}

	// If no record remains, roll the active segment, so that it can be deleted too.
	if to < l.FlushedEnd() {
		return nil
	}
	return l.segments.rollEmpty(to)
}

// send queues the trim under the same conditions as an append. Its entry therefore never follows the log's Drop entry,
// where recovery would take it for an entry of a lost log. The exclusive lock also waits for it.
//
// If send queues nothing and returns no error, written tells why. It is true if the trim is needless or the log was reset
// meanwhile. It is false if the segments do not reach the offset yet, and the caller must write the pending batches.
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

	// The trims of unlogged logs go through the commit log too, because no segment records the start offset.
	t.done = make(chan struct{})
	if err := l.e.committer.Enqueue(commit.Entry{Kind: commit.Trim, Log: l.id, Offset: t.to, Ref: t}); err != nil {
		return false, false, l.e.commitError(err)
	}
	l.core.Trim()
	l.ckpt.trimTarget = t.to
	return true, true, nil
}

// apply makes the new start offset visible. The committing goroutine calls it once the trim's frame, which has the LSN
// at, is flushed, so no reader sees a start offset that a crash could take back.
func (t *trimOp) apply(at commit.LSN) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ckpt.trimLSN = at
	l.core.Trimmed(t.to)
	l.state.Trim(l.core.Start)
	// send has checked that the segments below the start are fully written, so no pending batch refers to them.
	l.segments.removeTrimmed()
	if l.core.Idle() {
		l.changed.Broadcast()
	}
	close(t.done)
}

// SetUploaded tells a log with LogOptions.Tiered that the records below end have a copy elsewhere. Retention and
// compaction touch no record above it (but see SetCompactAhead); Trim is not restricted. It is 0 after OpenLog, and may decrease, which does not
// interrupt a compaction in progress. It only stores a number.
func (l *Log) SetUploaded(end batch.Offset) { l.replica.uploaded.Store(int64(end)) }

// SetCompactAhead lets compaction of a log with LogOptions.Tiered continue above the uploaded offset, where it then keeps all
// tombstones and transaction markers. It is off after OpenLog. Turning it off does not interrupt a compaction in progress.
func (l *Log) SetCompactAhead(on bool) { l.replica.compactAhead.Store(on) }

// capUploaded lowers end to the uploaded offset if the log is tiered, so that retention and compaction spare the records
// that exist only locally.
func (l *Log) capUploaded(end batch.Offset) batch.Offset {
	if !l.opts().Tiered {
		return end
	}
	return min(end, batch.Offset(l.replica.uploaded.Load()))
}

// notUploaded returns a function that reports whether a batch was not yet wholly uploaded when notUploaded was called.
func (l *Log) notUploaded() func(batch.Batch) bool {
	end := l.capUploaded(math.MaxInt64)
	return func(b batch.Batch) bool { return b.NextOffset() > end }
}

// Expired returns the log start offset that retention would choose with these limits, whatever is uploaded. The limits
// are as in LogOptions. It deletes nothing, and does no I/O.
func (l *Log) Expired(bytes int64, age time.Duration) batch.Offset {
	now, elapsed := l.e.vol.SteadyTime(), l.e.vol.Elapsed()
	l.mu.Lock()
	defer l.mu.Unlock()
	start, _ := l.segments.expired(bytes, age, l.replica.ceiling(&l.core), now, elapsed)
	return start
}

// BytesFrom estimates the size of the batches from an offset on. It may include an index interval before them, and
// omits those that are not in their segment yet. It does no I/O.
func (l *Log) BytesFrom(from batch.Offset) (n int64) {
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

// Deleted does no I/O.
func (l *Log) Deleted() Deleted {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.segments.deletedSoFar()
}

// deletedSoFar returns what trims have deleted. If that range does not end at the first segment, because something other
// than a trim has replaced the segment, it returns an empty range. The caller holds mu.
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

// TrimmedSince reports whether a record that is trimmed, but still in a segment, may have a timestamp of at least ms.
func (l *Log) TrimmedSince(ms int64) bool {
	corrupt := false
	w := l.segments.timeWindow(func(s *segment.Segment) (int64, bool) {
		// The search skips corrupt ranges, whose records may have any timestamp.
		corrupt = len(l.segments.list[0].corrupt) > 0
		return s.FloorTime(ms), s.Base < l.core.Start && s.Newest().Time >= ms
	})
	if w.seg == nil {
		return false
	}
	found, ok, err := w.findTime(ms, 0)
	return corrupt || !ok || err != nil || found.Offset < l.StartOffset()
}
