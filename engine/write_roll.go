package engine

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/volume"
)

// This file manages a log's list of segments. Append accepts a batch only if the active segment has preallocated space
// for it (hasSpace), so a full disk rejects the batch and does not fail a later write (E5). The file has three parts:
//
//   - Space: extending the active segment, and rolling to a new one when it is full.
//   - Age: dating segments, and rolling the active one when it is too old.
//   - Removal: taking trimmed segments off the list, and deleting their files after the next checkpoint.
//
// Creating, extending and deleting files requires the segment-list lock.

// hasSpace reports whether the active segment can take a batch now. The caller holds mu.
func (x *segmentList) hasSpace(n need) bool {
	return !x.mustRoll(n) && !x.rollsOnAppend() && x.tail+n.bytes <= x.list[len(x.list)-1].seg.Allocated()
}

// need is what a batch needs in a segment: its size, and the distance from its first offset to its last.
type need struct{ bytes, offsets int64 }

func needOf(b batch.Batch) need { return need{int64(len(b)), int64(b.LastOffsetDelta())} }

// mustRoll reports whether a batch needs a new segment. An empty segment takes a batch of any size, but no segment takes
// offsets that are too far from its base. The caller holds mu.
func (x *segmentList) mustRoll(n need) bool {
	l := x.l
	seg := x.list[len(x.list)-1].seg
	full := x.tail > 0 && (x.tooLarge(x.tail+n.bytes) || seg.Aborted().Full())
	return full || int64(l.core.Next-seg.Base)+n.offsets > segment.MaxRelative
}

// awaitSpace waits until there may be space for a batch. One separate goroutine allocates for all waiters, so that they
// can return when their leader is fenced even if the disk hangs. The caller holds mu, and checks again afterwards.
// Errors: ErrFencedLeader, those of makeSpace.
func (a appendOp) awaitSpace(n need) error {
	l := a.l
	g := l.segments.growth
	mine := g == nil
	if mine {
		g = new(growth)
		l.segments.growth = g
		// The log is open, so Close has not begun to wait on wg.
		l.e.wg.Go(func() {
			err := l.segments.makeSpace(n)
			l.mu.Lock()
			defer l.mu.Unlock()
			g.done, g.err = true, err
			l.segments.growth = nil
			l.changed.Broadcast()
		})
	}

	for !g.done {
		if err := l.replica.checkFence(a.epoch); err != nil {
			return err
		}
		l.changed.Wait()
	}

	// An allocation for another batch says nothing about this one, which may need less space.
	if !mine {
		return nil
	}
	return g.err
}

// growth is a roll or preallocation in progress. The log's lock guards it.
type growth struct {
	done bool
	err  error
}

// makeSpace rolls or extends the active segment for a batch (E5). It does nothing for a closed or dropped log, which the
// waiting append detects when it checks again.
func (x *segmentList) makeSpace(n need) error {
	l := x.l
	t, ok := l.locks.lockSegmentList()
	if !ok {
		return nil
	}
	defer t.unlock()

	// The previous holder of the lock may have made the space.
	l.mu.Lock()
	if l.core.Closed() || x.hasSpace(n) {
		l.mu.Unlock()
		return nil
	}

	if x.mustRoll(n) {
		return t.roll(l.opts().spaceUse())
	}
	if x.rollsOnAppend() {
		// The batch does not need the new segment, so a shortage must not reject it. The retention check retries the roll.
		x.list[len(x.list)-1].rollTried = true
		if err := t.roll(l.opts().spaceUse()); !fault.Transient(err) {
			return err
		}
		return nil
	}

	seg, end := x.list[len(x.list)-1].seg, x.tail+n.bytes
	l.mu.Unlock()
	return t.reserve(seg, end)
}

// segmentListLock is a held core.SegmentListLock: the right to change a log's files and its segment list.
type segmentListLock struct{ l *Log }

// lockSegmentList waits for the segment-list lock. It returns false if the log is dropped.
func (x *opLocks) lockSegmentList() (t segmentListLock, ok bool) {
	return segmentListLock{x.l}, x.lock(core.SegmentListLock)
}

func (t segmentListLock) unlock() { t.l.locks.unlock(core.SegmentListLock) }

