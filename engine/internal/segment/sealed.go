package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"sync"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/index"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/txn"
)

// ErrUnsealed means that a side file is missing, corrupt or from another segment. The .log may be intact: Open and Scan
// it, fill Aborted, then Seal.
var ErrUnsealed = errors.New("segment has no valid side files")

// End returns the base offset of the segment that followed when this one was sealed, or NoOffset if it is unsealed. If
// no segment starts there, one is missing. It needs the log's lock unless the segment is sealed.
func (s *Segment) End() batch.Offset {
	if !s.Sealed() {
		return batch.NoOffset
	}
	return s.head.End
}

// Seal seals a rolled segment. It syncs the .log, frees preallocated space, verifies every batch (unless there is a
// Draft), durably writes .index, .timeindex, .txnindex and .seal, and replaces the heap index with the mapped one. log
// is the log's ID. end is the base offset of the next segment, at least Next; that segment's file must already exist.
//
// mu is the log's lock, which the caller must not hold. Seal takes it only to copy a few fields and to switch indexes.
// The segment must be referenced when Seal starts, and all batches queued for it must be written and appended. Readers
// keep using the heap index meanwhile. limit throttles the reads and may be nil.
//
// Errors: ErrCorrupt if the .log differs from what was written (S7) or is longer than Size (a *Corruption if the range
// to quarantine is known; otherwise the whole segment is suspect); errors from limit; I/O errors, of which a failed
// sync is fatal (disk.D3). On error the segment is unchanged and Seal may be retried.
func (s *Segment) Seal(d disk.FS, mu sync.Locker, log uint64, end batch.Offset, limit seal.Limiter) error {
	mu.Lock()
	if s.Sealed() {
		mu.Unlock()
		return nil
	}

	// Copy what the side files need, so that the I/O runs without the lock. Only a segment that had direct writes
	// uses its draft, because reading it back would go to the disk.
	sums, aborted := s.Sums(), s.aborted.Entries()
	source, padded := seal.Source{LogID: log, End: end, Aborted: aborted, Limit: limit}, s.padded
	if padded > 0 && s.draft != nil && s.draft.Size() == sums.size {
		source.Draft = s.draft
	}
	s.Acquire()
	mu.Unlock()

	if end < sums.next {
		panic(fmt.Sprintf("segment %s ends at offset %d, but is being sealed with end %d", s.Path, sums.next, end))
	}
	h, x, err := s.writeSideFiles(d, sums, source, padded)
	if err == nil {
		mu.Lock()
		s.adopt(h, x)
		mu.Unlock()
	}
	return errors.Join(err, s.Release())
}

// adopt switches to the mapped index. The caller holds the log's lock.
func (s *Segment) adopt(h seal.Header, x *index.Files) {
	s.size, s.allocated = h.Size, h.Size
	s.next = h.Next
	s.head = h
	s.trust = new(trust)
	if !s.mapped.CompareAndSwap(nil, x) {
		panic(fmt.Sprintf("segment %s was sealed twice at the same time", s.Path))
	}
	s.heap = index.Heap{}
	s.prefixes = prefixes{}
	s.draft = nil
}

// writeSideFiles is the part of Seal that does I/O.
func (s *Segment) writeSideFiles(d disk.FS, sums Sums, of seal.Source, padded int64) (h seal.Header, x *index.Files, err error) {
	if err := s.finalizeFile(sums.size, padded); err != nil {
		return h, nil, err
	}

	dir := path.Dir(s.Path)
	of.Dir = dir
	of.Base = s.Base
	of.Log = s.file
	of.Size = sums.size
	of.Interval = s.interval
	of.Accept = sums.accept
	h, err = seal.Build(d, of)
	if errors.Is(err, seal.ErrCorrupt) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if errors.Is(err, ErrCorrupt) || (disk.IsUnreadable(err) && !disk.SyncFailed(err)) {
		err = sums.Explain(err, 0, sums.size)
	}

	if err == nil {
		err = d.SyncDir(dir)
	}
	if err != nil {
		return h, nil, fmt.Errorf("seal: %w", err)
	}

	x, err = index.Open(d, dir, s.Base, index.Bounds{Size: h.Size, Next: h.Next, Sums: &h.Index})
	if err != nil {
		return h, nil, fmt.Errorf("seal: read back: %w", err)
	}
	return h, x, nil
}

// accept checks that the data being sealed is what was written (S7).
func (x *Sums) accept(h seal.Header) error {
	switch {
	case h.Next != x.next:
		return fmt.Errorf("%w: it ends at offset %d, but %d was readable", seal.ErrCorrupt, h.Next, x.next)
	case h.Prefix != x.sum:
		return fmt.Errorf("%w: checksum of the batch headers is %08x, but was %08x when they were written",
			seal.ErrCorrupt, h.Prefix, x.sum)
	}
	return nil
}

// finalizeFile truncates the .log to size and syncs it, before any side file refers to it (seal.L1).
func (s *Segment) finalizeFile(size, padded int64) error {
	has, err := s.file.Size()
	if err != nil {
		return err
	}
	if has < size || has > max(size, padded) {
		return fmt.Errorf("%w: cannot seal %s: it has %d bytes, but %d are readable", ErrCorrupt, s.Path, has, size)
	}
	return s.Unpad(size) // also frees preallocated space
}

