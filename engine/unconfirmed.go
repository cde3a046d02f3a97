package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// keepUnconfirmed copies the batches that a truncation removes to set-aside/, if they may have been acknowledged. A restarted
// replica knows only its checkpointed high watermark, so it cannot tell which later records were committed, and its leader may
// run on a disk that has lost them. A caller that truncates below the high watermark has accepted the loss. After an error
// there is no copy.
func (c *truncation) keepUnconfirmed() error {
	l, e := c.l, c.l.e
	if c.end >= l.replica.unconfirmed || c.end < batch.Offset(l.replica.high.Load()) {
		return nil
	}
	if err := e.copies.prepare(l.name); err != nil {
		return err
	}
	dir := logdir.In(e.o.FS, e.copies.parent(), logdir.SetAsideName(l.name+".truncated", time.Now()))
	err := e.vol.WithBallast(func() error { // a replica on a full disk must follow its leader to free space
		err := c.copyRemoved(dir)
		if err != nil {
			_ = dir.Delete() // what remains only takes space
		}
		return err
	})
	if err != nil {
		return e.vol.Classify(err)
	}
	kept := Copy{Dir: dir.Path, State: KeptCopy, Bytes: directorySize(dir), Since: logdir.SetAsideTime(dir.Path)}
	e.copies.add(oldCopy{Copy: kept})
	e.o.Logger.Warn("keeping a copy of truncated records that may have been acknowledged; delete it when you no longer need it",
		"log", l.name, "offset", c.end, "bytes", kept.Bytes, "dir", dir.Path)
	return nil
}

// copyRemoved durably copies the removed batches to a new directory.
func (c *truncation) copyRemoved(to logdir.Dir) error {
	e := c.l.e
	if err := e.o.FS.MkdirAll(to.Path); err != nil {
		return err
	}
	list := c.l.segments.acquireAll()
	defer release(list)
	pos := c.pos
	for _, p := range list[max(slices.Index(list, c.segment), 0):] {
		if pos < p.seg.Size() {
			if err := to.CopySuffix(p.seg, pos, max(c.end, p.seg.Base)); err != nil {
				return err
			}
		}
		pos = 0
	}
	return cmp.Or(to.Sync(), e.o.FS.SyncDir(e.copies.parent()), e.syncDataDir())
}
