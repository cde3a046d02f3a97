package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
)

// aside writes copies to logdir.SetAsideDir, in new directories that are named after the logs. Nothing in the engine reads them, and
// `streambus log dump` prints their batches.
type aside struct {
	o       *Options
	began   time.Time
	files   []disk.File
	dirs    map[string]bool
	batches map[*LogPlan]*copied
	full    error // the disk ran out of space
}

// copied is a file that is being appended to.
type copied struct {
	f    disk.File
	size int64
}

func newAside(p *Plan) *aside {
	return &aside{o: &p.o, began: time.Now(), dirs: map[string]bool{}, batches: map[*LogPlan]*copied{}}
}

func (a *aside) create(log, name string) (disk.File, error) {
	dir := path.Join(a.o.Dir, logdir.SetAsideDir, logdir.SetAsideName(log, a.began))
	if err := a.o.FS.MkdirAll(dir); err != nil {
		return nil, err
	}
	f, err := a.o.FS.Create(path.Join(dir, name))
	if err != nil {
		return nil, err
	}
	a.files, a.dirs[dir] = append(a.files, f), true
	a.o.Logger.Warn("setting aside bytes that are not part of any log; delete them when they are no longer needed",
		"path", path.Join(dir, name))
	return f, nil
}

// addBatch saves a batch of the commit log that cannot be replayed.
func (a *aside) addBatch(l *LogPlan, b batch.Batch) error {
	return a.unlessFull(func() error {
		c := a.batches[l]
		if c == nil {
			f, err := a.create(cmp.Or(l.State.Name, fmt.Sprint(l.State.ID))+".frames", segment.Name(b.BaseOffset()))
			if err != nil {
				return err
			}
			c = &copied{f: f}
			a.batches[l] = c
		}
		c.size += int64(len(b))
		return c.f.WriteVec([][]byte{b}, c.size-int64(len(b)))
	})
}

// addRange saves bytes [lo, hi) of a file under another base name.
func (a *aside) addRange(log, name, as string, lo, hi int64) error {
	if lo == hi {
		return nil
	}
	return a.unlessFull(func() error {
		from, err := a.o.FS.Open(name)
		if err != nil {
			return err
		}
		to, err := a.create(log, as)
		if err == nil {
			err = copyBytes(to, from, lo, hi)
		}
		return errors.Join(err, from.Close())
	})
}

func copyBytes(to, from disk.File, lo, hi int64) error {
	buf := make([]byte, min(hi-lo, writeStep))
	for pos := lo; pos < hi; pos += writeStep {
		p := buf[:min(writeStep, hi-pos)]
		if err := disk.ReadFull(from, p, pos); err != nil {
			return err
		}
		if err := to.WriteVec([][]byte{p}, pos-lo); err != nil {
			return err
		}
	}
	return nil
}

// unlessFull runs save. A start goes on without the copies if the disk is full, because only a running broker can free
// space. A Salvage fails instead.
func (a *aside) unlessFull(save func() error) error {
	if a.full != nil {
		return nil
	}
	err := save()
	if !disk.IsFull(err) || a.o.Salvage.CommitLog || len(a.o.Salvage.GiveUp) > 0 {
		return err
	}
	a.full = err
	a.o.Logger.Error("the disk is full, so the bytes that recovery sets aside are incomplete", "err", err)
	return nil
}

// sync makes the copies durable.
func (a *aside) sync() error {
	if len(a.files) == 0 {
		return nil
	}
	err := disk.SyncAll(a.o.FS, a.files)
	for dir := range a.dirs {
		err = cmp.Or(err, a.o.FS.SyncDir(dir))
	}
	return cmp.Or(err, a.o.FS.SyncDir(a.o.file(logdir.SetAsideDir)), a.o.FS.SyncDir(a.o.Dir))
}

func (a *aside) close() {
	for _, f := range a.files {
		_ = f.Close() // synced, or abandoned after an error
	}
}