// OpenSealed opens a sealed segment of the given log. It reads the .seal header, the first and last 4 KiB of the .log,
// and the .txnindex if there is one, and maps the indexes. Size, Next, Newest, End and PrefixSum come from the seal.
//
// Errors: ErrUnsealed if a side file is missing or corrupt; ErrCorrupt if the seal belongs to another log, or if the
// .log's length, start or end has changed (restore or quarantine it); fs.ErrNotExist, and not ErrUnsealed, if the .log
// is missing; I/O errors.
func OpenSealed(d disk.FS, dir string, base batch.Offset, log uint64) (*Segment, error) {
	return openSealed(d, dir, base, log, false)
}

// OpenDamaged is OpenSealed for a .log that may be too short, or wrong at its start or end. Check finds where.
func OpenDamaged(d disk.FS, dir string, base batch.Offset, log uint64) (*Segment, error) {
	return openSealed(d, dir, base, log, true)
}

func openSealed(d disk.FS, dir string, base batch.Offset, log uint64, damaged bool) (*Segment, error) {
	name := path.Join(dir, Name(base))
	f, err := d.Open(name)
	if err != nil {
		return nil, err
	}
	s := open(d, f, name, base, 0)
	if err := s.openSideFiles(dir, log, damaged); err != nil {
		return nil, errors.Join(err, s.Release())
	}
	return s, nil
}

// openSideFiles checks the seal against the .log, and loads the side files that it covers.
func (s *Segment) openSideFiles(dir string, log uint64, damaged bool) error {
	d := s.fs
	h, err := seal.Read(d, dir, s.Base)
	if err != nil {
		return unsealed(err)
	}
	if h.Log != log {
		return fmt.Errorf("%w: %s belongs to log %d, but is in the directory of log %d; restore the files from a backup",
			ErrCorrupt, seal.Name(dir, s.Base), h.Log, log)
	}

	size, err := s.file.Size()
	if err != nil {
		return err
	}
	// OpenDamaged accepts a .log that is too short or wrong at its ends, but not one that is too long.
	if !damaged || size > h.Size {
		if err := s.matchesSeal(&h, size); err != nil {
			return err
		}
	}

	if h.Aborted.Entries > 0 {
		if s.aborted, err = txn.ReadFile(d, dir, s.Base, txn.Bounds{Size: h.Size, Next: h.Next, Sum: &h.Aborted}); err != nil {
			return unsealed(err)
		}
	}

	x, err := index.Open(d, dir, s.Base, index.Bounds{Size: h.Size, Next: h.Next, Sums: &h.Index})
	if err != nil {
		return unsealed(err)
	}
	s.adopt(h, x)
	return nil
}

// matchesSeal checks the length, the start and the end of the .log.
func (s *Segment) matchesSeal(h *seal.Header, size int64) error {
	if size != h.Size {
		return fmt.Errorf("%w: %s has %d bytes, but was sealed with %d", ErrCorrupt, s.Path, size, h.Size)
	}
	if err := h.CheckEnds(s.file); errors.Is(err, seal.ErrCorrupt) {
		return fmt.Errorf("%w: %s was replaced or modified after it was sealed: %w", ErrCorrupt, s.Path, err)
	} else if err != nil {
		return fmt.Errorf("%s: %w", s.Path, err)
	}
	return nil
}

// unsealed wraps errors about the side files in ErrUnsealed, and passes I/O errors through. It hides fs.ErrNotExist,
// which is reserved for a missing .log.
func unsealed(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w: %v", ErrUnsealed, err)
	case errors.Is(err, seal.ErrCorrupt), errors.Is(err, index.ErrCorrupt), errors.Is(err, txn.ErrCorrupt):
		return fmt.Errorf("%w: %w", ErrUnsealed, err)
	}
	return err
}

// Unseal durably removes a segment's side files, if any, so that its .log may be changed: a seal must never outlive the
// data that it describes. Existing mappings stay valid.
func Unseal(d disk.FS, dir string, base batch.Offset) error {
	if err := removeSideFiles(d, dir, base); err != nil {
		return err
	}
	return d.SyncDir(dir)
}

// sideSuffixes are the suffixes of the side files. The seal, which validates the others, is first.
var sideSuffixes = []string{seal.Suffix, index.OffsetSuffix, index.TimeSuffix, txn.Suffix}

// removeSeal invalidates the other side files.
func removeSeal(d disk.FS, dir string, base batch.Offset) error {
	if err := d.Remove(seal.Name(dir, base)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeSideFiles removes the seal first, which invalidates the others.
func removeSideFiles(d disk.FS, dir string, base batch.Offset) error {
	for _, suffix := range sideSuffixes {
		name := path.Join(dir, fmt.Sprintf("%020d%s", base, suffix))
		for _, n := range []string{name, name + index.TmpSuffix} {
			if err := d.Remove(n); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	return nil
}
