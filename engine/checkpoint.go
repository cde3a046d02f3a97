package engine

import (
	"errors"
	"io/fs"
	"path"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
)

// checkpoints makes segments durable and says so, so that commit-log files can be recycled. All that wait for one when it begins share it.
type checkpoints struct {
	e    *Engine
	turn *together
	due  atomic.Bool   // something was flushed since the last one
	wake chan struct{} // one would be good
}

func newCheckpoints(e *Engine) *checkpoints {
	return &checkpoints{e: e, turn: newTogether(), wake: make(chan struct{}, 1)}
}

// say waits for a checkpoint of the present state. The caller holds no lock, and of lanes all but the Pen and Notes. Errors: ErrFull, ErrScarce,
// ErrFailed, ErrClosed.
func (c *checkpoints) say() error {
	err := c.turn.do(c.write)
	if fault.Transient(err) {
		c.soon() // what this one was to do is due
	}
	return err
}

// soon asks for a checkpoint that nobody waits for.
func (c *checkpoints) soon() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// run writes a checkpoint whenever one would be good, and now and then.
func (c *checkpoints) run() {
	tick := time.NewTicker(checkpointInterval)
	defer tick.Stop()
	for {
		select {
		case <-c.e.vol.Stopped():
			return
		case <-c.e.vol.Failed():
			return
		case <-tick.C:
			if !c.due.Load() {
				continue
			}
		case <-c.wake:
		}
		for fault.Transient(c.turn.do(c.write)) { // the commit log may wait for it
			if !c.e.vol.Backoff() {
				return
			}
		}
	}
}

func (c *checkpoints) write() error {
	select {
	case <-c.e.vol.Stopped(): // the last one is Close's
		return ErrClosed
	default:
	}
	return c.e.vol.Classify(c.make(false))
}

// last writes the one that says that the directory was closed.
func (c *checkpoints) last() error {
	return c.turn.alone(func() error { return c.e.vol.Classify(c.make(true)) })
}

// make makes all segments durable as far as they are readable now, says so durably, and lets commit-log files be
// recycled. The order matters: the LSN is taken first, then each log's state, which covers at least that LSN. One goroutine
// at a time may call it: what one call finds dirty, another must not believe clean before it is synced.
func (c *checkpoints) make(clean bool) error {
	e := c.e
	if err := e.Err(); err != nil {
		return err
	}
	if err := e.drops.finish(); err != nil {
		return err
	}
	c.due.Store(false)
	p := commit.Checkpoint{LSN: e.committer.Durable(), File: e.committer.File(), Clean: clean}
	for _, l := range e.catalog.open() { // what is flushed below the LSN must be in the segments; logs opened later have nothing there
		if err := l.writeOut(); err != nil {
			return err
		}
	}
	work := e.catalog.speak(&p, clean)
	err := c.settle(work)
	if err == nil {
		err = commit.WriteCheckpoint(e.o.FS, path.Join(e.o.Dir, logdir.CheckpointFile), &p)
	}
	if err != nil {
		for _, d := range work {
			d.failed()
		}
		c.due.Store(true)
		return err
	}
	e.count.checkpoints.Add(1)
	e.count.lastCheckpoint.Store(time.Now().UnixNano())
	e.committer.Recycle(&p)
	for _, d := range work {
		if err := d.said(); err != nil {
			return err
		}
	}
	return nil
}

// settle makes everything durable that a checkpoint will say is. A sync that fails is the disk's end. Errors: that, and those of opening a
// folder.
func (c *checkpoints) settle(work []due) error {
	var all []*segment.Segment
	var err error
	for _, d := range work {
		for _, x := range d.dirty {
			all = append(all, x.part.seg)
			if err == nil {
				err = x.writeBack()
			}
		}
	}
	if err == nil {
		err = segment.SyncAll(c.e.o.FS, all)
	} else {
		segment.ReleaseAll(all)
	}
	if err != nil {
		return c.e.vol.Fail(err)
	}
	for _, d := range work {
		if err := d.writeFirst(); err != nil {
			return err
		}
		if !d.newNames {
			continue
		}
		if err := d.log.folder.Sync(); err != nil && !errors.Is(err, fs.ErrNotExist) { // dropped meanwhile
			return err
		}
	}
	return nil
}

// writeBackPiece is how much a checkpoint has the disk write at once, in bytes. A sync of all of it would be a burst of hundreds of MiB, in
// which a flush of the commit log waits 60 to 110 ms; behind a piece it waits a quarter of one.
const writeBackPiece = 256 << 10

// writeBack brings what was written to the disk in pieces, one at a time, so that little is left for the sync.
func (x dirty) writeBack() error {
	for lo := x.lo &^ (disk.PageSize - 1); lo < x.hi; lo += writeBackPiece {
		if err := disk.WriteBack(x.part.seg.File(), lo, min(writeBackPiece, x.hi-lo)); err != nil {
			return err
		}
	}
	return nil
}