// roll starts a new segment at the log's next offset. The caller holds mu, and roll releases it.
func (t segmentListLock) roll(use volume.Use) error {
	l := t.l

	// Appends stay paused until the segment-list lock is released, so the next offset cannot move while mu is unlocked.
	l.core.Pause()
	base, empty := l.core.Next, l.core.Start == l.core.Next
	l.mu.Unlock()
	seg, err := t.create(base, use, empty)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		return err
	}

	l.segments.list[len(l.segments.list)-1].final = l.segments.tail
	l.segments.list = append(l.segments.list, newLogSegment(l, seg))
	l.segments.tail = 0
	l.ckpt.dirDirty = true

	// The rolled segment can be sealed once all its batches are written. If some are not, markWritten requests that.
	if l.core.Written == base {
		l.tasks.requestLocked(taskMaintain)
	}
	return nil
}

// create creates an empty segment. replaces says that it will replace all other segments of the log. It may then use the
// disk's whole reserve and exceed the segment limit, because it lets their space and descriptors be freed.
func (t segmentListLock) create(base batch.Offset, use volume.Use, replaces bool) (*segment.Segment, error) {
	l := t.l
	defer l.e.allocWaits.Begin()()

	if replaces {
		use = volume.Checkpoint
	}
	if err := l.e.vol.CheckSpace(minStep, use); err != nil {
		return nil, err
	}
	if err := l.e.checkSegmentLimit(l.opts().Reserve || replaces); err != nil {
		return nil, l.e.vol.Classify(err)
	}

	var seg *segment.Segment
	create := func() (err error) {
		seg, err = l.dir.Create(base, l.opts().IndexIntervalBytes)
		return err
	}
	var err error
	if replaces {
		err = l.e.vol.WithBallast(create)
	} else {
		err = create()
	}
	return seg, l.e.vol.Classify(err)
}

// rollEmpty rolls the log after a trim to the given offset has removed all its records, so that the active segment can be
// deleted too. It does nothing if the log does not end at that offset.
func (x *segmentList) rollEmpty(to batch.Offset) error {
	l := x.l
	t, ok := l.locks.lockSegmentList()
	if !ok {
		return nil
	}
	defer t.unlock()
	l.mu.Lock()
	if l.core.Closed() || l.core.Next != to || x.tail == 0 {
		l.mu.Unlock()
		return nil
	}
	return t.roll(l.opts().reclaimUse())
}

// reserve preallocates the segment to at least need bytes.
func (t segmentListLock) reserve(seg *segment.Segment, need int64) error {
	l := t.l

	// Only the holder of the segment-list lock changes the allocated size, so reading it needs no mutex.
	had := seg.Allocated()
	target := max(need, min(had+growStep(had), l.opts().SegmentBytes))
	if l.opts().Preallocate {
		target = max(need, l.opts().SegmentBytes)
	}
	// While file descriptors are scarce, a segment may outgrow SegmentBytes (tooLarge). It then keeps growing in steps.
	if need > l.opts().SegmentBytes && l.e.SegmentsScarce() {
		target = max(need, had+growStep(had))
	}

	// If the disk lacks the space for the usual step, the smallest step may still fit.
	defer l.e.allocWaits.Begin()()
	release, ok := l.e.vol.TryClaim(target-had, l.opts().spaceUse())
	if !ok {
		target = max(need, min(had+minStep, target))
		var err error
		release, err = l.e.vol.Claim(target-had, l.opts().spaceUse())
		if err != nil {
			return err
		}
	}

	err := seg.Allocate(target)
	release()
	if err != nil {
		return l.e.vol.Classify(err)
	}

	l.mu.Lock()
	seg.SetAllocated(target)
	l.mu.Unlock()
	return nil
}

// growStep returns how many more bytes to preallocate for a segment that has the given allocation.
func growStep(had int64) int64 { return min(max(had/4, minStep), maxStep) }

// runsShort reports whether to preallocate now, so that Append need not wait later. The caller holds mu.
func (x *segmentList) runsShort() bool {
	l := x.l
	had := x.list[len(x.list)-1].seg.Allocated()
	return had < l.opts().SegmentBytes && had-x.tail <= growStep(had)/2
}

// growAhead preallocates in the background. It does not wait for the segment-list lock, which may be held for long,
// because the next batch requests the task again.
func (x *pendingTasks) growAhead() {
	l := x.l
	if !l.locks.tryLock(core.SegmentListLock, 0) {
		return
	}
	t := segmentListLock{l}
	defer t.unlock()
	l.mu.Lock()
	if l.core.Closed() || !l.segments.runsShort() {
		l.mu.Unlock()
		return
	}
	seg := l.segments.list[len(l.segments.list)-1].seg
	l.mu.Unlock()

	// The error can be ignored, because an append that finds no space tries again and reports it.
	_ = t.reserve(seg, seg.Allocated()+1)
}

