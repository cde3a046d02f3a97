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
}

// CorruptionFound is signaled whenever a range is quarantined. It is meant for one receiver.
func (e *Engine) CorruptionFound() <-chan struct{} { return e.corruptionFound }

// Corruptions returns the log's known corrupt ranges.
func (l *Log) Corruptions() []Corruption {
	l.mu.Lock()
	defer l.mu.Unlock()
	var all []Corruption
	for _, p := range l.segments.list {
		all = append(all, p.corrupt...)
	}
	return all
}

// quarantineError quarantines the range in a segment's corruption error, and reports whether it was new.
func (p *logSegment) quarantineError(err error) (fresh bool) {
	var d *segment.Corruption
	return errors.As(err, &d) && p.quarantine(p.corruptionOf(d))
}

// corruptionOf converts a segment's corruption error to a Corruption.
func (p *logSegment) corruptionOf(d *segment.Corruption) Corruption {
	return Corruption{p.log.name, d.First, d.Next, fmt.Errorf("%w: %w", ErrCorrupt, d), d.Lo, d.Hi}
}

// quarantineAll quarantines a whole sealed or rolled segment, for corruption that is not located.
func (p *logSegment) quarantineAll(err error) {
	l := p.log
	l.mu.Lock()
	next, size := p.seg.Next(), p.seg.Size()
	l.mu.Unlock()
	p.quarantine(Corruption{l.name, p.seg.Base, next, fmt.Errorf("%w: %s: %w", ErrCorrupt, p.seg.Path, err), 0, size})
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
	known := !slices.Contains(l.segments.list, p) || slices.ContainsFunc(p.corrupt,
		func(have Corruption) bool { return have.First == d.First && have.Next == d.Next })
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
