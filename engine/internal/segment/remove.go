package segment

import (
	"errors"
	"io/fs"
	"path"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/index"
)

// DeletedSuffix is added to the name of a .log that is being removed.
const DeletedSuffix = ".deleted"

// removeStep is the number of bytes freed at once. On ext4 with `discard`, freeing 64 MiB takes 14 ms, while 1 GiB
// blocks every fsync for 200 ms.
const removeStep = 64 << 20

// A segment is deleted in two steps, because a new segment may reuse its name while it still has readers. Hide renames
// it at once, and Sweep frees its data after the last reader is done (Retire). Only Hide touches a name that a live
// segment can have.

// Hide durably removes a segment's side files and renames its .log for deletion. A crash leaves either the intact
// segment or a leftover. The segment's removal from the log must already be durable. Readers are unaffected. Hide may
// be retried after an error or a crash.
func Hide(d disk.FS, dir string, base batch.Offset) error {
	if err := removeSideFiles(d, dir, base); err != nil {
		return err
	}
	name := path.Join(dir, Name(base))
	if err := d.Rename(name, name+DeletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.SyncDir(dir)
}

// Retire is Release for a hidden segment. After the last reference is released and the index unmapped, gone is called
// once and must sweep or close the file. It runs on the goroutine that released last, possibly before Retire returns
// and under the log's lock, so it must only hand the file off.
func (s *Segment) Retire(gone func(f disk.File)) error {
	s.onLastRelease = gone
	return s.Release()
}

// Sweep truncates a hidden segment's file in steps, then closes and removes it. It blocks for milliseconds per 64 MiB,
// so call it in the background. It truncates through f, because the name may belong to another hidden segment by now.
func Sweep(d disk.FS, dir string, base batch.Offset, f disk.File) error {
	if err := errors.Join(truncateInSteps(f), f.Close()); err != nil {
		return err
	}
	if err := d.Remove(path.Join(dir, Name(base)) + DeletedSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// RemoveLeftovers removes the partly written side files and partly deleted segments that a crash left in a log
// directory. It must not run concurrently with Seal, Hide or Sweep in that directory.
func RemoveLeftovers(d disk.FS, dir string) error {
	entries, err := d.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := path.Join(dir, e.Name)
		switch {
		case e.Dir, strings.IndexFunc(e.Name, isNotDigit) != len(Name(0))-len(Suffix): // not named for a segment
		case strings.HasSuffix(e.Name, Suffix+DeletedSuffix):
			err = removeInSteps(d, name)
		case isTmp(e.Name):
			err = d.Remove(name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func isNotDigit(r rune) bool { return r < '0' || r > '9' }

// isTmp reports whether name is one of Seal's temporary files.
func isTmp(name string) bool {
	name, ok := strings.CutSuffix(name, index.TmpSuffix)
	for _, suffix := range sideSuffixes {
		if ok && strings.HasSuffix(name, suffix) {
			return true
		}
	}
	return false
}

func removeInSteps(d disk.FS, name string) error {
	f, err := d.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	if err := errors.Join(truncateInSteps(f), f.Close()); err != nil {
		return err
	}
	return d.Remove(name)
}

// truncateInSteps shortens a file to at most removeStep bytes. Each new size is a multiple of removeStep, and so of any
// folio size: the kernel zeroes the rest of a folio that a truncation splits, even if a socket still refers to it (S9).
func truncateInSteps(f disk.File) error {
	size, err := f.Size()
	for err == nil && size > removeStep {
		size = (size - 1) / removeStep * removeStep
		err = f.Truncate(size)
	}
	return err
}
