package recovery

import (
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/parallel"
	"github.com/streambus/streambus/engine/internal/segment"
)

// After a failed write-back, the page cache shows bytes that the disk lacks, and may lose them again when they are
// rewritten (disk.D4). Nothing reliably tells that it has happened, because the process that saw the error may have been
// killed. So every start evicts what an earlier process may have written since its last successful sync, and then finds
// no more than a power cut could leave. Other files need no eviction: they get their names only after such a sync.

// evicter evicts files of a data directory.
type evicter struct {
	fs  disk.FS
	dir string
}

func (e evicter) file(name string, from int64) error {
	lost, err := disk.Evict(e.fs, name, from)
	// The kernel reports a lost write only once, so record at once that this was more than a kill (running.go).
	if lost {
		err = errors.Join(err, UnmarkRunning(e.fs, e.dir))
	}
	return err
}

// commitLog evicts the commit log, with the spares that it is going to reuse.
func (e evicter) commitLog() error {
	names, err := commit.Files(e.fs, path.Join(e.dir, logdir.CommitDir))
	// The pass that reads the commit log reports a missing directory or an invalid name.
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, commit.ErrCorrupt) {
		return nil
	} else if err != nil {
		return err
	}
	for _, name := range names {
		if err := e.file(name, 0); err != nil {
			return err
		}
	}
	return nil
}

// log evicts what follows the durable end of a log.
func (e evicter) log(name string, durable commit.LogState) error {
	dir, first := path.Join(e.dir, name), segment.Name(durable.Segment)

	// logdir.Dir.List would fail on a stray file. Replay still writes to such a log, so it must be evicted too.
	entries, err := e.fs.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, x := range entries {
		if !logdir.IsLogFile(x) || path.Ext(x.Name) != segment.Suffix || x.Name < first {
			continue
		}
		from := int64(0)
		if x.Name == first {
			from = durable.Position
		}
		if err := e.file(path.Join(dir, x.Name), from); err != nil {
			return err
		}
	}
	return nil
}

// evict evicts everything that the checkpoint does not cover. It leaves the error of a log to readEnd.
func (s *survey) evict() error {
	if s.o.Live {
		return nil
	}
	e := evicter{s.o.FS, s.o.Dir}
	parallel.Each(slices.Collect(maps.Values(s.byID)), concurrentLogs, func(l *LogPlan) error {
		if l.Dir != "" {
			l.notEvicted = e.log(l.Dir, l.from)
		}
		return nil
	})
	return e.commitLog()
}
