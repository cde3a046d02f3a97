// Package disk is the storage engine's file system interface, with these backends:
//
//	OS          system calls on a real file system (os.go)
//	Mem         an in-memory file system that loses unsynced sectors, in any order, at a Crash (mem.go)
//	Inject      a wrapper that fails chosen operations of another FS (inject.go)
//	Failpoints  a wrapper that makes another FS temporarily slow or full (failpoints.go)
//
// It also provides memory outside the Go heap: a Mapping of a sealed file (map.go), and an aligned Arena (arena.go).
//
// The package knows nothing of logs, buffers nothing, and retries only interrupted calls. Its guarantees are those of
// POSIX: written bytes are durable after File.Sync, and directory entries after FS.SyncDir.
//
// The interfaces expose no rings or iovecs, so an asynchronous backend (io_uring) can implement FS, File,
// ReadStarter and Queuer. Buffers belong to the caller. They may be reused when the call returns, or for those last
// two, when the operation has completed.
//
// # Assumptions about the disk
//
//	D1  A synced byte is durable, and a later write to another 4 KiB page does not affect it.
//	D2  Any subset of unsynced 512-byte sectors may survive a power cut. Each is old or new, never mixed.
//	D3  After a failed sync no later result can be trusted (fsync reports an error once), so the caller must stop.
//	D4  After a failed write-back the page cache may hold bytes that the disk lacks, and may lose later writes to those
//	    pages although their sync succeeds. The next process must Evict them first.
//	D5  An asynchronous write may complete after its process has ended. FS.Lock waits for it (Fenced).
package disk

import (
	"errors"
	"fmt"
	"io"
	"time"
)

// PageSize is the alignment, in bytes, of writes that must not share a page with durable data (D1).
const PageSize = 4096

// SectorSize is the unit of atomic disk writes (D2), in bytes.
const SectorSize = 512

// ErrLocked means that another process, or another caller in this one, holds a lock.
var ErrLocked = errors.New("locked")

// FS is a file system. Names are slash-separated paths. Implementations are safe for concurrent use. A missing file is
// fs.ErrNotExist, an existing one fs.ErrExist, a full disk syscall.ENOSPC, all wrapped with operation and path.
type FS interface {
	// Create creates a file for reading and writing; it must not exist. The name is durable after SyncDir.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)
	// Rename replaces newName if it is a file, and returns fs.ErrExist if it is a directory. The change is durable after
	// SyncDir of both parents. overlayfs answers syscall.EXDEV for a directory that a lower layer has.
	Rename(oldName, newName string) error
	// Remove deletes a file or an empty directory.
	Remove(name string) error
	// MkdirAll creates a directory and its missing parents.
	MkdirAll(name string) error
	// ReadDir lists a directory, sorted by name.
	ReadDir(name string) ([]Entry, error)
	// SyncDir makes the creations, renames and removals in a directory durable.
	SyncDir(name string) error
	// Free returns the available bytes on the file system that holds name.
	Free(name string) (int64, error)
	// Lock creates and locks the named file, until the result is closed, or the process has exited and its writes have
	// completed. Errors: ErrLocked, which may be ErrWritesInFlight.
	Lock(name string) (io.Closer, error)
}

// IsMountPoint calls OS.IsMountPoint if d has that method, and returns false otherwise.
func IsMountPoint(d FS, dir string) bool {
	m, ok := d.(interface{ IsMountPoint(dir string) bool })
	return ok && m.IsMountPoint(dir)
}

// Entry is a directory entry.
type Entry struct {
	Name string
	Dir  bool
}

// File is an open file. Reads and writes of different ranges may run concurrently.
type File interface {
	io.ReaderAt
	// WriteVec writes all buffers consecutively at off, or returns an error.
	WriteVec(bufs [][]byte, off int64) error
	// Sync makes the data written so far durable, and the size (fdatasync).
	Sync() error
	// Allocate preallocates size bytes without changing the file's length, so that later writes below size cannot hit a
	// full disk. It does not fill holes below the length. It does nothing if the file system lacks support; a Reserver
	// reports that.
	Allocate(size int64) error
	// Truncate sets the length.
	Truncate(size int64) error
	// Size is the length in bytes.
	Size() (int64, error)
	// Descriptor is the file descriptor, for sendfile; ok is false when there is none.
	Descriptor() (fd uintptr, ok bool)
	// Close closes the file without syncing it.
	Close() error
}

// ReadOp is one read of a batch: len(P) bytes of File at Off. Err is set when the batch returns.
type ReadOp struct {
	File File
	Off  int64
	P    []byte
	N    int
	Err  error
}

// BatchReader is an FS that does many reads faster together than one by one. The engine uses ReadStarter instead.
type BatchReader interface {
	// ReadBatch performs all ops and sets their N and Err.
	ReadBatch(ops []ReadOp)
}

// ReadStarter is an FS that can have many reads in flight without a thread for each.
type ReadStarter interface {
	// StartRead starts a read, and calls done from another goroutine when it has set N and Err. done may start reads. It
	// delays the other completions while it runs.
	StartRead(op *ReadOp, done func())
}

// StartRead calls ReadStarter.StartRead if fs supports it, and reads on a new goroutine otherwise.
func StartRead(fs FS, op *ReadOp, done func()) {
	if s, ok := fs.(ReadStarter); ok {
		s.StartRead(op, done)
		return
	}
	go func() {
		op.N, op.Err = op.File.ReadAt(op.P, op.Off)
		done()
	}()
}