// Segment ages use the monotonic clock, because the wall clock may be wrong. Only wall times, of records and of files,
// survive a restart. The engine converts them to monotonic times before the process start when a segment is opened or
// first examined, so a later clock jump makes nothing older.

// rollsOnAppend reports whether the next batch should begin a new segment because the active one is too old. Every
// append calls it, so it reads the clock only if the segment will be too old by the next retention check. The caller
// holds mu.
func (x *segmentList) rollsOnAppend() bool {
	e := x.l.e
	nextCheck := time.Duration(e.housekeeper.lastCheck.Load()) + min(e.o.TidyInterval, math.MaxInt64/2)
	return x.tail > 0 && x.tooOld(nextCheck) && !x.list[len(x.list)-1].rollTried && x.tooOld(e.vol.Elapsed())
}

// rollOld rolls an active segment that is too old although no batch follows, so that its records can be deleted or
// compacted.
func (x *segmentList) rollOld(now time.Time, elapsed time.Duration) error {
	l := x.l
	if l.opts().SegmentAge == 0 {
		return nil
	}
	t, ok := l.locks.lockSegmentList()
	if !ok {
		return nil
	}
	defer t.unlock()

	if err := t.readFirstTime(now, elapsed); err != nil {
		return err
	}
	l.mu.Lock()
	if l.core.Closed() || x.tail == 0 || !x.tooOld(elapsed) {
		l.mu.Unlock()
		return nil
	}
	return t.roll(l.opts().reclaimUse())
}

// tooOld reports whether the active segment, which has records, is older than SegmentAge. The caller holds mu.
func (x *segmentList) tooOld(elapsed time.Duration) bool {
	p, limit := x.list[len(x.list)-1], x.l.opts().SegmentAge
	age := elapsed - p.first
	return limit > 0 && age > limit-p.jitter() && (age >= scarceAge || !x.conservesDescriptors())
}

// jitter returns how long before SegmentAge the segment is rolled. It is pseudo-random and stable for a segment.
func (p *logSegment) jitter() time.Duration {
	l := p.log
	most := min(l.opts().SegmentJitter, l.opts().SegmentAge)
	if most <= 0 {
		return 0
	}
	return time.Duration(rand.NewPCG(l.id, uint64(p.seg.Base)).Uint64() % uint64(most))
}

// initAge estimates the age of an existing segment from its file times, until readFirstTime refines it. The caller
// holds log.mu, or the log is not published yet.
func (p *logSegment) initAge() {
	elapsed, now := p.log.e.vol.Elapsed(), p.log.e.vol.SteadyTime()
	p.touched, p.first = elapsed, elapsed
	p.fromFileTime = true

	// If the file times cannot be read, the segment counts as new, which only keeps it longer.
	if created, modified, err := p.seg.Times(); err == nil {
		idle, _ := since(p.log.e.vol.RedateFile(modified), now)
		ago, _ := since(created, now)
		p.touched -= idle
		p.first -= max(ago, idle)
	}
}

// readFirstTime dates the active segment by its first batch, once, if an earlier run wrote it.
func (t segmentListLock) readFirstTime(now time.Time, elapsed time.Duration) error {
	l := t.l
	l.mu.Lock()
	if l.core.Closed() || !l.segments.list[len(l.segments.list)-1].fromFileTime {
		l.mu.Unlock()
		return nil
	}
	p := l.segments.list[len(l.segments.list)-1]
	p.seg.Acquire()
	l.mu.Unlock()

	stamp, err := p.firstTime()
	_ = p.seg.Release() // Nothing was written.
	if err != nil {
		return err
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if ago, ok := since(stamp, now); ok {
		p.first = elapsed - ago
	}
	p.fromFileTime = false
	return nil
}

// firstTime returns the largest timestamp of a segment's first batch.
func (p *logSegment) firstTime() (time.Time, error) {
	var head [batch.HeaderSize]byte
	if err := p.readAt(head[:], 0); err != nil {
		return time.Time{}, fmt.Errorf("%s: first batch: %w", p.seg.Path, err)
	}
	return time.UnixMilli(batch.Batch(head[:]).MaxTimestamp()), nil
}

// age returns the age of the segment's newest record, for retention and compaction. The caller holds log.mu.
func (p *logSegment) age(now time.Time, elapsed time.Duration) time.Duration {
	idle := elapsed - p.touched
	newest := time.UnixMilli(p.seg.Newest().Time)

	// The clock may have been set back since the caller read it, and the newest record may be dated by the new clock.
	if wall := p.log.e.vol.LimitedTime(); wall.Before(now) {
		now = wall
	}

	// A plausible timestamp decides, but the age is at least the time for which this run has not written the segment.
	if ago, ok := since(p.log.e.vol.Redate(newest), now); ok {
		return max(ago, min(idle, elapsed))
	}

	// The producer's clock may be slightly ahead. The file time must not expire its record, so only this run counts.
	if ahead := newest.Sub(p.log.e.vol.LatestTime()); newest.After(now) && ahead <= maxProducerLead {
		return min(idle, elapsed)
	}

	// The timestamp is implausible, such as the year 9999, so the last write decides, even if it was in an earlier run.
	return idle
}

// since returns the age of a wall time, or 0 and false if the time is implausible.
func since(at, now time.Time) (ago time.Duration, ok bool) {
	if at.Before(minTimestamp) || at.After(now) {
		return 0, false
	}
	return now.Sub(at), true
}

// minTimestamp is the earliest plausible record timestamp. Producers send earlier ones by mistake (usually 0 or -1),
// which must not get a segment deleted at once.
var minTimestamp = time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC)

