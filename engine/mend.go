package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// Mended is a step of Mend.
type Mended = recovery.RepairStep

// Mend gives the folders of a data directory that nobody uses their identity back, as far as the checkpoint knows it: a log.meta that is
// missing or damaged is made anew (what was there is kept beside it), a folder that was renamed gets its name back. dry only lists the
// steps. Records are not touched; whether a folder holds what it should is found out when its log is opened. Errors: those of the
// checkpoint and of the disk.
func Mend(fsys disk.FS, dir string, dry bool) (steps []Mended, err error) {
	return recovery.RepairDirs(fsys, dir, dry)
}

// RenewCheckpoint makes the checkpoint of a data directory anew that is missing or damaged, from the logs and the commit log; what was there
// is kept beside it. Nobody may use the directory. What only the checkpoint knew is lost: a log of which a part of a segment was deleted
// begins with that segment again, and one whose folder is missing, too, is not missed any more. Errors: that it is not needed, those of
// the logs and of the disk.
func RenewCheckpoint(fsys disk.FS, dir string) error { return recovery.RebuildCheckpoint(fsys, dir) }

// CheckpointWhole says whether a data directory has a checkpoint that is as it was written, and if not, what is wrong with it. One that cannot
// be read for other reasons counts as whole.
func CheckpointWhole(fsys disk.FS, dir string) (whole bool, why error) {
	return recovery.CheckpointIntact(fsys, dir)
}

// GiveUp has a log whose folder is missing go on without its records: empty, from the offset on at which it ended, so that what consumers
// have committed stays right. Errors: that the log is not missing, and those of OpenLog.
func (e *Engine) GiveUp(name string) error {
	e.names.take(name)
	defer e.names.give(name)
	e.catalog.mu.Lock()
	s, exists := e.catalog.find(name)
	damage := e.catalog.damaged[s.ID]
	e.catalog.mu.Unlock()
	f := logdir.In(e.o.FS, e.o.Dir, name)
	if !exists {
		return fmt.Errorf("give up %s: there is no such log", name)
	}
	_, err := e.o.FS.ReadDir(f.Path)
	switch {
	case damage == nil, err == nil:
		return fmt.Errorf("give up %s: its folder is there, nothing is given up", name)
	case !errors.Is(err, fs.ErrNotExist):
		return e.vol.ClassifyOpen(fmt.Errorf("give up %s: %w", name, err))
	}
	empty := s
	empty.Start, empty.Segment, empty.Position, empty.Prefix, empty.Rolled = s.End, s.End, 0, 0, nil
	e.catalog.know(empty)
	err = e.checkpoints.say() // before the folder is there, or a start would miss records in it, and nobody could give them up again
	if err == nil {
		err = (&opening{e: e, s: empty}).makeFolder()
	}
	if err != nil {
		e.catalog.know(s)
		return fmt.Errorf("give up %s: %w", name, err)
	}
	e.catalog.mu.Lock()
	delete(e.catalog.damaged, s.ID)
	e.catalog.mu.Unlock()
	return nil
}

// CommitFileBytes is the size of the commit-log files in a data directory, for whoever opens it without the broker's settings; 0: there are
// none.
func CommitFileBytes(fsys disk.FS, dir string) (size int64) {
	entries, _ := fsys.ReadDir(path.Join(dir, logdir.CommitDir))
	for _, x := range entries {
		if f, err := fsys.Open(path.Join(dir, logdir.CommitDir, x.Name)); err == nil {
			n, _ := f.Size()
			size = max(size, n)
			_ = f.Close() // only read
		}
	}
	return size
}

// Vacant says whether a log of that name could be made: nil, or what is in the way. It does I/O only where something may be.
func (e *Engine) Vacant(name string) error {
	e.catalog.mu.Lock()
	_, exists := e.catalog.find(name)
	stranger := e.catalog.strangers[name]
	e.catalog.mu.Unlock()
	dir := path.Join(e.o.Dir, name)
	if exists {
		return fmt.Errorf("the folder %s holds a log of an earlier life; stop the broker, move it out of the data directory, and start again", dir)
	}
	if !stranger {
		return nil
	}
	if _, err := e.o.FS.ReadDir(dir); errors.Is(err, fs.ErrNotExist) { // moved away since the start
		return nil
	}
	return strange(dir)
}

// strange is the error for a folder of somebody else's that has the name of a log.
func strange(dir string) error {
	return fmt.Errorf("the folder %s is none that this program made; move it out of the data directory, and try again", dir)
}
