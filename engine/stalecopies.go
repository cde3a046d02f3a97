package engine

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/lock"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/segment"
)

// staleCopies are the logs that were set aside after Replica.MarkStale, and whose replacements are not verified yet. Their
// records in logdir.SetAsideDir are all that lists them. A record without a name marks a copy that is being deleted.
type staleCopies struct {
	e       *Engine
	mu      lock.Mutex
	byName  map[string][]staleCopy
	claimed int64 // bytes of the logs that are being set aside
}

type staleCopy struct {
	dir      logdir.Dir
	required batch.Offset // see Erased.Required
	bytes    int64
	held     []*segment.Segment // that still had readers when the log was set aside
}

// StaleCopies names the logs that have a stale copy in the set-aside directory, in any order. It does no I/O.
func (e *Engine) StaleCopies() []string { return slices.Collect(maps.Keys(e.staleCopies.all())) }

// ConfirmVerified records that the log is complete and agrees with other replicas. It deletes the stale copies that the
// log replaces, in the background and under the pacer.
func (r Replica) ConfirmVerified() {
	required, _ := r.l.e.staleCopies.required(r.l.name)
	r.l.e.staleCopies.release(r.l.name, r.l.EndOffset() >= required)
}

// load finds the copies at the start, and resumes interrupted deletions. Errors: I/O errors.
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
		case err == nil && file.Stale && file.Name == "":
			x.sweep(staleCopy{dir: dir})
		case err == nil && file.Stale:
			c := staleCopy{dir: dir, required: file.Required}
			for _, size := range segmentSizes(dir) {
				c.bytes += size
			}
			x.add(file.Name, c)
		case err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, erased.ErrCorrupt):
			return err
		}
	}
	return err
}

// segmentSizes returns the sizes of a directory's segments by their base offsets, as far as they can be read.
func segmentSizes(dir logdir.Dir) map[batch.Offset]int64 {
	sizes := map[batch.Offset]int64{}
	bases, _ := dir.Segments()
	for _, base := range bases {
		sizes[base], _ = dir.Size(base)
	}
	return sizes
}

func (x *staleCopies) add(name string, c staleCopy) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.byName == nil {
		x.byName = map[string][]staleCopy{}
	}
	x.byName[name] = append(x.byName[name], c)
}

func (x *staleCopies) all() map[string][]staleCopy {
	x.mu.Lock()
	defer x.mu.Unlock()
	return maps.Clone(x.byName)
}

func (x *staleCopies) find(name string, remove bool) []staleCopy {
	x.mu.Lock()
	defer x.mu.Unlock()
	copies := x.byName[name]
	if remove {
		delete(x.byName, name)
	}
	return copies
}

// required returns the end that a log must reach to replace its stale copies, if it has any.
func (x *staleCopies) required(name string) (end batch.Offset, ok bool) {
	for _, c := range x.find(name, false) {
		end, ok = max(end, c.required), true
	}
	return end, ok
}

// claim reserves the disk space for a second copy of n bytes, beside what other replacements have yet to receive. The
// caller adds the stale copy before it calls release. Errors: ErrNoRoomForCopy.
func (x *staleCopies) claim(n int64) (release func(), err error) {
	change := func(n int64) int64 {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.claimed += n
		return x.claimed
	}
	needed := change(n) + x.outstanding()
	if free, err := x.e.o.FS.Free(x.e.o.Dir); err == nil && needed > free-x.e.o.ReserveBytes {
		change(-n)
		return nil, fmt.Errorf("%w: the log has %d bytes, other copies in progress need %d, and %d are free outside the reserve",
			ErrNoRoomForCopy, n, needed-n, max(free-x.e.o.ReserveBytes, 0))
	}
	return func() { change(-n) }, nil
}

// outstanding estimates the bytes that incomplete replacements have yet to receive, from the sizes of the stale copies.
func (x *staleCopies) outstanding() (sum int64) {
	for name, copies := range x.all() {
		missing := copies[len(copies)-1].bytes
		x.e.catalog.mu.Lock()
		l := x.e.catalog.logs[name]
		x.e.catalog.mu.Unlock()
		if l != nil {
			if record, _ := ReplicaOf(l).Erased(); record.Required == 0 {
				continue
			}
			missing -= l.SizeBytes()
		}
		sum += max(missing, 0)
	}
	return sum
}

// release deletes a log's stale copies, if they are obsolete. Otherwise an unclean election has declared a short log
// complete. A copy then becomes the operator's: even if it ends below that log, it has values that compaction had removed in
// favor of the lost records.
func (x *staleCopies) release(name string, obsolete bool) {
	for _, c := range x.find(name, true) {
		if obsolete {
			x.e.o.Logger.Info("deleting the old copy of a log, which is no longer needed", "log", name, "dir", c.dir.Path)
			// Without this record, as on a full disk, a restart before the end of the deletion only finds a stale copy again.
			_ = x.e.vol.Classify(c.dir.WriteErased(erased.File{Record: Erased{Stale: true}}))
			x.sweep(c)
			continue
		}
		err := x.e.o.FS.Remove(path.Join(c.dir.Path, logdir.ErasedFile))
		if err == nil {
			err = x.e.vol.Classify(c.dir.Sync())
		}
		x.e.o.Logger.Warn("keeping the old copy of a log, because its replacement may lack its records; delete it when you no longer need it",
			"log", name, "dir", c.dir.Path, "err", err)
	}
}

// sweep is drops.sweep for a copy, whose segments may not have been open since the start.
func (x *staleCopies) sweep(c staleCopy) {
	e := x.e
	for base, size := range segmentSizes(c.dir) {
		if slices.ContainsFunc(c.held, func(seg *segment.Segment) bool { return seg.Base == base }) {
			continue
		}
		e.deleteLater(size, func() { e.drops.shrink(c.dir, base) })
	}
	e.drops.sweep(c.dir, c.held)
}
