package segment

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/index"
)

// stored is a segment's file, and the room that is reserved for it.
type stored struct {
	fs        disk.FS   // never changes
	file      disk.File // never changes
	allocated int64     // guarded by the log's lock
}

// FileSize is the length of the file on the disk, which may hold more than is readable.
func (s *stored) FileSize() (int64, error) { return s.file.Size() }

// Allocated is how far room is reserved.
func (s *stored) Allocated() int64 { return s.allocated }

// Allocate reserves room up to size bytes, and for padding. Not under the log's lock: it does I/O; the caller sets the result by SetAllocated.
func (s *stored) Allocate(size int64) error { return s.file.Allocate(disk.PageUp(size)) }

// SetAllocated notes what Allocate reserved.
func (s *stored) SetAllocated(size int64) { s.allocated = size }

// File is the file, to be synced with others. It is valid while the segment is held.
func (s *stored) File() disk.File { return s.file }

// Sync makes everything written durable.
func (s *stored) Sync() error { return s.file.Sync() }

// Times are when the file was made and when it was written to last, as the disk says (disk.Dated).
func (s *stored) Times() (created, modified time.Time, err error) { return disk.Times(s.file) }

// SetModified changes the second.
func (s *stored) SetModified(at time.Time) error { return disk.SetModified(s.file, at) }

// Descriptor is for sendfile; see disk.File.
func (s *stored) Descriptor() (uintptr, bool) { return s.file.Descriptor() }

// ReadAt reads readable bytes.
func (s *stored) ReadAt(p []byte, pos int64) error { return disk.ReadFull(s.file, p, pos) }

// readCached fills p if the page cache can.
func (s *stored) readCached(p []byte, pos int64) bool {
	n, err := disk.ReadCached(s.file, p, pos)
	return n == len(p) && err == nil
}

// lookup is a segment's index: on the heap while it is appended to, mapped when it is sealed.
type lookup struct {
	heap   index.Heap                  // empty when sealed; guarded by the log's lock
	mapped atomic.Pointer[index.Files] // nil until sealed, then never changes
	faults atomic.Int64                // lookups that the mapped index could not answer
}

// Sealed says that the segment will never change again and its index is mapped. Needs no lock.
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

// FloorTime is the position of an indexed batch at or before the first one that is as new as ms. It allocates nothing.
func (s *lookup) FloorTime(ms int64) int64 {
	if x := s.mapped.Load(); x != nil {
		return s.floor(x.FloorTime(ms))
	}
	return s.floor(s.heap.FloorTime(ms))
}

// floor handles an index that cannot answer: byte 0 is a floor of everything, only a far one, and the fault is counted for Faults.
func (s *lookup) floor(pos int64, err error) int64 {
	if err != nil {
		s.faults.Add(1)
		return 0
	}
	return pos
}

// Faults is how many lookups the mapped index could not answer (its disk failed, or somebody cut the file): they began at byte 0, which
// is right but slow. When it is not 0, open the segment anew by Scan and Seal it.
func (s *lookup) Faults() int64 { return s.faults.Load() }

func (s *lookup) mustBeActive(path, what string) {
	if s.Sealed() {
		panic(fmt.Sprintf("S4: %s sealed segment %s", what, path))
	}
}
