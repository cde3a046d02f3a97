package engine

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
)

// maxAmended limits the logs in an amendment, which is rewritten for each.
const maxAmended = 256

// amendable describes the checkpoint on disk, for amendments (commit.AmendmentSuffix). The run in progress owns it.
type amendable struct {
	size      int64
	logs      []uint64          // the IDs that it lists, sorted; none while it is unknown which checkpoint is on disk
	amendment commit.Checkpoint // as last written
	absent    bool              // the amendment's file is known not to exist
}

// awaitLog is await for the state of one log. Its cost does not depend on the number of logs, unless it needs a whole
// checkpoint because the log is new or the amendment is full.
func (c *checkpoints) awaitLog(l *Log) error {
	c.awaited.Add(1)
	defer c.awaited.Add(-1)
	var done bool
	err := c.runs.exclusive(func() (err error) {
		done, err = c.amend(l)
		return c.e.vol.Classify(err)
	})
	if fault.Transient(err) || err == nil && !done {
		return c.await()
	}
	return err
}

// amend is take for one log, if the checkpoint on disk can be amended. It lets no commit-log file be recycled.
func (c *checkpoints) amend(l *Log) (done bool, err error) {
	e, a := c.e, &c.onDisk
	if _, listed := slices.BinarySearch(a.logs, l.id); !listed || len(a.amendment.Logs) >= maxAmended || e.vol.IsStopped() {
		return false, nil
	}
	if err := e.Err(); err != nil {
		return false, err
	}
	if err := l.writeOut(); err != nil {
		return false, err
	}
	s, work, ok := e.catalog.captureLog(l)
	if !ok {
		return false, nil
	}
	s.Unflushed = e.staysUnflushed(s.ID)
	err = c.persist([]checkpointWork{work}, never, func() error {
		others := slices.DeleteFunc(a.amendment.Logs, func(old commit.LogState) bool { return old.ID == s.ID })
		a.amendment.Logs, a.absent = append(others, s), false
		for _, name := range commit.WithCopy(c.file()) {
			if err := commit.WriteAmendment(e.o.FS, name, a.size, &a.amendment); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		a.logs = nil // the mark may not be durable
		return false, err
	}
	return true, c.finish([]checkpointWork{work})
}

// replaceFile writes a whole checkpoint, whose logs are sorted by ID, and removes the amendment that it supersedes.
func (c *checkpoints) replaceFile(p *commit.Checkpoint) error {
	a, content := &c.onDisk, p.Append(nil)
	a.logs = a.logs[:0]
	if err := commit.ReplaceWithCopy(c.e.o.FS, c.file(), content); err != nil {
		return err
	}
	if !a.absent {
		for _, name := range commit.WithCopy(c.file()) {
			if err := c.e.o.FS.Remove(name + commit.AmendmentSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	a.size, a.absent, a.amendment = int64(len(content)), true, commit.Checkpoint{LSN: p.LSN, NextLog: p.NextLog, File: p.File}
	for _, s := range p.Logs {
		a.logs = append(a.logs, s.ID)
	}
	return nil
}
