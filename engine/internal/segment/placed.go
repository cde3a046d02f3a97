package segment

import (
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/seal"
)

// direct is an active segment's state for writes that bypass the page cache. Such a write ends on a page boundary, so
// it leaves zero padding after the last batch.
type direct struct {
	// padded is where the last direct write ended, or 0 if there was none. The log's lock guards it.
	padded int64

	// draft is the seal in progress, which covers all bytes from 0 on, or nil. noDraft means that it was dropped for
	// good. The log's lock guards both.
	draft   *seal.Draft
	noDraft bool
}

// The draft is dropped when it has more index entries than one for each draftBytesPerPoint, beyond the first
// draftPoints. That bounds it to 4 MiB for a GiB, and saves the checksums for logs of small batches, which the page
// cache holds.
const (
	draftBytesPerPoint = 8 << 10
	draftPoints        = 128
)

// Draft adds the batch that will be written at pos to the segment's seal. If the segment has had a direct write and
// every batch was added, Seal does not read the file. The caller holds the log's lock.
func (s *Segment) Draft(b batch.Batch, pos int64, known *seal.Blocks) {
	if s.draft == nil && pos == 0 && !s.noDraft {
		s.draft = seal.NewDraft(s.Base, s.interval)
	}
	switch d := s.draft; {
	case d == nil:
	case pos != d.Size(), int64(d.Points()) > draftPoints+pos/draftBytesPerPoint:
		s.DropDraft()
	default:
		d.Add(b, known)
	}
}

// DropDraft discards the draft permanently. The caller holds the log's lock.
func (s *Segment) DropDraft() { s.draft, s.noDraft = nil, true }

// Pad notes that a direct write is about to extend the file to end. The caller holds the log's lock.
func (s *Segment) Pad(end int64) { s.padded = end }

// Padded reports whether the file may be longer than size because of padding. The caller holds the log's lock.
func (s *Segment) Padded(size int64) bool { return !s.Sealed() && s.padded > size }

// Unpad durably truncates the file of a rolled segment to its final size. It may run concurrently with Seal, which does
// the same.
func (s *Segment) Unpad(size int64) error {
	if err := s.file.Truncate(size); err != nil {
		return err
	}
	return s.Sync()
}

// AppendDirect is Append for a batch that is on the disk and not in the page cache. A read must verify it first.
func (s *Segment) AppendDirect(h batch.Batch, size int64) {
	s.mustBeActive(s.Path, "append to")
	s.add(h, size)
	s.trust.extendedDirectly(len(s.prefixes.groups)-1, s.size)
}
