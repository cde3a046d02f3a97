package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/streambus/streambus/engine/disk"
)

// The entries of a data directory other than log directories.
const (
	LockFile       = ".lock"
	CheckpointFile = "checkpoint"
	WatermarkFile  = CheckpointFile + ".hwm"
	ClockFile      = CheckpointFile + ".clock"
	RunningFile    = CheckpointFile + ".running"
	BallastFile    = CheckpointFile + ".ballast"
	CommitDir      = "commit"
	SetAsideDir    = "set-aside" // logs that were replaced
	ScrubFile      = ".scrub"
	newSuffix      = ".new"     // a log that is being created
	deletedSuffix  = ".deleted" // a log that is being removed
)

// maxName is the longest file name, in bytes.
const maxName = 255

var (
	validName = regexp.MustCompile(`^[a-zA-Z0-9._-]+$`)
	// No reserved name ends in a hyphen and a number, as the log of every partition does.
	reservedName = regexp.MustCompile(`^(\.\.?|\.lock|commit|set-aside|(checkpoint|\.scrub)(\.\w+)*|.*\.(new|deleted))$`)
)

// CheckName returns an error if name is not a valid log name.
func CheckName(name string) error {
	if len(name) > maxName || !validName.MatchString(name) || reservedName.MatchString(name) {
		return fmt.Errorf("invalid log name %q: use 1 to 255 letters, digits, '.', '_' or '-', and no name that the engine reserves", name)
	}
	return nil
}

// SetAsideName returns the name in SetAsideDir of a log that is replaced at the given time. A name that would be too
// long loses its beginning, because its end tells the partition.
func SetAsideName(log string, at time.Time) string {
	name := fmt.Sprintf("%s.%d", log, at.UnixNano())
	return name[max(len(name)-maxName, 0):]
}

// SetAsideTime returns the time in a SetAsideName, or zero.
func SetAsideTime(name string) time.Time {
	nanos, err := strconv.ParseInt(strings.TrimPrefix(path.Ext(name), "."), 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(0, nanos)
}

// SyncParents makes the names of a directory and its ancestors durable, since losing one loses the whole data
// directory. An earlier, failed start may have created the ancestors. It stops at the mount point, and skips an
// ancestor that cannot be read or does not support a sync: the engine has created neither.
func SyncParents(fsys disk.FS, dir string) error {
	for ; path.Dir(dir) != dir && !disk.IsMountPoint(fsys, dir); dir = path.Dir(dir) {
		switch err := fsys.SyncDir(path.Dir(dir)); {
		case errors.Is(err, fs.ErrPermission), errors.Is(err, errors.ErrUnsupported):
		case errors.Is(err, syscall.EINVAL), errors.Is(err, syscall.EROFS): // fsync(2) on a read-only file system
		case err != nil:
			return err
		}
	}
	return nil
}
