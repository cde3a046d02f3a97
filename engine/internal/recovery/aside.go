package recovery

import (
	"cmp"
	"fmt"
	"path"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
)

// aside writes copies to logdir.SetAsideDir, in new directories that are named after the logs. The command
// `streambus log dump` prints their batches. The bytes may have been acknowledged, so a copy that fails stops the start.
type aside struct {
	o       *Options
	began   time.Time
	files   []disk.File
	names   []string // the paths of files
	dirs    map[string]bool
	batches map[*LogPlan]*copied
}

// copied is a file that is being appended to.
type copied struct {
	f    disk.File
	size int64
}

func newAside(p *Plan) *aside {
	return &aside{o: &p.o, began: time.Now(), dirs: map[string]bool{}, batches: map[*LogPlan]*copied{}}
}

func (a *aside) dir(log string) string {
	return path.Join(a.o.Dir, logdir.SetAsideDir, logdir.SetAsideName(log, a.began))
}

func (a *aside) create(log, name string) (disk.File, error) {
	dir := a.dir(log)
	if err := a.o.FS.MkdirAll(dir); err != nil {
		return nil, err
	}
	f, err := a.o.FS.Create(path.Join(dir, name))
	if err != nil {
		return nil, err
	}
	a.files = append(a.files, f)
	a.names = append(a.names, path.Join(dir, name))
	a.dirs[dir] = true
	a.o.Logger.Warn("setting aside bytes that are not part of any log; `streambus cluster set-aside` says what becomes of them",
		"path", path.Join(dir, name))
	return f, nil
}

// addBatch saves a batch of the commit log that cannot be replayed.
func (a *aside) addBatch(l *LogPlan, b batch.Batch) (err error) {
	name, c := cmp.Or(l.State.Name, fmt.Sprint(l.State.ID)), a.batches[l]
	if c == nil {
		c = new(copied)
		c.f, err = a.create(name+".frames", segment.Name(b.BaseOffset()))
		a.batches[l] = c
	}
	if err == nil {
		err = c.f.WriteVec([][]byte{b}, c.size)
	}
	c.size += int64(len(b))
	if err != nil {
		return fmt.Errorf("save the records that only the commit log has of offline log %s: %w", name, a.explain(err))
	}
	return nil
}

// addRange saves bytes [lo, hi) of a file under another base name.
func (a *aside) addRange(log, name, as string, lo, hi int64) error {
	if lo == hi {
		return nil
	}
	from, err := a.o.FS.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // read-only
	to, err := a.create(log, as)
	if err == nil {
		err = logdir.CopyRange(to, func(p []byte, pos int64) error { return disk.ReadFull(from, p, pos) }, lo, hi)
	}
	if err != nil {
		return fmt.Errorf("save bytes [%d, %d) of %s, which may hold acknowledged records: %w", lo, hi, name, a.explain(err))
	}
	return nil
}

// explain adds the remedy to the error of a copy that does not fit.
func (a *aside) explain(err error) error {
	if !disk.IsFull(err) {
		return err
	}
	return fmt.Errorf("%w; the copy can go to another disk if you put a symbolic link in place of %s, and remove it once the broker is ready",
		err, a.o.file(logdir.SetAsideDir))
}

// remove deletes the copies, which would otherwise take the space that the next start needs.
func (a *aside) remove() {
	a.close()
	for _, name := range a.names {
		_ = a.o.FS.Remove(name) // what remains only takes space
	}
	for dir := range a.dirs {
		_ = a.o.FS.Remove(dir) // fails if it has other copies
	}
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
	a.files = nil
}
