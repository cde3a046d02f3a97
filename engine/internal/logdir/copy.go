package logdir

import (
	"errors"
	"io/fs"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/segment"
)

// A truncation that must leave a segment's pages intact replaces the file with a copy of the remaining bytes. The copy
// is named like a cleaned segment until then, so the next start removes it and truncates the original instead.

// copyStep is how many bytes are copied at once.
const copyStep = 1 << 20

// CopyPrefix durably copies the first size bytes of a segment, and opens the copy. After an error there is no copy.
func (f Dir) CopyPrefix(from *segment.Segment, size int64, interval int) (seg *segment.Segment, err error) {
	to, err := f.CreateCleaned(from.Base)
	if err != nil {
		return nil, err
	}
	if err = errors.Join(copyRange(to, from, 0, size), to.Close()); err == nil {
		seg, err = f.OpenCleaned(from.Base, interval)
	}
	if err != nil {
		_ = f.DropCleaned(from.Base) // or the next start removes it
	}
	return seg, err
}

// CopySuffix durably copies a segment's bytes from pos on into this directory, as the segment with that base offset. It stops
// at bytes that cannot be read.
func (f Dir) CopySuffix(from *segment.Segment, pos int64, base batch.Offset) error {
	to, err := f.FS.Create(f.File(base))
	if err != nil {
		return err
	}
	if err = copyRange(to, from, pos, from.Size()); errors.Is(err, errUnreadable) {
		err = to.Sync()
	}
	return errors.Join(err, to.Close())
}

var errUnreadable = errors.New("cannot read the segment")

func copyRange(to disk.File, from *segment.Segment, lo, hi int64) error {
	buf := make([]byte, min(hi-lo, copyStep))
	for pos := lo; pos < hi; pos += copyStep {
		p := buf[:min(copyStep, hi-pos)]
		if err := from.ReadAt(p, pos); disk.IsUnreadable(err) {
			return errors.Join(errUnreadable, err)
		} else if err != nil {
			return err
		}
		if err := to.WriteVec([][]byte{p}, pos-lo); err != nil {
			return err
		}
	}
	return to.Sync()
}

// InstallCopy durably replaces a segment's file with the result of CopyPrefix. It may be retried after an error.
func (f Dir) InstallCopy(base batch.Offset) error {
	name := f.File(base)
	if err := f.FS.Rename(name+cleanedSuffix, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return f.Sync()
}
