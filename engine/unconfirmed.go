package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/internal/enginectl"
)

// MarkUnconfirmed implements enginectl.Engine.
func (e engineControl) MarkUnconfirmed() {
	for _, l := range e.catalog.open() {
		l.mu.Lock()
		if l.replica.replicated {
			l.replica.unconfirmed = l.core.Next
		}
		l.mu.Unlock()
	}
}

// keepUnconfirmed copies the batches that end above an offset to set-aside/, if they may have been acknowledged. A caller that
// truncates below the high watermark has accepted the loss. The log must be written out. After an error there is no copy.
func (a exclusiveLock) keepUnconfirmed(from batch.Offset) error {
	l, e := a.l, a.l.e
	l.mu.Lock()
	from, unconfirmed := max(from, l.core.Start), l.replica.unconfirmed
	epoch := l.epochBefore(from + 1)
	l.mu.Unlock()
	if from >= unconfirmed || from < batch.Offset(l.replica.high.Load()) {
		return nil
	}
	c := truncation{l: l}
	if err := c.find(from); err != nil {
		return err
	}
	defer func() { _ = c.segment.seg.Release() }() // read-only
	if err := e.copies.prepare(l.name); err != nil {
		return err
	}
	dir := logdir.In(e.o.FS, e.copies.parent(), logdir.SetAsideName(l.name+logdir.TruncatedSuffix, time.Now()))
	kept := oldCopy{Copy: enginectl.Copy{Log: l.name, Dir: dir.Path, State: enginectl.UnconfirmedCopy,
		Committed: enginectl.Prefix{Epoch: epoch}, Since: logdir.SetAsideTime(dir.Path)}}
	var unreadable int64
	err := e.vol.WithBallast(func() (err error) { // a replica on a full disk must follow its leader to free space
		if unreadable, err = c.copyRemoved(dir); err == nil {
			err = dir.Keep(kept.record())
		}
		if err != nil {
			_ = dir.Delete() // what remains only takes space
		}
		return err
	})
	if err != nil {
		return e.vol.Classify(err)
	}
	kept.Bytes = directorySize(dir)
	e.copies.add(kept)
	e.o.Logger.Warn("keeping a copy of truncated records that may have been acknowledged, until the other replicas rule that out",
		"log", l.name, "offset", c.end, "bytes", kept.Bytes, "unreadable_bytes", unreadable, "dir", dir.Path)
	return nil
}

// epochBefore returns the leader epoch of the last record below an offset. The caller holds mu, or is opening the log.
func (l *Log) epochBefore(end batch.Offset) batch.Epoch {
	before := l.state.Epochs.Before(end)
	if len(before) == 0 {
		return enginectl.UnknownEpoch
	}
	return before[len(before)-1].Epoch
}

// noteRecoveredEpoch bounds the leader epoch of the bytes that recovery has just cut off a log, which is being opened. They may
// be unreadable, but they followed the log's last record.
func (x *copies) noteRecoveredEpoch(l *Log) {
	x.mu.Lock()
	dir, ok := x.recovered[l.name]
	delete(x.recovered, l.name)
	x.mu.Unlock()
	if ok {
		x.annotate(dir, func(c *oldCopy) { c.Committed.Epoch = l.epochBefore(l.core.Flushed) })
	}
}

// copyRemoved durably copies the removed batches to a new directory, with zeros for the bytes that cannot be read.
func (c *truncation) copyRemoved(to logdir.Dir) (unreadable int64, err error) {
	e := c.l.e
	if err := e.o.FS.MkdirAll(to.Path); err != nil {
		return 0, err
	}
	list := c.l.segments.acquireAll()
	defer release(list)
	pos := c.pos
	for _, p := range list[max(slices.Index(list, c.segment), 0):] {
		if pos < p.seg.Size() {
			skipped, err := to.CopySuffix(p.seg, pos, max(c.end, p.seg.Base))
			if err != nil {
				return 0, err
			}
			unreadable += skipped
		}
		pos = 0
	}
	return unreadable, cmp.Or(to.Sync(), e.o.FS.SyncDir(e.copies.parent()), e.syncDataDir())
}
