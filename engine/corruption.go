package engine

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/segment"
)

// This file quarantines the corrupt ranges that reads and the scrubber find, and repairs them from other replicas (E7).

// Corruption is an offset range of a log that is corrupt or unreadable. The engine does not serve it until
// Log.Repair has restored it.
type Corruption struct {
	Log         string
	First, Next batch.Offset // records [First, Next)
	Err         error        // the cause, with file and byte range

	lo, hi int64 // the untrusted bytes of the segment; records below First may start before lo
	after  int64 // the position of the first batch at or after Next, or 0 if it is unknown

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

	// A segment that has left the log is not served anyway. The log must forget its recent batches, because a read
	// of cached direct writes does not look at the quarantined ranges.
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

// Replicas hold the same batches, so a corrupt range is repaired in place from their copies. A source is not trusted:
// only bytes that match this log's own checksums are written. Nothing is deleted, and a failed repair changes nothing.
// It fails if compaction has left the range different on the sources.

// Source returns consecutive whole batches from another copy of a log, starting with the first one that ends above
// from, and none that ends above end. It returns as many as is convenient, or nothing if it lacks the first.
type Source func(from, end batch.Offset) []byte

// Repair restores the log's corrupt ranges from the sources, and serves each again once it verifies. A range that was
// unreadable only for a while needs no source. Repair blocks appends while it writes, but not while it asks a source.
// It returns the number of bytes that it rewrote. Errors: ErrNoIntactCopy, ErrCorrupt, ErrFull, ErrFailed, ErrClosed,
// I/O errors.
func (l *Log) Repair(sources ...Source) (written int64, err error) {
	own := func(from, end batch.Offset) []byte { return l.Salvage(from, end, salvageBytes) }
	op := repairOp{l: l, sources: append([]Source{own}, sources...)}
	all := l.segments.acquireAll()
	defer release(all)

	for _, p := range all {
		l.mu.Lock()
		corrupt := p.outstanding()
		l.mu.Unlock()
		for _, d := range corrupt {
			// A failure does not count if the segment has left the log meanwhile, or nothing needs the range any more.
			failed := op.repair(p, d)
			if failed == nil || !l.segments.has(p) {
				continue
			}
			if abandoned := p.noteFailure(d, failed); !abandoned {
				err = errors.Join(err, fmt.Errorf("offsets [%d, %d): %w", d.First, d.Next, failed))
			}
		}
	}
	return op.written, err
}

// salvageBytes is how much of its own log a repair reads at once.
const salvageBytes = 1 << 20

// repairOp is a Repair in progress.
type repairOp struct {
	l       *Log
	sources []Source // the log's own intact batches come first
	written int64
}

// repair patches a quarantined range until it verifies, and then releases it.
func (op *repairOp) repair(p *logSegment, d Corruption) error {
	// The cause of a recurring quarantine is not in the checksummed bytes, as when the file is too long. The range would
	// verify, and the next attempt to seal the segment would fail again.
	if d.recurred {
		return d.Err
	}

	// Each pass patches the first corrupt part, and the next pass verifies that patch from the disk.
	for pos, patched := d.lo, int64(-1); ; {
		sums := p.sums()
		err := sums.Check(pos, d.hi)
		if err == nil {
			p.releaseQuarantine(d)
			return nil
		}
		found, ok := errors.AsType[*segment.Corruption](err)
		if !ok {
			return err
		}
		if found.Lo <= patched {
			return fmt.Errorf("the disk does not return the repaired bytes: %w", asCorrupt(err))
		}

		patch, err := sums.Patch(found)
		if err != nil {
			return fmt.Errorf("%w, because the segment's checksums are lost too: %w", ErrNoIntactCopy, err)
		}
		batches := op.assemble(patch)
		if batches == nil {
			return ErrNoIntactCopy
		}
		if err := op.apply(p, patch, batches); err != nil {
			return err
		}
		pos, patched = max(pos, found.Lo), found.Lo
	}
}

// assemble returns batches that the patch accepts, or nil. It takes each run of batches from the first source that has
// it, so sources that are corrupt in different batches complete each other. A batch's CRC omits its offset and epoch,
// so a source may supply a wrong batch; then another source is asked first.
func (op *repairOp) assemble(patch *segment.Patch) []byte {
	type query struct {
		source int
		from   batch.Offset
	}
	answers := map[query]run{} // Each source is asked only once for each offset.

	for first := range op.sources {
		var batches []byte
		for at, progress := patch.First, true; progress && int64(len(batches)) < patch.Size; {
			progress = false
			for i := 0; i < len(op.sources) && !progress; i++ {
				q := query{(first + i) % len(op.sources), at}
				r, asked := answers[q]
				if !asked {
					r = validRun(op.sources[q.source](at, patch.Next), at)
					answers[q] = r
				}
				progress = r.next > at
				if progress {
					batches, at = append(batches, r.batches...), r.next
				}
			}
		}
		if patch.Accepts(batches) {
			return batches
		}
	}
	return nil
}

// run is consecutive batches, and the offset after them.
type run struct {
	batches []byte
	next    batch.Offset
}

// validRun returns the batches at the start of b that match their CRCs, and whose offsets increase from an offset on.
func validRun(b []byte, from batch.Offset) run {
	r := run{b[:0], from}
	for len(r.batches) < len(b) {
		one, err := batch.First(b[len(r.batches):])
		if err != nil || one.Check() != nil || one.BaseOffset() < r.next || one.NextOffset() <= r.next {
			break
		}
		r = run{b[:len(r.batches)+len(one)], one.NextOffset()}
	}
	return r
}

// apply writes a patch under the exclusive lock: an append may share its last page, and may bypass the page cache.
func (op *repairOp) apply(p *logSegment, patch *segment.Patch, batches []byte) error {
	l := op.l
	a, err := l.locks.lockExclusive()
	defer a.unlock()
	if err == nil {
		err = l.writePending()
	}
	if err != nil {
		return err
	}
	if !l.segments.has(p) {
		return fmt.Errorf("%w: %s no longer has the segment", ErrClosed, l.name)
	}

	l.mu.Lock()
	size, allocated := p.seg.Size(), p.seg.Allocated()
	l.mu.Unlock()
	if err := patch.Apply(batches, size, allocated); err != nil {
		return l.e.vol.Classify(err)
	}
	op.written += patch.Hi - patch.Lo
	return nil
}

// noteFailure records the error of a range's repair, and reports whether the range is abandoned now.
func (p *logSegment) noteFailure(d Corruption, err error) (abandoned bool) {
	p.log.mu.Lock()
	defer p.log.mu.Unlock()
	i := slices.IndexFunc(p.corrupt, d.sameRange)
	if i < 0 || !errors.Is(err, ErrNoIntactCopy) {
		return false
	}
	p.corrupt[i].failed = true
	return p.log.abandoned(p.corrupt[i])
}

// releaseQuarantine serves a range again.
func (p *logSegment) releaseQuarantine(d Corruption) {
	l := p.log
	l.mu.Lock()
	had := len(p.outstanding()) // A recount may already have subtracted an abandoned range.
	p.corrupt = slices.DeleteFunc(p.corrupt, d.sameRange)
	released := len(p.outstanding()) < had && slices.Contains(l.segments.list, p)
	l.tasks.requestLocked(taskMaintain) // The quarantine may have held up its seal or compaction.
	l.mu.Unlock()
	if released {
		l.e.count.corrupt.Add(-1)
		l.e.count.repaired.Add(1)
		l.e.o.Logger.Info("repaired corrupt records", "log", l.name, "from", int64(d.First), "below", int64(d.Next))
	}
}

// Salvage is this log as a Source for another copy's Repair: it returns about maxBytes of batches. In a quarantined
// range it returns those that match their own CRC, which is not enough to serve them to anyone else.
func (l *Log) Salvage(from, end batch.Offset, maxBytes int) []byte {
	span, err := l.Read(from, end, maxBytes)
	if err == nil {
		defer span.Release()
		b, _ := span.AppendTo(nil) // empty after an error
		return b
	}

	// Read refuses a quarantined or trimmed range, but single batches in it may be intact. The first segment counts even
	// below the log start, because a checksum block may straddle that.
	l.mu.Lock()
	list := l.segments.list
	i := sort.Search(len(list), func(i int) bool { return list[i].seg.Base > from }) - 1
	if i < 0 {
		l.mu.Unlock()
		return nil
	}
	seg := list[i].seg
	seg.Acquire()
	floor, size := seg.FloorOffset(from), seg.Size()
	l.mu.Unlock()
	defer func() { _ = seg.Release() }() // read-only
	return seg.Salvage(from, end, floor, size, maxBytes)
}