// maxProducerLead is how far a record's timestamp can be ahead of the clock and still be plausible. Within that lead, an
// old file time does not expire the record.
const maxProducerLead = 24 * time.Hour

// removeTrimmed takes the segments that lie entirely below the log start offset off the list. While the segment-list
// lock is held it does nothing, and releasing that lock calls it again. The caller holds mu.
func (x *segmentList) removeTrimmed() {
	l := x.l
	if l.core.Held(core.SegmentListLock) || x.frozen {
		return
	}

	n, deleted := 0, x.deletedSoFar()
	for n+1 < len(x.list) && x.list[n+1].seg.Base <= l.core.Start {
		l.ckpt.obsolete = append(l.ckpt.obsolete, x.list[n].seg)
		deleted.To = x.list[n+1].seg.Base
		deleted.MaxTimestamp = max(deleted.MaxTimestamp, x.list[n].seg.Newest().Time)
		n++
	}
	x.list = x.list[n:]
	x.deleted = deleted

	// The files are deleted only after the next checkpoint, so a full disk needs one at once. That checkpoint also
	// saves the producer state of the removed segments.
	if n > 0 {
		l.ckpt.startStale = l.ckpt.startStale || l.state.Producers.Len() > 0
		l.e.checkpoints.due.Store(true)
		if l.e.vol.Full() {
			l.e.checkpoints.request()
		}
	}
}

// markObsolete schedules the segments' files for deletion after the next checkpoint.
func (x *checkpointState) markObsolete(segs []*segment.Segment) {
	l := x.l
	l.mu.Lock()
	open := !l.core.Dropped() && len(l.segments.list) > 0
	if open {
		x.obsolete = append(x.obsolete, segs...)
	}
	l.mu.Unlock()

	// The files of a closed log are deleted with its directory, or when the log is next opened.
	if !open {
		segment.ReleaseAll(segs)
	}
}

// deleteSegments deletes the segments that a durable checkpoint no longer refers to. It removes their names at once, and
// their contents when the last reader is done. A dropped log's segments are deleted with its directory.
func (x *pendingTasks) deleteSegments() {
	l := x.l
	if !l.locks.tryLock(core.SegmentListLock, taskDelete) {
		return
	}
	defer segmentListLock{l}.unlock()
	l.mu.Lock()
	segs := l.ckpt.deletable
	l.ckpt.deletable = nil
	l.mu.Unlock()

	for _, seg := range segs {
		if err := l.e.vol.ClassifyOpen(l.dir.Hide(seg.Base)); err != nil {
			l.e.o.Logger.Warn("cannot remove a deleted segment; retrying after the next checkpoint", "log", l.name,
				"segment", int64(seg.Base), "err", err)
			l.ckpt.markObsolete([]*segment.Segment{seg})
			continue
		}
		l.ckpt.retire(seg)
	}
}

// retire releases a segment whose name is gone. Its last reader queues the file for deletion, and the next Open deletes
// any that remain.
func (x *checkpointState) retire(seg *segment.Segment) {
	l := x.l
	warn := func(err error) {
		if err != nil {
			l.e.o.Logger.Warn("cannot free a deleted segment's space until the log is reopened", "log", l.name,
				"segment", int64(seg.Base), "err", err)
		}
	}
	warn(seg.Retire(func(f disk.File) {
		if !l.e.deleteLater(seg.Size(), func() { warn(l.dir.Sweep(seg.Base, f, l.e.paceDeletion)) }) {
			warn(errors.Join(errQueueClosed, f.Close()))
		}
	}))
}
