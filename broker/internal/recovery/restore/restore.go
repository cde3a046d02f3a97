package restore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"golang.org/x/sync/errgroup"
)

// MarkerName is the file that marks a data directory as incomplete (V3), and that a running restore keeps locked. The
// directory is built in place because it is often a mount point, which cannot be renamed. The file holds the name of the
// claim, once that may have been written.
const MarkerName = "restore.incomplete"

const metadataLog = topics.MetadataTopic + "-0"

// CheckComplete returns an error if a restore into dir has not finished.
func CheckComplete(fsys disk.FS, dir string) error {
	f, err := fsys.Open(path.Join(dir, MarkerName))
	if err != nil {
		return nil // opening the directory reports any other problem
	}
	f.Close()
	return fmt.Errorf("%s is incomplete: `streambus restore` is still running or was interrupted; run it again", dir)
}

// Result describes a finished restore.
type Result struct {
	*Plan
	Lowered int // committed offsets and share start offsets
}

// Run restores a backup into a directory that is missing, empty, or left by an interrupted Run. Errors: backup.ErrRefused,
// engine.ErrLocked, the store's, the disk's.
func Run(ctx context.Context, o Options) (*Result, error) {
	if err := checkTarget(o.FS, o.Dir); err != nil {
		return nil, err
	}
	marker := path.Join(o.Dir, MarkerName)
	resumed, _ := disk.ReadFile(o.FS, marker, 1<<10)
	p, err := NewPlan(ctx, o, string(resumed))
	if err != nil {
		return nil, err
	}
	if err := o.FS.MkdirAll(o.Dir); err != nil {
		return nil, err
	}
	if err := checkTarget(o.FS, o.Dir); err != nil { // again, because planning can take long
		return nil, err
	}
	if f, err := o.FS.Create(marker); err == nil {
		f.Close()
	} else if !errors.Is(err, fs.ErrExist) {
		return nil, err
	}
	lock, err := o.FS.Lock(marker)
	if errors.Is(err, disk.ErrLocked) {
		return nil, fmt.Errorf("%w: another restore is writing %s", engine.ErrLocked, o.Dir)
	} else if err != nil {
		return nil, err
	}
	defer lock.Close()
	// Locking has replaced the marker's content. If the marker is gone, another restore has just finished.
	if err := overwrite(o.FS, marker, string(resumed)); err != nil {
		return nil, err
	}
	if err := syncPath(o.FS, o.Dir); err != nil {
		return nil, err
	}
	if err := clearDir(o.FS, o.Dir, MarkerName, lostAndFound); err != nil {
		return nil, err
	}

	r, logs := &Result{Plan: p}, p.logs()
	if err := o.withEngine(ctx, logs, func(e *engine.Engine) error { return o.write(ctx, p, e, logs) }); err != nil {
		return nil, err
	}
	if err := o.withEngine(ctx, logs, func(e *engine.Engine) error { return o.verify(ctx, p, e, logs) }); err != nil {
		return nil, fmt.Errorf("verify %s: %w", o.Dir, err)
	}
	for _, l := range logs {
		r.Lowered += l.lowered
	}
	if p.claim != nil {
		if err := overwrite(o.FS, marker, p.claim.ID().Name()); err != nil {
			return nil, err
		}
	}
	if err := p.Claim(ctx, o.Store); err != nil {
		return nil, fmt.Errorf("claim the bucket: %w", err)
	}
	if err := o.FS.Remove(marker); err != nil {
		return nil, err
	}
	return r, o.FS.SyncDir(o.Dir)
}

const lostAndFound = "lost+found"

func checkTarget(fsys disk.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if slices.ContainsFunc(entries, func(e disk.Entry) bool { return e.Name != lostAndFound }) && CheckComplete(fsys, dir) == nil {
		return fmt.Errorf("%w: %s is not empty; restore into a new or empty directory", backup.ErrRefused, dir)
	}
	return nil
}

