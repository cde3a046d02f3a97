package engine

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/segment"
)

// takeCare seals segments and compacts logs, one at a time, beside everything else.
func (x *tidier) takeCare() {
	e := x.e
	var c compaction
	for {
		if l, _ := e.cares.next(); l != nil {
			l.todo.tend(&c)
			continue
		}
		select {
		case <-e.cares.wake:
		case <-e.vol.Stopped():
			return
		case <-e.vol.Failed():
			return
		}
	}
}

// tend looks after a log's whole segments. If somebody is at them, it is asked for again when he has done.
func (x *todo) tend(c *compaction) {
	l := x.l
	if x.taken(wantCare); !l.lanes.tryEnter(core.MaintenanceLock, wantCare) {
		return
	}
	now := care{l}
	defer now.leave()
	now.seal()
	now.tended(now.compact(c))
	now.seal() // what compaction made
}

// care waits for Care. It says no when the log is dropped.
func (x *lanes) care() (c care, ok bool) { return care{x.l}, x.enter(core.MaintenanceLock) }

// seal seals the segments of a log that are whole and not sealed.
func (c care) seal() {
	l := c.l
	for {
		p, next, end := c.unsealed()
		if p == nil {
			return
		}
		err := p.seg.Seal(l.e.o.FS, &l.mu, l.id, end, c.atWork(noLimit))
		_ = p.seg.Release() // closes nothing that counts: the log or a reader holds it, or it is gone
		switch {
		case disk.SyncFailed(err): // also of a log that is closed: the last checkpoint is to say that all of it is on the disk
			_ = l.e.vol.Fail(fmt.Errorf("seal: %w", err))
			return
		case c.hasLet(p): // its names went meanwhile; those of some side files may have come after that
			_ = l.e.vol.ClassifyOpen(l.folder.Unseal(p.seg.Base)) // what is left harms nobody
		case err == nil:
		case errors.Is(err, segment.ErrCorrupt):
			d := Damage{l.name, p.seg.Base, next, fmt.Errorf("%w: %w", ErrCorrupt, err), 0}
			if found := (*segment.Corruption)(nil); errors.As(err, &found) {
				d = p.damaged(found)
			}
			p.quarantine(d)
		case errors.Is(err, fault.ErrStopped), errors.Is(err, errCalledOff):
			return
		case l.lanes.closed(): // the folder is being removed
			return
		default:
			_ = l.e.vol.Classify(fmt.Errorf("seal: %w", err)) // without room, the next look at all logs tries again
			return
		}
	}
}

// unsealed is a segment to be sealed, acquired, where it ends, and where the one behind it begins; nil when there is none.
func (c care) unsealed() (p *part, next, end batch.Offset) {
	l := c.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, p := range l.shelf.parts {
		if i+1 < len(l.shelf.parts) && !l.core.Closed() && !p.seg.Sealed() && len(p.damage) == 0 && l.core.Written >= l.shelf.parts[i+1].seg.Base {
			p.seg.Acquire()
			return p, p.seg.Next(), l.shelf.parts[i+1].seg.Base
		}
	}
	return nil, 0, 0
}

// hasLet says that p is not a part of the log any more, which is open.
func (c care) hasLet(p *part) bool {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	return !c.l.core.Closed() && !slices.Contains(c.l.shelf.parts, p)
}

// tended sorts how a compaction ended.
func (c care) tended(err error) {
	l := c.l
	switch {
	case disk.SyncFailed(err):
		_ = l.e.vol.Fail(fmt.Errorf("compaction of %s: %w", l.name, err))
	case err == nil, errors.Is(err, fault.ErrStopped), errors.Is(err, errCalledOff), l.lanes.closed():
	case errors.Is(err, ErrCorrupt), errors.Is(err, ErrClosed):
		l.e.o.Logger.Warn("compaction stopped", "log", l.name, "err", err)
	default:
		_ = l.e.vol.Classify(fmt.Errorf("compaction of %s: %w", l.name, err)) // without room, the next look at all logs tries again
	}
}
