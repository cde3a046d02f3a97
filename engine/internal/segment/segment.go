// Package segment implements one file of a log, and the side files that seal it once it is full. The file is named
// %020d.log after its base offset and holds Kafka record batches back to back, so kafka-dump-log can read it. An active
// segment may end in padding (placed.go).
//
// A segment is not durable until Sync; before that, the commit log is authoritative. The package does not decide when
// to roll or delete.
//
//	active   from Create, or Open and Scan. It accepts appends. The index is on the heap, and Scan rebuilds it.
//	sealed   from Seal or OpenSealed. It is immutable, the index is mapped (internal/index), every block has a
//	         checksum (internal/seal), and opening reads only the first and last 4 KiB.
//
// A Segment's own reads do not verify the data. Whatever serves it, or derives something durable from it, reads through
// Sums.ReadAt, calls CheckCold first, or verifies its own copy (extent.go). Wrong, unreadable and missing bytes are
// all a Corruption, which a Patch repairs:
//
//	l.mu.Lock()
//	x := s.Sums()
//	l.mu.Unlock()
//	err := x.CheckCold(lo, hi) // a *Corruption identifies the bytes and offsets
//
// # Locks
//
// The log's lock, which belongs to the caller, guards the mutable state of an active segment (size, next offset, newest
// timestamp, heap index). Seal switches to the mapped index under that lock, and publishes it through an atomic
// pointer. Once Sealed is true, Sums and the Floor methods need only a reference (Acquire), and should be called
// without the lock because a mapped page may have been evicted. The result of Sums, reads below Size, and Release never
// need the lock.
//
// # Invariants
//
//	S1  Bytes [0, Size) are whole batches with increasing offsets, starting at or above Base. Nothing else is read.
//	S2  Each index entry refers to the batch at its position; entries increase in offset, position and time.
//	S3  The file stays open and the index mapped while any reference is held, even after the file is unlinked.
//	S4  A sealed segment is never written, truncated or appended to. To change it, call Unseal and reopen it.
//	S5  Side files are trusted only together, through the CRCs in the seal's header (OpenSealed). The .log does
//	    not depend on them.
//	S6  A deleted segment's file is truncated only after the last Release (Retire), so never under a reader.
//	S7  Check detects any changed bit in [0, Size). An active segment is covered by the batch CRCs and by a running
//	    checksum of the bytes that they omit (batch.PrefixSum), kept since the append; a sealed one by block
//	    checksums. Seal verifies the prefix sum first. The snapshot and the checkpoint carry it across restarts.
//	S8  OpenSealed returns the Aborted entries that Seal saw, or ErrUnsealed.
//	S9  Deletion changes no byte in the page cache. A socket refers to the pages that sendfile has queued until the peer
//	    has read them, long after the reader's Release.
package segment

import (
	"errors"
	"fmt"
	"path"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/index"
	"github.com/streambus/streambus/engine/internal/seal"
	"github.com/streambus/streambus/engine/internal/txn"
)

// ErrCorrupt means that the segment file does not hold the expected data.
var ErrCorrupt = errors.New("segment is corrupt")

// Suffix is the suffix of a segment's file name.
const Suffix = ".log"

// MaxBytes is the largest segment size that the index can address.
const MaxBytes = 1<<31 - 1

// MaxRelative is the largest offset relative to the base offset. It is Kafka's limit, and the index's.
const MaxRelative = 1<<31 - 1

// Name is the file name of the segment that begins at base.
func Name(base batch.Offset) string { return fmt.Sprintf("%020d%s", base, Suffix) }

// Segment is one open segment file. The log's lock guards its fields unless noted; see the package comment.
type Segment struct {
	Base batch.Offset // never changes
	Path string       // never changes
	stored
	lookup
	direct
	size     int64        // readable bytes (S1)
	next     batch.Offset // offset after the last record
	interval int64        // never changes
	prefixes prefixes     // empty when sealed
	trust    *trust       // replaced by Seal
	aborted  txn.Index    // persisted by Seal
	head     seal.Header  // when sealed

	checksums     atomic.Pointer[checksums] // sealed only: nil until Sums.load, then never changes
	refs          atomic.Int32
	counter       *atomic.Int64   // see CountIn; may be nil
	onLastRelease func(disk.File) // set by Retire; called by the last Release
}

