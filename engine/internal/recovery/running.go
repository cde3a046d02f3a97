package recovery

import (
	"errors"
	"io/fs"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// A killed process loses no write that had returned, but a power cut does. To tell them apart, a running engine keeps a
// file that holds its own disk.PageCacheID. The file is never synced, and without it recovery assumes a power cut.

// MarkRunning writes that file, if the file system can identify its page cache. Call it only after Apply: until then,
// the logs may show the effects of an earlier power cut.
func MarkRunning(fsys disk.FS, dir string) error {
	name := path.Join(dir, logdir.RunningFile)
	if err := UnmarkRunning(fsys, dir); err != nil || disk.PageCacheID(fsys, dir) == "" {
		return err
	}
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(f.WriteVec([][]byte{[]byte(disk.PageCacheID(fsys, name) + "\n")}, 0), f.Close())
}

// UnmarkRunning removes the file. The engine calls it when it closes, and when the disk fails, because the kernel may
// then have dropped unsynced writes (disk.D3).
func UnmarkRunning(fsys disk.FS, dir string) error {
	if disk.PageCacheID(fsys, dir) == "" {
		return nil
	}
	if err := fsys.Remove(path.Join(dir, logdir.RunningFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// wasKilled reports whether the last engine's unsynced writes are certainly still there.
func wasKilled(fsys disk.FS, dir string) bool {
	name := path.Join(dir, logdir.RunningFile)
	id := disk.PageCacheID(fsys, name)
	if id == "" {
		return false
	}
	content, err := disk.ReadFile(fsys, name, disk.PageSize)
	return err == nil && string(content) == id+"\n"
}
