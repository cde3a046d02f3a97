// Package logdir manages the files in a log's directory. Every change is atomic with respect to crashes. The package
// defines the names in a log directory and in the data directory, but holds no log state. The caller must prevent
// concurrent changes to a directory.
package logdir

import (
	"errors"
	"io/fs"
	"path"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/segment"
)

// Dir is a log's directory.
type Dir struct {
	FS   disk.FS
	Path string
}

// In returns the named log directory in a data directory.
func In(fs disk.FS, dir, name string) Dir { return Dir{fs, path.Join(dir, name)} }

// File is the path of the segment that begins at base.
func (f Dir) File(base batch.Offset) string { return path.Join(f.Path, segment.Name(base)) }

// Size returns the size of a segment file.
func (f Dir) Size(base batch.Offset) (int64, error) {
	file, err := f.FS.Open(f.File(base))
	if err != nil {
		return 0, err
	}
	size, err := file.Size()
	return size, errors.Join(err, file.Close())
}

// Create creates a segment. It does not sync the directory.
func (f Dir) Create(base batch.Offset, interval int) (*segment.Segment, error) {
	return segment.Create(f.FS, f.Path, base, interval)
}

// Open opens a segment for appending.
func (f Dir) Open(base batch.Offset, interval int) (*segment.Segment, error) {
	return segment.Open(f.FS, f.Path, base, interval)
}

// OpenSealed opens a sealed segment of the given log. Errors: segment.ErrUnsealed, segment.ErrCorrupt, I/O errors.
func (f Dir) OpenSealed(base batch.Offset, log uint64) (*segment.Segment, error) {
	return segment.OpenSealed(f.FS, f.Path, base, log)
}

// OpenDamaged is OpenSealed for a segment whose .log may be too short or wrong.
func (f Dir) OpenDamaged(base batch.Offset, log uint64) (*segment.Segment, error) {
	return segment.OpenDamaged(f.FS, f.Path, base, log)
}

// HasSeal reports whether a segment has a seal file, valid or not.
func (f Dir) HasSeal(base batch.Offset) (bool, error) {
	file, err := f.FS.Open(seal.Name(f.Path, base))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	return true, file.Close()
}

// Unseal removes the seal and the side files of a segment, durably.
func (f Dir) Unseal(base batch.Offset) error { return segment.Unseal(f.FS, f.Path, base) }

// Remove removes a segment and its side files, if they exist. Sync makes the removal durable.
func (f Dir) Remove(base batch.Offset) error {
	if err := f.Unseal(base); err != nil {
		return err
	}
	if err := f.FS.Remove(f.File(base)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Hide durably renames a segment for deletion. Sweep deletes it once it has no readers.
func (f Dir) Hide(base batch.Offset) error { return segment.Hide(f.FS, f.Path, base) }

// Sweep deletes a segment that Hide has renamed.
func (f Dir) Sweep(base batch.Offset, file disk.File, wait func(n int64) bool) error {
	return segment.Sweep(f.FS, f.Path, base, file, wait)
}

// Sync syncs the directory.
func (f Dir) Sync() error { return f.FS.SyncDir(f.Path) }

// Recover completes operations that a crash interrupted. Call it before opening the segments.
func (f Dir) Recover() error {
	if err := f.FinishSwaps(); err != nil {
		return err
	}
	return segment.RemoveLeftovers(f.FS, f.Path)
}
