package commit

import (
	"path"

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
