package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/streambus/streambus/engine/disk"
)

// The entries of a data directory other than log directories.
const (
	LockFile       = ".lock"
	CheckpointFile = "checkpoint"
	WatermarkFile  = CheckpointFile + ".hwm"
	CommitDir      = "commit"
	SetAsideDir    = "set-aside" // logs that were replaced, which only an operator deletes
	ScrubFile      = ".scrub"
	newSuffix      = ".new"     // a log that is being created
	deletedSuffix  = ".deleted" // a log that is being removed
)

var validName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,255}$`)

// CheckName returns an error if name is not a valid log name.
func CheckName(name string) error {
	switch {
	case !validName.MatchString(name), name == ".", name == "..", name == LockFile, name == CommitDir, name == ScrubFile,
		name == ScrubFile+disk.TmpSuffix, name == SetAsideDir,
		strings.HasPrefix(name, CheckpointFile), strings.HasSuffix(name, newSuffix), strings.HasSuffix(name, deletedSuffix):
		return fmt.Errorf("invalid log name %q: use 1 to 255 letters, digits, '.', '_' or '-', and no name that the engine reserves", name)
	}
	return nil
}

// New returns the temporary directory of a log that is being created. The next start removes it unless it has been
// renamed.
func New(fs disk.FS, dir string, id uint64) Dir {
	return In(fs, dir, fmt.Sprintf("%d%s", id, newSuffix))
}

// Deleted returns the directory of a dropped log that awaits deletion. The next start removes what remains of it.
func Deleted(fs disk.FS, dir string, id uint64) Dir {
	return In(fs, dir, fmt.Sprintf("%d%s", id, deletedSuffix))
}

// IsNew reports whether name comes from New.
func IsNew(name string) bool { return strings.HasSuffix(name, newSuffix) }

// IsDeleted reports whether name comes from Deleted.
func IsDeleted(name string) bool { return strings.HasSuffix(name, deletedSuffix) }

// SyncParents makes the names of a directory and its ancestors durable, since losing one loses the whole data
// directory. An earlier, failed start may have created the ancestors. One that denies access was not created by the
// engine and is skipped.
func SyncParents(fsys disk.FS, dir string) error {
	if err := fsys.SyncDir(path.Dir(dir)); err != nil {
		return err
	}
	for dir = path.Dir(dir); path.Dir(dir) != dir; dir = path.Dir(dir) {
		if err := fsys.SyncDir(path.Dir(dir)); err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return nil
}