// ReadFull fills p from off, or returns io.ErrUnexpectedEOF if the file ends first.
func ReadFull(f File, p []byte, off int64) error {
	n, err := f.ReadAt(p, off)
	if n == len(p) {
		return nil
	}
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// BatchSyncer is an FS that syncs many files faster together than one by one.
type BatchSyncer interface {
	// SyncBatch syncs every file. After an error the state of all of them is unknown (D3).
	SyncBatch(files []File) error
}

// SyncAll syncs every file, in a batch if fs supports it, and returns the first error.
func SyncAll(fs FS, files []File) error {
	if b, ok := fs.(BatchSyncer); ok && len(files) > 1 {
		return b.SyncBatch(files)
	}
	for _, f := range files {
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

// ErrCold means that the requested data is not in the page cache.
var ErrCold = errors.New("not in the page cache")

// Cached is a File that is backed by a page cache.
type Cached interface {
	// ReadCached is like ReadAt, but stops with ErrCold at the first byte that is not cached.
	ReadCached(p []byte, off int64) (int, error)
	// InCache reports whether all of [off, off+n) is in the page cache, however it got there; n must be positive. It
	// returns false if it cannot tell, and the result may be stale at once.
	InCache(off, n int64) bool
}

// ReadCached calls Cached.ReadCached if f supports it, and returns ErrCold otherwise.
func ReadCached(f File, p []byte, off int64) (int, error) {
	if c, ok := f.(Cached); ok {
		return c.ReadCached(p, off)
	}
	return 0, ErrCold
}

// InCache calls Cached.InCache if f supports it, and returns false otherwise.
func InCache(f File, off, n int64) bool {
	c, ok := f.(Cached)
	return ok && c.InCache(off, n)
}

// Uncached is a File that can write without keeping the pages in memory.
type Uncached interface {
	// WriteVecUncached is like WriteVec, but the pages are written back at once and then evicted, so that they neither
	// displace other pages nor pile up for the next sync. Without kernel support it is WriteVec.
	WriteVecUncached(bufs [][]byte, off int64) error
}

// WriteVecUncached calls Uncached.WriteVecUncached if f supports it, and WriteVec otherwise.
func WriteVecUncached(f File, bufs [][]byte, off int64) error {
	if u, ok := f.(Uncached); ok {
		return u.WriteVecUncached(bufs, off)
	}
	return f.WriteVec(bufs, off)
}

// Reserver is a File that reports whether preallocation took effect.
type Reserver interface {
	// Reserve is like Allocate, and returns false if the file system cannot preallocate.
	Reserve(size int64) (reserved bool, err error)
}

// Reserve calls Reserver.Reserve if f supports it. Otherwise it calls Allocate and returns false.
func Reserve(f File, size int64) (reserved bool, err error) {
	if r, ok := f.(Reserver); ok {
		return r.Reserve(size)
	}
	return false, f.Allocate(size)
}

// WriteBacker is a File that can write back a range of its dirty pages.
type WriteBacker interface {
	// WriteBack writes [off, off+n) to the disk and waits. It does not guarantee durability; it keeps a later large
	// sync from stalling other I/O. An error is a disk error, and final (D3).
	WriteBack(off, n int64) error
}

// WriteBack calls WriteBacker.WriteBack if f supports it, and does nothing otherwise.
func WriteBack(f File, off, n int64) error {
	if w, ok := f.(WriteBacker); ok {
		return w.WriteBack(off, n)
	}
	return nil
}

// Dated is a File that has timestamps.
type Dated interface {
	// Times returns the file's creation time and the time of its last write, truncation or preallocation. If the file
	// system records no creation time, both are the modification time.
	Times() (created, modified time.Time, err error)
	// SetModified sets the modification time, for a caller that rewrites a file without changing its meaning.
	SetModified(at time.Time) error
}

// Times calls Dated.Times if f supports it, and returns errors.ErrUnsupported otherwise.
func Times(f File) (created, modified time.Time, err error) {
	if d, ok := f.(Dated); ok {
		return d.Times()
	}
	return created, modified, errors.ErrUnsupported
}

// SetModified calls Dated.SetModified if f supports it, and returns errors.ErrUnsupported otherwise.
func SetModified(f File, at time.Time) error {
	if d, ok := f.(Dated); ok {
		return d.SetModified(at)
	}
	return errors.ErrUnsupported
}

// Named reports whether a file is still linked into a directory. A deleted file accepts writes and syncs until it is
// closed. known is false for a file without a descriptor. Some file systems report all files as unlinked.
func Named(f File) (named, known bool) {
	n, known := Links(f)
	return n > 0, known
}

// Sharer is a File that can have several names.
type Sharer interface {
	// Shared reports whether the file outlives the name under which it was opened: that name is a symbolic link, or the
	// file has a second hard link.
	Shared() bool
}

// Shared calls Sharer.Shared if f supports it, and returns false otherwise.
func Shared(f File) bool {
	s, ok := f.(Sharer)
	return ok && s.Shared()
}

// ErrOversized means that a file exceeds the limit passed to ReadFile.
var ErrOversized = errors.New("file is too large")

// ReadFile reads a whole file of at most limit bytes. Errors: fs.ErrNotExist, ErrOversized, io.ErrUnexpectedEOF if it
// shrinks meanwhile, I/O errors.
func ReadFile(d FS, name string, limit int64) ([]byte, error) {
	f, err := d.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read-only
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	if size > limit {
		return nil, fmt.Errorf("%w: %s has %d bytes, the limit is %d", ErrOversized, name, size, limit)
	}
	b := make([]byte, size)
	if err := ReadFull(f, b, 0); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return b, nil
}
