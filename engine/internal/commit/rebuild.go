package commit

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/engine/disk"
)

// RebuildCheckpoint returns a checkpoint for a directory that has lost its own. It lists no logs, and replays the
// longest contiguous run of files that ends with the newest. Files that are still needed were not recycled, so the run
// includes them. Errors: ErrCorrupt, I/O errors.
func RebuildCheckpoint(fs disk.FS, dir string) (*Checkpoint, error) {
	l, err := list(fs, dir)
	if err != nil {
		return nil, err
	}

	c := &Checkpoint{}
	next := header{}
	for i, seq := range slices.Backward(l.files) {
		name := fileName(dir, seq)
		b := make([]byte, fileHeader)
		f, err := fs.Open(name)
		if err != nil {
			return nil, err
		}
		err = disk.ReadFull(f, b, 0)
		_ = f.Close() // read-only
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}

		// The newest file must be valid. An older one that is invalid, or does not end where its successor starts,
		// is too old to be needed, and ends the run.
		h, err := parseHeader(b)
		newest := i == len(l.files)-1
		switch {
		case err != nil && newest:
			return nil, fmt.Errorf("%s: %w", name, err)
		case err != nil, !newest && (h.sequence+1 != next.sequence || h.end() != next.start):
			return c, nil
		case newest:
			c.File = uint32(h.sequence + 1)
		}
		c.LSN = h.start
		next = h
	}
	return c, nil
}
