package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Verify reads every segment of the open logs, checks all of their bytes, and keeps what is damaged from being served. It gives
// all damage known. limit is asked before bytes are read and may wait (nil: no limit); its error ends the work and is returned.
func (e *Engine) Verify(limit func(n int) error) ([]Damage, error) {
	var all []Damage
	for _, l := range e.catalog.open() {
		if err := (verifier{l, limit}).segments(0, func(batch.Offset) {}); err != nil {
			return all, err
		}
		all = append(all, l.Damage()...)
	}
	return all, nil
}

// verifier reads the segments of a log.
type verifier struct {
	l     *Log
	limit func(n int) error // may be nil
}

// segments checks those that begin at or above an offset. done is told of each where the next one begins at the earliest.
func (v verifier) segments(from batch.Offset, done func(next batch.Offset)) error {
	if err := v.l.writeOut(); err != nil {
		return err
	}
	all := v.l.shelf.hold()
	for i, p := range all {
		var err error
		if p.seg.Base >= from {
			err = v.segment(p)
		}
		for errors.Is(err, errCalledOff) {
			err = v.segment(p)
		}
		_ = p.seg.Release() // only read
		if errors.Is(err, fault.ErrStopped) || err != nil && v.l.shelf.has(p) {
			release(all[i+1:])
			return err
		}
		done(p.seg.Base + 1)
	}
	return nil
}

// hold lists the segments, acquired.
func (x *shelf) hold() []*part {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	all := slices.Clone(x.parts)
	for _, p := range all {
		p.seg.Acquire()
	}
	return all
}

func release(parts []*part) {
	for _, p := range parts {
		_ = p.seg.Release() // only read
	}
}

func (v verifier) segment(p *part) error {
	if p.seg.Sealed() {
		if done, err := v.sealed(p); done || err != nil {
			return err
		}
	}
	return v.batches(p)
}

// sealed checks the files of a sealed segment; done says whether there is a seal to check them by. One that spoke for a damaged side
// file has been removed.
//
// Files are opened by name, and the name may be that of a segment which is replaced, cut or trimmed away just now. So what is found counts
// when it is found again while nobody does that.
func (v verifier) sealed(p *part) (done bool, err error) {
	l, stopped := v.l, false
	found, err := v.look(p, func(n int) (err error) {
		if v.limit != nil {
			err = v.limit(n)
		}
		stopped = err != nil
		return err
	})
	if stopped || err == nil && len(found) == 0 {
		return true, err
	}
	c, ok := l.lanes.care()
	if !ok {
		return true, nil
	}
	defer c.leave()
	if !l.shelf.has(p) {
		return true, nil
	}
	if _, err := seal.Read(l.folder.FS, l.folder.Path, p.seg.Base); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	found, err = v.look(p, c.atWork(noLimit))
	if c.hasLet(p) { // trimmed away while it was read, and its names with it
		return true, nil
	}
	sideFile := false
	for _, d := range found {
		if d.First == batch.NoOffset {
			sideFile = true
			l.e.o.Logger.Warn("a side file of a segment is damaged; it is made anew at the next start", "log", l.name, "path", d.Path, "err", d.Err)
			continue
		}
		p.quarantine(Damage{l.name, d.First, d.Next, fmt.Errorf("%w: %s, bytes [%d, %d): %w", ErrCorrupt, d.Path, d.Lo, d.Hi, d.Err), d.Lo})
	}
	if err == nil && sideFile && l.shelf.has(p) {
		err = l.e.vol.ClassifyOpen(l.folder.Unseal(p.seg.Base))
	}
	return true, err
}

func (v verifier) look(p *part, limit func(n int) error) (found []seal.Corruption, err error) {
	err = seal.Verify(v.l.folder.FS, v.l.folder.Path, p.seg.Base, limit, func(d seal.Corruption) { found = append(found, d) })
	return found, err
}

// verifyStep is how much of a segment without a seal is checked at once.
const verifyStep = 1 << 20

// batches checks a segment that has no seal: each batch, and that its header is the one that was written.
func (v verifier) batches(p *part) error {
	v.l.mu.Lock()
	size, sums := p.seg.Size(), p.seg.Sums()
	v.l.mu.Unlock()
	for pos := int64(0); pos < size; {
		step := min(verifyStep, size-pos)
		if v.limit != nil {
			if err := v.limit(int(step)); err != nil {
				return err
			}
		}
		err := sums.Check(pos, pos+step)
		pos += step
		if d := (*segment.Corruption)(nil); errors.As(err, &d) {
			p.quarantine(p.damaged(d))
			pos, err = d.Resume, nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}
