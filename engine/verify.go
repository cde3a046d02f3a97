package engine

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/cold"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Verify checks every byte of every segment of the open logs, quarantines corrupt ranges, and returns all known ones.
// If limit is not nil, Verify calls it before each read; it may block, and its error ends the verification and is
// returned.
func (e *Engine) Verify(limit func(n int) error) ([]Corruption, error) {
	var all []Corruption
	for _, l := range e.catalog.open() {
		found, err := l.Verify(limit)
		if all = append(all, found...); err != nil {
			return all, err
		}
	}
	return all, nil
}

// Verify is Engine.Verify for one log.
func (l *Log) Verify(limit func(n int) error) ([]Corruption, error) {
	if err := (verifier{l, limit}).segments(0, func(batch.Offset) {}); err != nil {
		return nil, err
	}
	return l.Corruptions(), nil
}

// verifier checks the segments of one log.
type verifier struct {
	l     *Log
	limit func(n int) error // may be nil
}

// segments checks the segments that start at or above from. After each, it calls done with the offset at which to
// resume.
func (v verifier) segments(from batch.Offset, done func(next batch.Offset)) error {
	if err := v.l.writeOut(); err != nil {
		return err
	}
	all := v.l.segments.acquireAll()
	for i, p := range all {
		var err error
		if p.seg.Base >= from {
			err = v.segment(p)
		}
		for errors.Is(err, errInterrupted) {
			err = v.segment(p)
		}
		_ = p.seg.Release() // read-only
		if errors.Is(err, fault.ErrStopped) || err != nil && v.l.segments.has(p) {
			release(all[i+1:])
			return err
		}
		done(p.seg.Base + 1)
	}
	return nil
}

// acquireAll acquires and returns all segments.
func (x *segmentList) acquireAll() []*logSegment {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	all := slices.Clone(x.list)
	for _, p := range all {
		p.seg.Acquire()
	}
	return all
}

func release(parts []*logSegment) {
	for _, p := range parts {
		_ = p.seg.Release() // read-only
	}
}

func (v verifier) segment(p *logSegment) error {
	if err := v.batches(p); err != nil || !p.seg.Sealed() {
		return err
	}
	return v.sideFiles(p)
}

// sideFiles checks a sealed segment's side files. If one is corrupt, it removes the seal.
//
// Files are opened by name, and the segment may be compacted, truncated or trimmed concurrently. A finding therefore
// counts only if it recurs under the maintenance lock.
func (v verifier) sideFiles(p *logSegment) error {
	l, stopped := v.l, false
	found, err := v.checkSideFiles(p, func(n int) (err error) {
		if v.limit != nil {
			err = v.limit(n)
		}
		stopped = err != nil
		return err
	})
	if stopped || err == nil && len(found) == 0 {
		return err
	}
	c, ok := l.locks.lockMaintenance()
	if !ok {
		return nil
	}
	defer c.unlock()
	if _, err := seal.Read(l.dir.FS, l.dir.Path, p.seg.Base); !l.segments.has(p) || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	found, err = v.checkSideFiles(p, c.limiter(pace.Seal))
	if c.removed(p) { // trimmed away during the read, along with its files
		return nil
	}
	for _, d := range found {
		l.e.o.Logger.Warn("segment side file is corrupt; it will be rebuilt at the next start", "log", l.name,
			"path", d.Path, "err", d.Err)
	}
	if err == nil && len(found) > 0 && l.segments.has(p) {
		err = l.e.vol.ClassifyOpen(l.dir.Unseal(p.seg.Base))
	}
	return err
}

func (v verifier) checkSideFiles(p *logSegment, limit func(n int) error) (found []seal.Corruption, err error) {
	err = seal.VerifySideFiles(v.l.dir.FS, v.l.dir.Path, p.seg.Base, limit, func(d seal.Corruption) { found = append(found, d) })
	return found, err
}

// verifyStep is how many bytes of a segment are checked at once.
const verifyStep = 1 << 20

// batches checks every byte of a segment, and quarantines what is corrupt.
func (v verifier) batches(p *logSegment) error {
	v.l.mu.Lock()
	size, sums := p.seg.Size(), p.seg.Sums()
	v.l.mu.Unlock()
	in := p.scan(sums, cold.Bypass)
	defer in.close()
	for pos := int64(0); pos < size; {
		step := min(verifyStep, size-pos)
		if v.limit != nil {
			if err := v.limit(int(step)); err != nil {
				return err
			}
		}
		err := in.check(pos, pos+step)
		pos += step
		if d := (*segment.Corruption)(nil); errors.As(err, &d) {
			p.quarantine(p.corruptionOf(d))
			pos, err = d.Resume, nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}
