package disk

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"sync/atomic"
)

// Mapper is an FS that can map a whole file read-only.
//
// The type system does not enforce these rules:
//
//	M1  Only sealed files are mapped: written, synced, renamed into place, and never written or truncated again.
//	    Replacing one by rename, or unlinking it, leaves the mapping intact.
//	M2  Nothing is written through a mapping. It has no write permission, so a store faults.
//	M3  A load from a truncated file or a failed disk raises SIGBUS, which kills the process. Every load must run
//	    inside Guard on the same goroutine. After a fault, nothing read under that Guard may be used.
//	M4  Bytes must not be used after Close. The owner counts references.
//	M5  A cold page blocks a whole scheduler thread, not just a goroutine, so Map populates the mapping. Pages can
//	    still be evicted under memory pressure, so map small, hot files (indexes), not logs.
//	M6  The kernel limits a process's mappings (vm.max_map_count). Beyond MapBudget, Map fails with ENOMEM, and
//	    the caller falls back to reading.
//
// Passing mapped bytes to a system call is safe: it returns EFAULT where a load would fault.
type Mapper interface {
	// Map maps and populates a whole existing file. An empty file gives an empty Mapping. Errors: fs.ErrNotExist,
	// ErrTooLarge, ENOMEM (M6), and I/O errors while populating, each with operation and path.
	Map(name string) (*Mapping, error)
}

// MaxMapBytes is the largest file that Map accepts.
const MaxMapBytes = 1 << 30

// ErrTooLarge means that a file exceeds MaxMapBytes.
var ErrTooLarge = errors.New("file is too large to map")

// Map calls Mapper.Map if d supports it. Otherwise it returns errors.ErrUnsupported, and the caller should read the
// file.
func Map(d FS, name string) (*Mapping, error) {
	if m, ok := d.(Mapper); ok {
		return m.Map(name)
	}
	return nil, pathError("mmap", name, errors.ErrUnsupported)
}

// Mapping is a memory-mapped file. It is safe for concurrent use until Close.
type Mapping struct {
	b      []byte
	unmap  func() error
	closed atomic.Bool
}

var mappings, arenas atomic.Int64

// Held returns the number of open Mappings and Arenas in the process, for leak tests.
func Held() (maps, arenaCount int64) { return mappings.Load(), arenas.Load() }

func newMapping(b []byte, unmap func() error) *Mapping {
	mappings.Add(1)
	if b == nil {
		b = []byte{} // nil means closed
	}
	return &Mapping{b: b, unmap: unmap}
}

// Bytes is the file's content, valid until Close; nil after it. Read it inside Guard only (M3) and never write to it
// (M2).
func (m *Mapping) Bytes() []byte { return m.b }

// Close unmaps. Closing twice is a bug in the reference counting and panics.
func (m *Mapping) Close() error {
	if m.closed.Swap(true) {
		panic(fmt.Sprintf("mapping of %d bytes closed twice", len(m.b)))
	}
	m.b = nil
	mappings.Add(-1)
	return m.unmap()
}

// ErrFault means that mapped memory could not be read: its file was truncated, or its disk failed.
var ErrFault = errors.New("fault while reading a mapped file")

// Guard calls f and turns a memory fault into ErrFault; the results of f must then be discarded. It protects only the
// calling goroutine. Other panics pass through. It does not allocate, even for a closure that captures local variables.
//
// It cannot distinguish a mapping's fault from any other bad address (M4), so f should only read the mapping.
func Guard(f func()) (err error) {
	before := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(before)
		if p := recover(); p != nil {
			err = faultOf(p)
		}
	}()
	f()
	return nil
}

// faultOf converts a memory fault's panic value to an error, and re-panics with any other value, including a nil
// dereference, which has no Addr.
func faultOf(p any) error {
	fault, ok := p.(interface {
		runtime.Error
		Addr() uintptr
	})
	if !ok {
		panic(p)
	}
	return fmt.Errorf("%w: address %#x", ErrFault, fault.Addr())
}

// Map implements Mapper if the wrapped FS does. The rule sees it as "map".
func (i injected) Map(name string) (*Mapping, error) {
	if err := i.rule("map", name); err != nil {
		return nil, pathError("mmap", name, err)
	}
	return Map(i.FS, name)
}
