package engine

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Corruption is an offset range of a log that is corrupt or unreadable. The engine does not serve it until
// Replica.Repair has restored it.
type Corruption struct {
	Log         string
	First, Next batch.Offset // records [First, Next)
	Err         error        // the cause, with file and byte range

	lo, hi int64 // the untrusted bytes of the segment; records below First may start before lo
	after  int64 // the position of the first batch at or after Next; 0 if it is unknown

	recurred bool // the segment was quarantined as a whole before, and verifying it did not remove the cause
	failed   bool // a Repair found no intact copy
}

// CorruptionFound is signaled whenever a range is quarantined. It is meant for one receiver.
func (e *Engine) CorruptionFound() <-chan struct{} { return e.corruptionFound }

// Corruptions returns the log's known corrupt ranges, except those that could not be repaired and were trimmed.
func (l *Log) Corruptions() []Corruption {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []Corruption
	for _, p := range l.segments.list {
		all = append(all, p.outstanding()...)
	}
	return all
}

// outstanding returns a copy of the quarantined ranges that were not abandoned. The caller holds log.mu.
func (p *logSegment) outstanding() []Corruption {
	return slices.DeleteFunc(slices.Clone(p.corrupt), p.log.abandoned)
}

// abandoned reports whether a range is beyond repair, and its records are deleted. Its bytes stay quarantined until the
// segment is deleted, but only compaction would need them. The caller holds mu.
func (l *Log) abandoned(d Corruption) bool {
	return d.failed && d.Next <= l.core.Start && !l.opts().Compact
}

// sameRange reports whether two Corruptions cover the same offsets.
func (d Corruption) sameRange(o Corruption) bool { return d.First == o.First && d.Next == o.Next }

// quarantineError quarantines the range in a segment's corruption error, and reports whether it was new.
func (p *logSegment) quarantineError(err error) (fresh bool) {
	var d *segment.Corruption
	return errors.As(err, &d) && p.quarantine(p.corruptionOf(d))
}

// corruptionOf converts a segment's corruption error to a Corruption.
func (p *logSegment) corruptionOf(d *segment.Corruption) Corruption {
	return Corruption{Log: p.log.name, First: d.First, Next: d.Next, Err: fmt.Errorf("%w: %w", ErrCorrupt, d),
		lo: d.Lo, hi: d.Hi, after: d.After()}
}

// quarantineAll quarantines a whole sealed or rolled segment, for corruption that is not located.
func (p *logSegment) quarantineAll(err error) {
	l := p.log
	l.mu.Lock()
	d := Corruption{Log: l.name, First: p.seg.Base, Next: p.seg.Next(), hi: p.seg.Size(), recurred: p.unlocated,
		Err: fmt.Errorf("%w: %s: %w", ErrCorrupt, p.seg.Path, err)}
	p.unlocated = true
	l.mu.Unlock()
	p.quarantine(d)
}

// sums returns the checksums of the segment's readable bytes, through which it is read.
func (p *logSegment) sums() segment.Sums {
	p.log.mu.Lock()
	defer p.log.mu.Unlock()
	return p.seg.Sums()
}

// readAt fills b with the verified bytes at pos, and quarantines what is corrupt. Errors: ErrCorrupt, I/O errors.
func (p *logSegment) readAt(b []byte, pos int64) error {
	err := p.sums().ReadAt(b, pos)
	p.quarantineError(err)
	return asCorrupt(err)
}

// quarantine stops serving a range, and reports whether it was new. It truncates and deletes nothing (E7).
func (p *logSegment) quarantine(d Corruption) (fresh bool) {
	l := p.log
	l.mu.Lock()
	known := !slices.Contains(l.segments.list, p) || slices.ContainsFunc(p.corrupt, d.sameRange)
	if !known {
		p.corrupt = append(p.corrupt, d)
		slices.SortFunc(p.corrupt, func(a, b Corruption) int { return int(a.First - b.First) })
		l.recent.Clear()
	}
	l.mu.Unlock()
	if !known {
		l.e.count.corrupt.Add(1)
		l.e.o.Logger.Error("corrupt records are not served until they are repaired; check the disk",
			"log", l.name, "from", int64(d.First), "below", int64(d.Next), "err", d.Err)
		select {
		case l.e.corruptionFound <- struct{}{}:
		default:
		}
	}
	return !known
}

// pastCorruption raises the position at which a search for offsets at or above from begins. The index may point to an
// earlier batch, and the way from there must not lead through a corrupt range. The caller holds log.mu.
func (p *logSegment) pastCorruption(floor int64, from batch.Offset) int64 {
	for _, d := range p.corrupt {
		if d.Next <= from {
			floor = max(floor, d.after)
		}
	}
	return floor
}

// servable clips the offsets [from, end) and the byte limit to the first corrupt range. It returns that range's error
// if from lies in it. The caller holds log.mu.
func (p *logSegment) servable(from, end batch.Offset, limit int64) (batch.Offset, int64, error) {
	for _, d := range p.corrupt {
		switch {
		case d.Next <= from:
		case d.First <= from:
			return from, 0, d.Err
		default:
			return min(end, d.First), min(limit, d.lo), nil
		}
	}
	return end, limit, nil
}
