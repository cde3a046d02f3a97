package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/streambus/streambus/engine/disk"
)

// What lies in a data directory beside the folders of logs.
const (
	LockFile       = ".lock"
	CheckpointFile = "checkpoint"
	WatermarkFile  = CheckpointFile + ".hwm"
	CommitDir      = "commit"
	ScrubFile      = ".scrub"
	newSuffix      = ".new"     // of a log that is half created
	deletedSuffix  = ".deleted" // half removed
)

var validName = regexp.MustCompile(`^[a-zA-Z0-9._-]{1,255}$`)

// CheckName says whether a log may have that name.
func CheckName(name string) error {
	switch {
	case !validName.MatchString(name), name == ".", name == "..", name == LockFile, name == CommitDir, name == ScrubFile, name == ScrubFile+disk.TmpSuffix,
		strings.HasPrefix(name, CheckpointFile), strings.HasSuffix(name, newSuffix), strings.HasSuffix(name, deletedSuffix):
		return fmt.Errorf("%q is not the name of a log: 1 to 255 letters, digits, '.', '_' or '-', and none that the engine uses", name)
	}
	return nil
}

// New is the folder of a log while it is made. It must get its name by a rename, or the next start removes it.
func New(fs disk.FS, dir string, id uint64) Folder {
	return In(fs, dir, fmt.Sprintf("%d%s", id, newSuffix))
}

// Deleted is the folder of a log that was dropped. It is to be deleted; the next start does what is left of that.
func Deleted(fs disk.FS, dir string, id uint64) Folder {
	return In(fs, dir, fmt.Sprintf("%d%s", id, deletedSuffix))
}

// IsNew says that a name is that of New.
func IsNew(name string) bool { return strings.HasSuffix(name, newSuffix) }

// IsDeleted says that a name is that of Deleted.
func IsDeleted(name string) bool { return strings.HasSuffix(name, deletedSuffix) }

// SyncParents makes the name of a folder durable, and those of its parents: a data directory whose own name is lost is lost as a
// whole. Parents may have been made by an earlier start that failed, or be closed to us; then they are somebody else's and there.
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
