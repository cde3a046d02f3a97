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

// checkpoints syncs segments and records that, so that commit-log files can be recycled. All callers that are waiting
// when a checkpoint starts share it.
type checkpoints struct {
	e    *Engine
	runs *coalescer
	due  atomic.Bool   // something changed since the last checkpoint
	wake chan struct{} // requests a checkpoint
}

func newCheckpoints(e *Engine) *checkpoints {
	return &checkpoints{e: e, runs: newCoalescer(), wake: make(chan struct{}, 1)}
}

// await waits for a checkpoint of the current state. The caller must hold no mutex, and neither the write-back lock nor
// the snapshot lock. Errors: ErrFull, ErrResourceExhausted, ErrFailed, ErrClosed.
func (c *checkpoints) await() error {
	err := c.runs.do(c.write)
	if fault.Transient(err) {
		c.request() // retry in the background
	}
	return err
}

// request asks for a checkpoint without waiting.
func (c *checkpoints) request() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// run writes checkpoints on request and periodically.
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
		for fault.Transient(c.runs.do(c.write)) { // the commit log may be waiting for it
			if !c.e.vol.Backoff() {
				return
			}
		}
	}
}

func (c *checkpoints) write() error {
	select {
	case <-c.e.vol.Stopped(): // Close writes the final one
		return ErrClosed
	default:
	}
	return c.e.vol.Classify(c.take(false))
}

// writeFinal writes the checkpoint that records a clean shutdown.
func (c *checkpoints) writeFinal() error {
	return c.runs.exclusive(func() error { return c.e.vol.Classify(c.take(true)) })
}

// take syncs everything that is readable in the segments, writes the checkpoint, and lets commit-log files be recycled.
// It reads the LSN before each log's state, so that every state covers at least that LSN. Calls must not overlap, or
// one could consider data clean that another has not yet synced.
func (c *checkpoints) take(clean bool) error {
	e := c.e
	if err := e.Err(); err != nil {
		return err
	}
	if err := e.drops.finish(); err != nil {
		return err
	}
	c.due.Store(false)
	p := commit.Checkpoint{LSN: e.committer.Durable(), File: e.committer.File(), Clean: clean}
	// everything flushed below the LSN must be in the segments; logs opened later have nothing below it
	for _, l := range e.catalog.open() {
		if err := l.writeOut(); err != nil {
			return err
		}
	}
	work := e.catalog.capture(&p, clean)
	err := c.sync(work)
	if err == nil {
		err = commit.WriteCheckpoint(e.o.FS, path.Join(e.o.Dir, logdir.CheckpointFile), &p)
	}
	if err != nil {
		for _, d := range work {
			d.requeue()
		}
		c.due.Store(true)
		return err
	}
	e.count.checkpoints.Add(1)
	e.count.lastCheckpoint.Store(time.Now().UnixNano())
	e.committer.Recycle(&p)
	for _, d := range work {
		if err := d.finish(); err != nil {
			return err
		}
	}
	return nil
}

// sync makes durable everything that the checkpoint will record. A failed sync fails the volume. It also returns errors
// from opening a directory.
func (c *checkpoints) sync(work []checkpointWork) error {
	var all []*segment.Segment
	var ranges []dirtyRange
	for _, d := range work {
		for _, x := range d.dirty {
			all, ranges = append(all, x.segment.seg), append(ranges, x)
		}
	}
	began := c.e.committer.Durable()
	err := writeBack(ranges, func() int64 { return int64(c.e.committer.Durable() - began) })
	if err == nil {
		err = segment.SyncAll(c.e.o.FS, all)
	} else {
		segment.ReleaseAll(all)
	}
	if err != nil {
		return c.e.vol.Fail(err)
	}
	for _, d := range work {
		if err := d.writeStartSnapshot(); err != nil {
			return err
		}
		if !d.dirDirty {
			continue
		}
		if err := d.log.dir.Sync(); err != nil && !errors.Is(err, fs.ErrNotExist) { // dropped meanwhile
			return err
		}
	}
	return nil
}

// writeBackPiece is how many bytes a checkpoint writes back at once. Syncing everything together is a burst of hundreds
// of MiB that delays a commit-log flush by 60 to 110 ms; one piece delays it by 0.25 ms.
const writeBackPiece = 256 << 10

// maxWriteBackWindow is the most bytes that a checkpoint has in flight.
const maxWriteBackWindow = 16 << 20

// writeBackWindow returns how many bytes a checkpoint should have in flight, given what the commit log has taken and what
// the checkpoint has written since it began. It must be faster than the log by half, and the window is its lag behind
// that pace. More would only delay the log's flushes.
func writeBackWindow(logged, written int64) int64 {
	return min(max(logged*3/2-written, writeBackPiece), maxWriteBackWindow)
}

// writeBack writes the ranges to disk one piece at a time, so that little is left for their sync. While it waits for one
// piece, a window of the following ones is in flight.
func writeBack(ranges []dirtyRange, logged func() int64) error {
	type piece struct {
		file   disk.File
		off, n int64
	}
	var pieces []piece
	for _, x := range ranges {
		for lo := x.lo &^ (disk.PageSize - 1); lo < x.hi; lo += writeBackPiece {
			pieces = append(pieces, piece{x.segment.seg.File(), lo, min(writeBackPiece, x.hi-lo)})
		}
	}
	var written, inFlight int64
	started := 0
	for _, p := range pieces {
		for limit := writeBackWindow(logged(), written); started < len(pieces) && inFlight < limit; started++ {
			next := pieces[started]
			disk.StartWriteBack(next.file, next.off, next.n)
			inFlight += next.n
		}
		if err := disk.WriteBack(p.file, p.off, p.n); err != nil {
			return err
		}
		written, inFlight = written+p.n, inFlight-p.n
	}
	return nil
}
