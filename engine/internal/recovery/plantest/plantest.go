// Package plantest checks, for crash and corruption tests, that a start does what its recovery plan has predicted.
package plantest

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/recovery"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/setaside"
)

// Prediction is a plan, and what the files must look like after it.
type Prediction struct {
	*recovery.Plan
	fs    disk.FS
	dir   string
	files map[string]expected
}

// expected describes a file after the start.
type expected struct {
	size    int64 // -1: it is gone
	growing bool  // replay may have made it longer
	fixed   int64 // the bytes below this have not changed
	crc     uint32
}

// Predict surveys a data directory through a file system that fails every change.
func Predict(fsys disk.FS, dir string) (*Prediction, error) {
	p := &Prediction{fs: fsys, dir: dir, files: map[string]expected{}}
	if _, err := fsys.ReadDir(dir); errors.Is(err, fs.ErrNotExist) {
		p.Plan = &recovery.Plan{}
		return p, nil
	}
	var err error
	if p.Plan, err = recovery.Survey(context.Background(), recovery.Options{FS: readOnly(fsys), Dir: dir}); err != nil {
		return nil, err
	}
	return p, p.record(dir)
}

func readOnly(fsys disk.FS) disk.FS {
	return identified{disk.Inject(fsys, func(op disk.Op, name string) error {
		if slices.Contains([]disk.Op{"open", "readdir", "read", "size"}, op) {
			return nil
		}
		return fmt.Errorf("R1: the survey attempts to %s %s", op, name)
	}), fsys}
}

// identified is a wrapper that keeps the page cache ID of the file system inside.
type identified struct {
	disk.FS
	inner disk.FS
}

func (i identified) PageCacheID(name string) string { return disk.PageCacheID(i.inner, name) }

// record notes the segments below a directory. If the start is refused, it notes all files.
func (p *Prediction) record(dir string) error {
	entries, err := p.fs.ReadDir(dir)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(p.Logs, func(l *recovery.LogPlan) bool { return l.Dir != "" && path.Join(p.dir, l.Dir) == dir })
	if i >= 0 && p.Logs[i].Verdict == recovery.Remove {
		return nil
	}
	// The engine resumes the interrupted deletion of an old copy in the background, so its files may be gone at any time.
	if k, ok, _ := (logdir.Dir{FS: p.fs, Path: dir}).ReadKeep(); ok && p.Refusal == nil && setaside.CopyState(k.State) == setaside.NoCopy &&
		path.Dir(dir) == path.Join(p.dir, logdir.SetAsideDir) {
		return nil
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		switch kind, _ := logdir.Classify(p.fs, dir, e); {
		case e.Dir && p.Refusal == nil && (kind == logdir.Dropped || kind == logdir.Unfinished):
		case e.Dir:
			err = p.record(name)
		case e.Name == logdir.LockFile, p.Refusal == nil && !strings.HasSuffix(e.Name, segment.Suffix):
		case i >= 0:
			err = p.recordFile(name, p.Logs[i])
		default:
			err = p.recordFile(name, nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *Prediction) recordFile(name string, l *recovery.LogPlan) (err error) {
	var x expected
	if x.size, _, err = measure(p.fs, name, 0); err != nil {
		return err
	}

	x.fixed = x.size
	if l != nil {
		base, _ := strconv.ParseInt(strings.TrimSuffix(path.Base(name), segment.Suffix), 10, 64) // the survey has checked the name
		if from, writes := l.Overwrites(batch.Offset(base)); writes {
			x.fixed, x.growing = min(x.size, from), true
		}
		for _, r := range l.Discard {
			if r.Segment != batch.Offset(base) {
				continue
			}
			if r.Hi != x.size {
				return fmt.Errorf("the plan discards %+v of %s, which has %d bytes", r, name, x.size)
			}
			x.size = r.Lo
			x.fixed = min(x.fixed, r.Lo)
			x.growing = false
			if r.Remove {
				x.size = -1
			}
		}
	}
	_, x.crc, err = measure(p.fs, name, x.fixed)
	p.files[name] = x
	return err
}

// measure returns the size of a file, or -1 if it is missing, and the checksum of its first n bytes.
func measure(fsys disk.FS, name string, n int64) (size int64, crc uint32, err error) {
	f, err := fsys.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return -1, 0, nil
	} else if err != nil {
		return 0, 0, err
	}
	if size, err = f.Size(); err == nil && n > 0 {
		h := crc32.NewIEEE()
		_, err = io.Copy(h, io.NewSectionReader(f, 0, n))
		crc = h.Sum32()
	}
	return size, crc, errors.Join(err, f.Close())
}

// Check compares the prediction with a start that has just returned, before any log is opened. started is its error.
// open opens a log, and is called only for those that must be offline.
func (p *Prediction) Check(started error, open func(name string) error) error {
	if (p.Refusal != nil) != (started != nil) || (started != nil && !strings.Contains(started.Error(), p.Refusal.Error())) {
		return fmt.Errorf("the plan's refusal is %v, but the start returns %v", p.Refusal, started)
	}

	for name, x := range p.files {
		size, crc, err := measure(p.fs, name, x.fixed)
		if err != nil {
			return err
		}
		if size < x.size || (size > x.size && !x.growing) || crc != x.crc {
			return fmt.Errorf("%s has %d bytes and checksum %08x after the start, want %+v; the plan was %v", name, size, crc, x, p.Steps())
		}
	}
	if started != nil {
		return nil
	}

	c, err := commit.ReadCheckpoint(p.fs, path.Join(p.dir, logdir.CheckpointFile))
	if err != nil {
		return err
	}
	for _, l := range p.Logs {
		i := slices.IndexFunc(c.Logs, func(s commit.LogState) bool { return s.ID == l.State.ID })
		if (i < 0) != (l.Verdict == recovery.Remove) || (i >= 0 && (c.Logs[i].Start != l.State.Start || c.Logs[i].End != l.State.End)) {
			return fmt.Errorf("the plan is to %s %+v, but the start has left %+v", l.Verdict, l.State, c.Logs)
		}
		if l.Verdict != recovery.Offline || l.State.Name == "" {
			continue
		}
		if err := open(l.State.Name); !errors.Is(err, fault.ErrCorrupt) {
			return fmt.Errorf("the plan takes %s offline (%v), but opening it returns %v", l.State.Name, l.Err, err)
		}
	}
	return nil
}
