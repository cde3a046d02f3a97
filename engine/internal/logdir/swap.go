package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/segment"
	"github.com/streambus/streambus/engine/internal/volume"
)

// Compaction replaces one or more adjacent segments with a cleaned segment (internal/compact selects the records):
//
//	write X.log.cleaned, sync ─▶ rename to X.log.swap, sync the directory (the commit point)
//	─▶ rename the other replaced segments to *.deleted, sync the directory ─▶ rename X.log.swap to X.log, sync
//
// The next start removes a leftover .cleaned file and installs a leftover .swap file. Only segments below the one that
// the checkpoint names are compacted, so replay never encounters them.
const (
	cleanedSuffix = ".cleaned"
	swapSuffix    = ".swap"
)

// CreateCleaned creates the file that will replace the segment at base, and possibly some that follow it.
func (f Dir) CreateCleaned(base batch.Offset) (disk.File, error) {
	name := f.File(base) + cleanedSuffix
	if err := f.FS.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return f.FS.Create(name)
}

// OpenCleaned opens the cleaned file as a segment, before the swap.
func (f Dir) OpenCleaned(base batch.Offset, interval int) (*segment.Segment, error) {
	return segment.OpenAs(f.FS, f.Path, base, cleanedSuffix, interval)
}

// DropCleaned removes the cleaned file.
func (f Dir) DropCleaned(base batch.Offset) error {
	return f.FS.Remove(f.File(base) + cleanedSuffix)
}

// Swap replaces the segment at base and the following ones with the cleaned file. Once committed, the swap is retried
// through any resource exhaustion: a restart would complete it, so this process must not keep using the replaced files.
// closed reports that the log is no longer needed. Errors: I/O errors. If committed is true despite an error, the log
// is closed or the disk has failed, and the next start completes the swap.
func (f Dir) Swap(v *volume.Volume, base batch.Offset, following []batch.Offset, closed func() bool) (committed bool, err error) {
	name := f.File(base)
	if err := f.FS.Rename(name+cleanedSuffix, name+swapSuffix); err != nil {
		return false, err
	}
	if err := f.Sync(); err != nil {
		if disk.SyncFailed(err) {
			return true, v.Fail(err)
		}
		back := v.Retry(closed, func() error { return f.FS.Rename(name+swapSuffix, name+cleanedSuffix) })
		return back != nil, errors.Join(err, back)
	}
	return true, v.Retry(closed, func() error { return f.installSwap(base, following) })
}

// installSwap removes the following segments and renames the swap file into place. It can be retried after an error.
func (f Dir) installSwap(base batch.Offset, following []batch.Offset) error {
	for _, b := range following {
		if err := f.Unseal(b); err != nil {
			return err
		}
		name := f.File(b)
		if err := f.FS.Rename(name, name+segment.DeletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := f.Unseal(base); err != nil { // also syncs the directory
		return err
	}
	name := f.File(base)
	// An earlier attempt may have renamed the file already.
	if err := f.FS.Rename(name+swapSuffix, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return f.Sync()
}

// FinishSwaps completes interrupted swaps and removes uncommitted cleaned files and KeepFile.
func (f Dir) FinishSwaps() error {
	entries, err := f.FS.ReadDir(f.Path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := path.Join(f.Path, e.Name)
		switch {
		case IsLogFile(e) && (strings.HasSuffix(e.Name, segment.Suffix+cleanedSuffix) || e.Name == KeepFile):
			err = f.FS.Remove(name)
		case IsNumbered(e.Name) && strings.HasSuffix(e.Name, segment.Suffix+swapSuffix):
			err = f.finishSwap(strings.TrimSuffix(e.Name, swapSuffix))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f Dir) finishSwap(name string) error {
	n, err := strconv.ParseInt(strings.TrimSuffix(name, segment.Suffix), 10, 64)
	base := batch.Offset(n)
	if err != nil || segment.Name(base) != name {
		return fmt.Errorf("%w: %s is not a valid segment name; move the file out of the directory", fault.ErrCorrupt,
			path.Join(f.Path, name+swapSuffix))
	}
	next, err := swapEnd(f.FS, path.Join(f.Path, name+swapSuffix), base)
	if err != nil {
		return err
	}
	bases, err := f.Segments()
	if err != nil {
		return err
	}
	var following []batch.Offset
	for _, b := range bases {
		if b > base && b < next {
			following = append(following, b)
		}
	}
	return f.installSwap(base, following)
}

// swapEnd returns the offset after the last record of a swap file. The file replaces the segments that begin below it.
func swapEnd(d disk.FS, name string, base batch.Offset) (next batch.Offset, err error) {
	f, err := d.Open(name)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // read-only
	size, err := f.Size()
	next = base
	for pos := int64(0); err == nil && pos < size; {
		var b batch.Batch
		if b, err = segment.ReadBatch(f, pos, size); err == nil && b == nil {
			err = fmt.Errorf("%w: %s at byte %d; restore the log from a backup", fault.ErrCorrupt, name, pos)
		}
		if err == nil {
			next = b.NextOffset()
			pos += int64(len(b))
		}
	}
	return next, err
}