// syncPath makes a directory's entries durable, and the directory itself.
func syncPath(fsys disk.FS, dir string) error {
	for at := path.Clean(dir); path.Dir(at) != at; at = path.Dir(at) {
		fsys.SyncDir(path.Dir(at)) // it may be unreadable, but then it is not new
	}
	return fsys.SyncDir(dir)
}

// clearDir removes what an interrupted restore has left.
func clearDir(fsys disk.FS, dir string, except ...string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		if slices.Contains(except, e.Name) {
			continue
		}
		if e.Dir {
			if err := clearDir(fsys, name); err != nil {
				return err
			}
		}
		if err := fsys.Remove(name); err != nil {
			return err
		}
	}
	return fsys.SyncDir(dir)
}

func overwrite(fsys disk.FS, name, text string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(f.WriteVec([][]byte{[]byte(text)}, 0), f.Sync(), f.Close())
}

// lockedFS is for an engine in a directory that Run has locked through the marker. That lock includes the directory's
// fence (disk.Fenced), for which a second lock would wait forever.
type lockedFS struct{ disk.FS }

// Lock implements disk.FS, and locks nothing.
func (lockedFS) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

// withEngine opens the directory with a commit log that is just large enough for any batch. The broker resizes it.
func (o *Options) withEngine(ctx context.Context, logs []*log, f func(*engine.Engine) error) error {
	size := int64(1 << 20)
	for _, l := range logs {
		if l.compacted {
			size = max(size, min(l.pointer.Bytes, 255<<20))
		}
	}
	e, err := engine.Open(ctx, engine.Options{Dir: o.Dir, FS: lockedFS{o.FS}, IO: "buffered", Logger: o.Logger, ReserveBytes: -1,
		CommitFileBytes: size&^4095 + 1<<20, LargeCacheBytes: -1, ScrubInterval: -1})
	if err != nil {
		return err
	}
	return errors.Join(f(e), e.Close())
}

// each calls f for all logs concurrently, and reports progress in their downloaded bytes.
func (o *Options) each(ctx context.Context, step string, logs []*log, f func(context.Context, *log, func(int)) error) error {
	var mu sync.Mutex
	var done, total int64
	report := o.progress(step)
	advance := func(n int) {
		mu.Lock()
		defer mu.Unlock()
		done += int64(n)
		report(done, total)
	}
	for _, l := range logs {
		if l.compacted {
			total += l.pointer.Bytes
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(max(o.Parallel, 1))
	for _, l := range logs {
		group.Go(func() error {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			if err := f(ctx, l, advance); err != nil {
				return fmt.Errorf("%s: %w", l.name(), err)
			}
			return nil
		})
	}
	return group.Wait()
}

func (o *Options) write(ctx context.Context, p *Plan, e *engine.Engine, logs []*log) error {
	if err := o.each(ctx, "downloading compacted topics", logs, func(ctx context.Context, l *log, advance func(int)) error {
		return l.write(ctx, o, p, e, advance)
	}); err != nil {
		return err
	}
	journal, err := partition.Open(e, metadataLog, 0, meta.LogOptions())
	if err != nil {
		return err
	}
	defer journal.Close()
	return meta.Install(journal, p.Image)
}

func (o *Options) verify(ctx context.Context, p *Plan, e *engine.Engine, logs []*log) error {
	journal, err := partition.Open(e, metadataLog, 0, meta.LogOptions())
	if err != nil {
		return err
	}
	defer journal.Close()
	if i, err := meta.Load(journal); err != nil {
		return err
	} else if !bytes.Equal(i.State(), p.Image.State()) {
		return errors.New("the metadata differs from what was written")
	}
	return o.each(ctx, "verifying the data directory", logs, func(_ context.Context, l *log, advance func(int)) error {
		if l.compacted {
			defer advance(int(l.pointer.Bytes))
		}
		return l.verify(p, e)
	})
}