// Stamp is a batch's maximum timestamp and its location.
type Stamp = index.Stamp

// Create creates a segment file in dir, after removing any seal left by an earlier file of that name. The caller must
// sync the directory before a checkpoint refers to the segment.
func Create(fs disk.FS, dir string, base batch.Offset, interval int) (*Segment, error) {
	name := path.Join(dir, Name(base))
	if err := removeSeal(fs, dir, base); err != nil {
		return nil, err
	}
	f, err := fs.Create(name)
	if err != nil {
		return nil, err
	}
	return open(fs, f, name, base, interval), nil
}

// Open opens an existing file without reading it. Size is 0 until Scan.
func Open(fs disk.FS, dir string, base batch.Offset, interval int) (*Segment, error) {
	name := path.Join(dir, Name(base))
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	return open(fs, f, name, base, interval), nil
}

// OpenAs is Open for a file that has an extra suffix and is about to be renamed.
func OpenAs(fs disk.FS, dir string, base batch.Offset, suffix string, interval int) (*Segment, error) {
	name := path.Join(dir, Name(base))
	f, err := fs.Open(name + suffix)
	if err != nil {
		return nil, err
	}
	return open(fs, f, name, base, interval), nil
}

func open(fs disk.FS, f disk.File, name string, base batch.Offset, interval int) *Segment {
	s := &Segment{
		Base: base, Path: name, stored: stored{fs: fs, file: f}, next: base, interval: int64(interval), trust: new(trust),
	}
	s.heap = index.NewHeap(base, int64(interval))
	s.refs.Store(1)
	return s
}

// Blank returns an empty segment without a file. It can only be described.
func Blank(base batch.Offset, interval int) *Segment { return open(nil, nil, "", base, interval) }

// Size is how many bytes are readable.
func (s *Segment) Size() int64 { return s.size }

// Next is the offset after the last readable record; Base when there is none.
func (s *Segment) Next() batch.Offset { return s.next }

// Write writes batches at pos, unsynced and not yet readable.
func (s *Segment) Write(bufs [][]byte, pos int64) error {
	s.mustBeActive(s.Path, "write to")
	return s.file.WriteVec(bufs, pos)
}

// Truncate truncates the file to size bytes.
func (s *Segment) Truncate(size int64) error {
	s.mustBeActive(s.Path, "truncate")
	return s.file.Truncate(size)
}

// Acquire adds a reference, which keeps the file open and the index mapped until Release. The caller must hold a
// reference, or the lock of a log that holds one.
func (s *Segment) Acquire() {
	if n := s.refs.Add(1); n <= 1 {
		panic(fmt.Sprintf("segment %s acquired after its last release (%d)", s.Path, n))
	}
}

// CountIn adds 1 to a counter until the last Release. The caller must hold the only reference.
func (s *Segment) CountIn(counter *atomic.Int64) {
	if s.counter == nil {
		s.counter = counter
		counter.Add(1)
	}
}

// Release drops a reference. The last one unmaps the index and closes the file.
func (s *Segment) Release() error {
	if n := s.refs.Add(-1); n > 0 {
		return nil
	} else if n < 0 {
		panic(fmt.Sprintf("segment %s released %d times too often", s.Path, -n))
	}
	if s.counter != nil {
		s.counter.Add(-1)
	}
	var err error
	if x := s.mapped.Load(); x != nil {
		err = x.Close()
	}
	if s.onLastRelease != nil {
		s.onLastRelease(s.file)
		return err
	}
	return errors.Join(err, s.file.Close())
}

// Released reports whether the last reference is gone, which is final.
func (s *Segment) Released() bool { return s.refs.Load() == 0 }

