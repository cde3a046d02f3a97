package commit

import (
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/streambus/streambus/engine/disk"
)

// CopySuffix, after a checkpoint's name, is the name of its copy, from which a repair restores it. The logs cannot replace a
// checkpoint, because only it says where each begins, and which frames a truncation has voided.
//
// The copy has its own amendment. A crash may leave either file one version ahead. Both are valid then, because the engine acts on
// a new version only when both are durable.
const CopySuffix = ".copy"

// WithCopy returns the names of a checkpoint and of its copy.
func WithCopy(checkpoint string) []string { return []string{checkpoint, checkpoint + CopySuffix} }

// ReplaceWithCopy is ReplaceFile for a checkpoint and its copy.
func ReplaceWithCopy(d disk.FS, checkpoint string, content []byte) error {
	for _, name := range WithCopy(checkpoint) {
		if err := disk.ReplaceFile(d, name, content); err != nil {
			return err
		}
	}
	return d.SyncDir(path.Dir(checkpoint))
}

// Outdated reports whether the commit log in dir has recycled the file that the checkpoint names. Every start
// recycles that file. So Outdated detects a stale copy, which results when an older release that writes no copies
// has run.
func (c *Checkpoint) Outdated(d disk.FS, dir string) (bool, error) {
	l, err := list(d, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return c.lacksFile(l.files), nil
}

// lacksFile reports whether the checkpoint names a commit-log file whose sequence is not in sequences.
func (c *Checkpoint) lacksFile(sequences []uint64) bool {
	return c.File != 0 && !slices.ContainsFunc(sequences, func(seq uint64) bool { return uint32(seq+1) == c.File })
}
