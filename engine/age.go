package engine

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// Segment ages use the monotonic clock, because the wall clock may be wrong. Only wall times, of records and of files,
// survive a restart. The engine converts them to monotonic times before the process start when a segment is opened or
// first examined, so a later clock jump makes nothing older.

// minTimestamp is the earliest plausible record timestamp. Producers send earlier ones by mistake (usually 0 or -1),
// which must not get a segment deleted at once.
var minTimestamp = time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC)

// maxProducerLead is how far ahead a plausible record timestamp can be. No file time outweighs it.
const maxProducerLead = 24 * time.Hour

// since returns the age of a wall time, or 0 and false if the time is implausible.
func since(at, now time.Time) (ago time.Duration, ok bool) {
	if at.Before(minTimestamp) || at.After(now) {
		return 0, false
	}
	return now.Sub(at), true
}

// initAge estimates the age of an existing segment from its file times, until readFirstTime refines it. The caller
// holds log.mu, or the log is not published yet.
func (p *logSegment) initAge() {
	elapsed, now := p.log.e.vol.Elapsed(), p.log.e.vol.SteadyTime()
	p.touched, p.first, p.fromFileTime = elapsed, elapsed, true
	if created, modified, err := p.seg.Times(); err == nil { // otherwise it counts as new and is kept longer
		idle, _ := since(p.log.e.vol.RedateFile(modified), now)
		ago, _ := since(created, now)
		p.touched -= idle
		p.first -= max(ago, idle)
	}
}

// age returns the age of the segment's newest record, for retention and compaction. It goes by the record's timestamp,
// but is at least the time since the last write in this run. For an implausible timestamp, such as the year 9999, it
// uses the file time. The caller holds log.mu.
func (p *logSegment) age(now time.Time, elapsed time.Duration) time.Duration {
	idle, newest := elapsed-p.touched, time.UnixMilli(p.seg.Newest().Time)
	if wall := p.log.e.vol.LimitedTime(); wall.Before(now) { // the clock was set back since, and may have dated the newest record
		now = wall
	}
	if ago, ok := since(p.log.e.vol.Redate(newest), now); ok {
		return max(ago, min(idle, elapsed))
	}
	if ahead := newest.Sub(p.log.e.vol.LatestTime()); newest.After(now) && ahead <= maxProducerLead {
		return min(idle, elapsed)
	}
	return idle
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
	_ = p.seg.Release() // read-only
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

// tooOld reports whether the active segment, which has records, is older than SegmentAge. The caller holds mu.
func (x *segmentList) tooOld(elapsed time.Duration) bool {
	p, limit := x.list[len(x.list)-1], x.l.opts().SegmentAge
	age := elapsed - p.first
	return limit > 0 && age > limit-p.jitter() && (age >= scarceAge || !x.rationed())
}

// rollsOnAppend reports whether the next batch should begin a new segment because of the active one's age. It reads the
// clock only if the segment gets too old before the next retention check. The caller holds mu.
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

// jitter returns how long before SegmentAge the segment is rolled. It is pseudo-random and stable for a segment.
func (p *logSegment) jitter() time.Duration {
	l := p.log
	most := min(l.opts().SegmentJitter, l.opts().SegmentAge)
	if most <= 0 {
		return 0
	}
	return time.Duration(rand.NewPCG(l.id, uint64(p.seg.Base)).Uint64() % uint64(most))
}