// TryAcquire is Acquire for a caller without a reference. It returns false if the segment is released.
func (s *Segment) TryAcquire() bool {
	for n := s.refs.Load(); n > 0; n = s.refs.Load() {
		if s.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
	return false
}

// Append makes the batch at position Size, which was just written, readable. h needs to hold only the header, and
// size is the length of the whole batch.
func (s *Segment) Append(h batch.Batch, size int64) {
	s.mustBeActive(s.Path, "append to")
	at := len(s.prefixes.groups)
	begins := s.add(h, size)
	if begins {
		// This process has written every byte of the new group, so readers need not verify it.
		s.trust.set(at, len(s.prefixes.groups))
	}
}

// add makes the batch at position Size readable, and reports whether it begins a group.
func (s *Segment) add(h batch.Batch, size int64) (begins bool) {
	begins = s.prefixes.add(h, s.size, s.Base)
	s.heap.Add(h, s.size)
	s.next = h.NextOffset()
	s.size += size
	return begins
}

// Aborted returns the index of transactions whose abort markers are in this segment. The caller fills it under the
// log's lock, and must finish before Seal.
func (s *Segment) Aborted() *txn.Index { return &s.aborted }

// Newest returns the batch with the largest timestamp. Time is -1 if there is none.
func (s *Segment) Newest() Stamp {
	if s.Sealed() {
		return s.head.Newest
	}
	return s.heap.Newest()
}

// Walk reads firstWalk bytes, then doubles up to walkBuffer: a lookup from an index entry should not read far ahead,
// while a scan of small batches needs large reads. After a batch of at least largeBatch bytes it reads only the next
// header, if that is cached, because copying the batch costs more than the call. From disk, one large read is faster.
const (
	firstWalk  = 8 << 10
	walkBuffer = 64 << 10
	largeBatch = 8 << 10
)

// WalkAhead is how far Walk may read beyond the header that it needs.
const WalkAhead = walkBuffer

// MaxControl is the size in bytes up to which Walk yields whole control batches. A marker has 78 or 86.
const MaxControl = 4 << 10

var walkBuffers = sync.Pool{New: func() any { b := make([]byte, walkBuffer); return &b }}

// Walk calls f with the position, header and size of each batch that begins in [pos, end), until f returns false. A
// control batch of up to MaxControl bytes is passed whole. h is valid only during the call, and pos must be a batch
// boundary. Errors: ErrCorrupt for an invalid batch or one that extends past end, I/O errors.
func (s *Segment) Walk(pos, end int64, f func(pos int64, h batch.Batch, size int64) bool) error {
	pool := walkBuffers.Get().(*[]byte)
	defer walkBuffers.Put(pool)

	// have holds the file's bytes from position from on. step is the size of the next read, and last is the size of
	// the previous batch. load makes have include the n bytes at pos.
	have, from := []byte(nil), pos
	step, last := int64(firstWalk), int64(0)
	load := func(n int64) error {
		if pos-from+n <= int64(len(have)) {
			return nil
		}
		from = pos
		have = (*pool)[:batch.HeaderSize]
		if n == batch.HeaderSize && last >= largeBatch && s.readCached(have, pos) {
			return nil
		}
		have = (*pool)[:min(step, end-pos)]
		step = min(2*step, walkBuffer)
		if err := s.ReadAt(have, pos); err != nil {
			return fmt.Errorf("%s: read at byte %d: %w", s.Path, pos, err)
		}
		return nil
	}

	for pos < end {
		if end-pos < batch.HeaderSize {
			return corrupt(s.Path, pos, "only %d bytes remain, but a batch header has %d", end-pos, batch.HeaderSize)
		}
		if err := load(batch.HeaderSize); err != nil {
			return err
		}

		h := batch.Batch(have[pos-from:][:batch.HeaderSize])
		size, err := batch.SizeOf(h)
		if err != nil {
			return corrupt(s.Path, pos, "%v", err)
		}
		if size > end-pos || !covers(s.Base, h) {
			return corrupt(s.Path, pos, "invalid batch: %d bytes, base offset %d, last offset delta %d; %d bytes remain",
				size, h.BaseOffset(), h.LastOffsetDelta(), end-pos)
		}

		if h.Control() && size <= MaxControl {
			if err := load(size); err != nil {
				return err
			}
			h = batch.Batch(have[pos-from:][:size])
		}

		if !f(pos, h, size) {
			return nil
		}
		pos += size
		last = size
	}
	return nil
}

// covers reports whether a header's offsets are valid for this segment.
func covers(base batch.Offset, h batch.Batch) bool {
	return h.LastOffsetDelta() >= 0 && h.BaseOffset() >= base && int64(h.BaseOffset()-base) <= MaxRelative-int64(h.LastOffsetDelta())
}

func corrupt(path string, pos int64, format string, args ...any) error {
	return fmt.Errorf("%w: %s at byte %d: %s", ErrCorrupt, path, pos, fmt.Sprintf(format, args...))
}

// AppendIndex encodes the index and prefix sums of an active segment for a snapshot. The caller holds the log's lock.
func (s *Segment) AppendIndex(dst []byte) []byte { return s.prefixes.append(s.heap.Append(dst)) }

// Restore loads into a newly opened segment what AppendIndex encoded at the given size and next offset, and returns the
// remaining bytes. The caller must ensure that b belongs to this segment. The file is not read; Check and Seal detect
// any change. Error: index.ErrCorrupt.
func (s *Segment) Restore(b []byte, size int64, next batch.Offset) (rest []byte, err error) {
	x, p, rest, err := parseIndex(b, s.Base, size, next)
	if err != nil {
		return nil, err
	}
	s.heap, s.prefixes = x, p
	s.size, s.next = size, next
	return rest, nil
}

// SkipIndex validates the output of AppendIndex as Restore does, and returns the remaining bytes.
func SkipIndex(b []byte, base batch.Offset, size int64, next batch.Offset) (rest []byte, err error) {
	_, _, rest, err = parseIndex(b, base, size, next)
	return rest, err
}

func parseIndex(b []byte, base batch.Offset, size int64, next batch.Offset) (x index.Heap, p prefixes, rest []byte, err error) {
	if x, rest, err = index.ParseHeap(b, base, size, next); err == nil {
		p, rest, err = parsePrefixes(rest, base, size, next)
	}
	return x, p, rest, err
}

// Scan reads the headers in [Size, end) of a newly opened segment, checks S1, and makes the batches readable. It
// computes the prefix sums from the file, so the caller must compare PrefixSum with the checkpoint. next is the offset
// after the last record, or Base. each, if not nil, is called for every batch as in Walk. Errors: as for Walk.
func (s *Segment) Scan(end int64, each func(h batch.Batch)) (next batch.Offset, err error) {
	next = s.next
	var bad error
	err = s.Walk(s.size, end, func(pos int64, h batch.Batch, size int64) bool {
		if h.BaseOffset() < next {
			bad = corrupt(s.Path, pos, "offset %d after a batch that ends at %d", h.BaseOffset(), next)
			return false
		}
		next = h.NextOffset()
		s.add(h, size)
		if each != nil {
			each(h)
		}
		return true
	})
	return next, errors.Join(err, bad)
}

// Location is the position and extent of a batch.
type Location struct {
	Pos, Size int64
	Next      batch.Offset // the offset after its last record
}

// Find locates the batch that holds offset or, if the offset is in a gap, the next batch. ok is false at the end.
// After an error, at is the last batch that the search has passed, or the empty range at from.
func (s *Segment) Find(offset batch.Offset, from, end int64) (at Location, ok bool, err error) {
	at.Pos = from
	err = s.Walk(from, end, func(pos int64, h batch.Batch, size int64) bool {
		at = Location{pos, size, h.NextOffset()}
		ok = at.Next > offset
		return !ok
	})
	return at, ok, err
}
