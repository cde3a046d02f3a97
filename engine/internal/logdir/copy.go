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

const (
	copyStep = 64 << 10 // how many bytes are copied at once
	pageSize = 4096     // the unit in which a buffered read fails
)

// CopyPrefix durably copies the first size bytes of a segment, and opens the copy. After an error there is no copy.
func (f Dir) CopyPrefix(from *segment.Segment, size int64, interval int) (seg *segment.Segment, err error) {
	to, err := f.CreateCleaned(from.Base)
	if err != nil {
		return nil, err
	}
	if err = finishCopy(to, CopyRange(to, from.ReadAt, 0, size)); err == nil {
		seg, err = f.OpenCleaned(from.Base, interval)
	}
	if err != nil {
		_ = f.DropCleaned(from.Base) // or the next start removes it
	}
	return seg, err
}

// CopySuffix durably copies a segment's bytes from pos on into this directory, as the segment with that base offset. It writes
// zeros for the pages that cannot be read, and counts their bytes.
func (f Dir) CopySuffix(from *segment.Segment, pos int64, base batch.Offset) (unreadable int64, err error) {
	to, err := f.FS.Create(f.File(base))
	if err != nil {
		return 0, err
	}
	err = CopyRange(to, func(p []byte, pos int64) error {
		n, err := readAround(from.ReadAt, p, pos)
		unreadable += n
		return err
	}, pos, from.Size())
	return unreadable, finishCopy(to, err)
}

// readAround fills p, with zeros for the pages that cannot be read.
func readAround(read func([]byte, int64) error, p []byte, pos int64) (unreadable int64, err error) {
	if err := read(p, pos); !disk.IsUnreadable(err) {
		return 0, err
	}
	for len(p) > 0 {
		page := p[:min(int64(len(p)), pageSize-pos%pageSize)]
		if err := read(page, pos); disk.IsUnreadable(err) {
			clear(page)
			unreadable += int64(len(page))
		} else if err != nil {
			return 0, err
		}
		p, pos = p[len(page):], pos+int64(len(page))
	}
	return unreadable, nil
}

// CopyRange writes the bytes [lo, hi) that read returns to the start of a file. It does not sync.
func CopyRange(to disk.File, read func(p []byte, pos int64) error, lo, hi int64) error {
	buf := make([]byte, min(hi-lo, copyStep))
	for pos := lo; pos < hi; pos += copyStep {
		p := buf[:min(copyStep, hi-pos)]
		if err := read(p, pos); err != nil {
			return err
		}
		if err := to.WriteVec([][]byte{p}, pos-lo); err != nil {
			return err
		}
	}
	return nil
}

// finishCopy syncs a copy unless it has failed with err, and closes it.
func finishCopy(to disk.File, err error) error {
	if err == nil {
		err = to.Sync()
	}
	return errors.Join(err, to.Close())
}

// InstallCopy durably replaces a segment's file with the result of CopyPrefix. It may be retried after an error.
func (f Dir) InstallCopy(base batch.Offset) error {
	name := f.File(base)
	if err := f.FS.Rename(name+cleanedSuffix, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return f.Sync()
}
