package segment

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/index"
)

// stored is a segment's file and its preallocated space.
type stored struct {
	fs        disk.FS   // never changes
	file      disk.File // never changes
	allocated int64     // guarded by the log's lock
	syncs     syncs
}

// FileSize returns the length of the file, which may exceed the readable size.
func (s *stored) FileSize() (int64, error) { return s.file.Size() }

// Allocated returns the preallocated size.
func (s *stored) Allocated() int64 { return s.allocated }

// Allocate preallocates size bytes plus padding. It does I/O, so call it without the log's lock and then call
// SetAllocated.
func (s *stored) Allocate(size int64) error { return s.file.Allocate(disk.PageUp(size)) }

// SetAllocated records the result of Allocate.
func (s *stored) SetAllocated(size int64) { s.allocated = size }

// File returns the file, for a batched sync. It is valid while the caller holds a reference.
func (s *stored) File() disk.File { return s.file }

// Times returns the file's creation and modification times (disk.Dated).
func (s *stored) Times() (created, modified time.Time, err error) { return disk.Times(s.file) }

// SetModified sets the modification time.
func (s *stored) SetModified(at time.Time) error { return disk.SetModified(s.file, at) }

// Descriptor is for sendfile; see disk.File.
func (s *stored) Descriptor() (uintptr, bool) { return s.file.Descriptor() }

// ReadAt fills p from the readable bytes at pos.
func (s *stored) ReadAt(p []byte, pos int64) error { return disk.ReadFull(s.file, p, pos) }

// readCached fills p if the page cache holds all of it.
func (s *stored) readCached(p []byte, pos int64) bool {
	n, err := disk.ReadCached(s.file, p, pos)
	return n == len(p) && err == nil
}

// lookup is a segment's index: on the heap while it is appended to, mapped when it is sealed.
type lookup struct {
	heap   index.Heap                  // empty when sealed; guarded by the log's lock
	mapped atomic.Pointer[index.Files] // nil until sealed, then never changes
	faults atomic.Int64                // failed lookups in the mapped index
}

// Sealed reports whether the segment is immutable and its index mapped. It needs no lock.
func (s *lookup) Sealed() bool { return s.mapped.Load() != nil }

// FloorOffset is the position of an indexed batch at or before the one that holds offset. It allocates nothing.
func (s *lookup) FloorOffset(offset batch.Offset) int64 {
	if x := s.mapped.Load(); x != nil {
		return s.floor(x.FloorOffset(offset))
	}
	return s.floor(s.heap.FloorOffset(offset))
}

// FloorPosition is the position of the last indexed batch that begins at or before pos. It allocates nothing.
func (s *lookup) FloorPosition(pos int64) int64 {
	if x := s.mapped.Load(); x != nil {
		return s.floor(x.FloorPosition(pos))
	}
	return s.floor(s.heap.FloorPosition(pos))
}

// FloorTime is the position of an indexed batch at or before the first one with a timestamp of at least ms. It
// allocates nothing.
func (s *lookup) FloorTime(ms int64) int64 {
	if x := s.mapped.Load(); x != nil {
		return s.floor(x.FloorTime(ms))
	}
	return s.floor(s.heap.FloorTime(ms))
}

// CeilingOffset is the position of an indexed batch at or after the one that holds offset, or else the size.
func (s *Segment) CeilingOffset(offset batch.Offset) int64 { return s.ceilingOrSize(offset, 0) }

// CeilingPosition is the position of an indexed batch that begins at or after pos, or else the size.
func (s *Segment) CeilingPosition(pos int64) int64 { return s.ceilingOrSize(s.Base, pos) }

func (s *Segment) ceilingOrSize(offset batch.Offset, pos int64) int64 {
	if e, ok := s.ceiling(offset, pos); ok {
		return e.Pos
	}
	return s.size
}

func (s *lookup) ceiling(offset batch.Offset, pos int64) (e index.Entry, ok bool) {
	if x := s.mapped.Load(); x != nil {
		return x.Ceiling(offset, pos)
	}
	return s.heap.Ceiling(offset, pos)
}

// floor counts a failed lookup and falls back to byte 0, which is always a valid floor.
func (s *lookup) floor(pos int64, err error) int64 {
	if err != nil {
		s.faults.Add(1)
		return 0
	}
	return pos
}

// Faults returns the number of failed lookups in the mapped index (a disk error, or a truncated file). They fall back
// to byte 0, which is correct but slow. If it is not 0, reopen, Scan and Seal the segment.
func (s *lookup) Faults() int64 { return s.faults.Load() }

func (s *lookup) mustBeActive(path, what string) {
	if s.Sealed() {
		panic(fmt.Sprintf("S4: %s sealed segment %s", what, path))
	}
}
