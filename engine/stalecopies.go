package engine

import (
	"errors"
	"io/fs"
	"path"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// staleCopies are the logs that were set aside after Replica.MarkStale, and whose replacements are not complete yet. Their
// records in logdir.SetAsideDir are all that lists them.
type staleCopies struct {
	e      *Engine
	mu     lock.Mutex
	byName map[string]staleCopy
}

type staleCopy struct {
	dir      logdir.Dir
	required batch.Offset // see Erased.Required
}

// load finds the copies at the start. Errors: I/O errors.
func (x *staleCopies) load() error {
	parent := path.Join(x.e.o.Dir, logdir.SetAsideDir)
	entries, err := x.e.o.FS.ReadDir(parent)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	for _, entry := range entries {
		if !entry.Dir {
			continue
		}
		dir := logdir.In(x.e.o.FS, parent, entry.Name)
		switch file, err := dir.ReadErased(); {
		case err == nil && file.Stale:
			x.add(file.Name, staleCopy{dir, file.Required})
		case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, erased.ErrCorrupt):
			return err
		}
	}
	return err
}

func (x *staleCopies) add(name string, c staleCopy) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.byName == nil {
		x.byName = map[string]staleCopy{}
	}
	x.byName[name] = c
}

func (x *staleCopies) find(name string, remove bool) (staleCopy, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	c, ok := x.byName[name]
	if remove {
		delete(x.byName, name)
	}
	return c, ok
}

// required returns the end that a log must reach to replace its stale copy, if it has one.
func (x *staleCopies) required(name string) (batch.Offset, bool) {
	c, ok := x.find(name, false)
	return c.required, ok
}

// release deletes a log's stale copy, if it is obsolete. Otherwise an unclean election has declared a short log complete.
// The copy then becomes the operator's: even if it ends below that log, it has values that compaction had removed in favor
// of the lost records.
func (x *staleCopies) release(name string, obsolete bool) {
	c, ok := x.find(name, true)
	if !ok {
		return
	}
	if obsolete {
		x.e.o.Logger.Info("deleting the old copy of a log, which is no longer needed", "log", name, "dir", c.dir.Path)
		x.e.drops.sweep(c.dir, nil)
		return
	}
	err := x.e.o.FS.Remove(path.Join(c.dir.Path, logdir.ErasedFile))
	if err == nil {
		err = x.e.vol.Classify(c.dir.Sync())
	}
	x.e.o.Logger.Warn("keeping the old copy of a log, because its replacement lacks committed records; delete it when you no longer need it",
		"log", name, "dir", c.dir.Path, "err", err)
}
