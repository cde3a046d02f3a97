package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strconv"
	"syscall"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
)

// People keep their own files in the data directory, so a suffix never makes something the engine's. The engine deletes
// a directory only if its name and its contents both say that the engine created it, and even then it deletes only the
// files whose names it generates.

// Kind is what an entry of the data directory is to the engine.
type Kind int

// The kinds of entries.
const (
	NoLog      Kind = iota // a file, or a directory with a fixed purpose
	MaybeLog               // a log or someone else's directory; Dir.ID and the checkpoint tell which
	Unfinished             // a log whose creation was interrupted; it holds no records and may be deleted
	Dropped                // the remains of a dropped log, which may be deleted
)

var (
	temporaryName = regexp.MustCompile(`^(0|[1-9]\d*)(?:\.[1-9]\d*)?(\.new|\.deleted)$`)
	logFileName   = regexp.MustCompile(`^(\d{20}\.(log|seal|index|timeindex|txnindex)|log\.(meta|keep|diverged)|erased|recap|recap\.first)` +
		`(\.(tmp|cleaned|swap|deleted|damaged\d*))?$` +
		// A salvage gives such names to the ranges of the commit log that it copies to SetAsideDir.
		`|^\d{20}\.commit\.from-\d+$`)
)

// IsLogFile reports whether an entry of a log's directory is one that the engine creates.
func IsLogFile(e disk.Entry) bool { return !e.Dir && logFileName.MatchString(e.Name) }

// Classify returns the kind of an entry of the data directory dir. It only reads. Errors: I/O errors.
func Classify(fsys disk.FS, dir string, e disk.Entry) (Kind, error) {
	if !e.Dir || e.Name == CommitDir || e.Name == SetAsideDir || e.Name == "lost+found" {
		return NoLog, nil
	}
	name := temporaryName.FindStringSubmatch(e.Name)
	if name == nil {
		return MaybeLog, nil
	}
	f, kind := In(fsys, dir, e.Name), Dropped
	own, err := f.belongsTo(name[1])
	if own && name[2] == newSuffix {
		kind = Unfinished
		own, err = f.hasNoRecords()
	}
	switch {
	case own:
		return kind, nil
	case errors.Is(err, fs.ErrPermission), errors.Is(err, fault.ErrCorrupt):
		return MaybeLog, nil
	}
	return MaybeLog, err
}

// belongsTo reports whether log.meta has the given ID. A crash can leave no valid log.meta, and then every file must be
// one of the engine's.
func (f Dir) belongsTo(id string) (bool, error) {
	if has, err := f.ID(); !errors.Is(err, fault.ErrCorrupt) {
		return err == nil && strconv.FormatUint(has, 10) == id, err
	}
	entries, err := f.FS.ReadDir(f.Path)
	return err == nil && !slices.ContainsFunc(entries, func(e disk.Entry) bool { return !IsLogFile(e) }), err
}

func (f Dir) hasNoRecords() (bool, error) {
	bases, err := f.Segments()
	for _, base := range bases {
		if size, err := f.Size(base); err != nil || size > 0 {
			return false, err
		}
	}
	return err == nil, err
}

// New returns an unused name for the directory of a log that is being created. The next start finds it Unfinished
// unless it has been renamed.
func New(fsys disk.FS, dir string, id uint64) Dir { return unused(fsys, dir, id, newSuffix) }

// Deleted returns an unused name for the directory of a dropped log. The next start finds its remains Dropped.
func Deleted(fsys disk.FS, dir string, id uint64) Dir { return unused(fsys, dir, id, deletedSuffix) }

// maxAlternatives limits the search for an unused name, because all names look taken in an inaccessible directory.
const maxAlternatives = 100

// unused returns ID.suffix or, if that is taken, ID.1.suffix and so on. It leaves I/O errors to the name's first use.
func unused(fsys disk.FS, dir string, id uint64, suffix string) Dir {
	f := In(fsys, dir, fmt.Sprintf("%d%s", id, suffix))
	for n := 1; n <= maxAlternatives; n++ {
		if _, err := fsys.ReadDir(f.Path); err != nil && !errors.Is(err, syscall.ENOTDIR) && !errors.Is(err, fs.ErrPermission) {
			break
		}
		f = In(fsys, dir, fmt.Sprintf("%d.%d%s", id, n, suffix))
	}
	return f
}

// Delete removes the engine's files from the directory, if it exists, and then the directory unless other files remain.
func (f Dir) Delete() error {
	entries, err := f.FS.ReadDir(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var own []string
	for _, e := range entries {
		if IsLogFile(e) {
			own = append(own, e.Name)
		}
	}
	// log.meta goes last, because it identifies the other files after an interruption.
	if i := slices.Index(own, MetaFile); i >= 0 {
		own = append(slices.Delete(own, i, i+1), MetaFile)
	}
	for _, name := range own {
		if err := f.FS.Remove(path.Join(f.Path, name)); err != nil {
			return err
		}
	}
	if len(own) < len(entries) {
		return nil
	}
	return f.FS.Remove(f.Path)
}
