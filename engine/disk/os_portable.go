//go:build !linux || portable

package disk

import (
	"errors"
	"io/fs"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// osFile uses only system calls that macOS has too. The build tag portable selects it on Linux, for tests. It has no
// direct I/O, preallocation or control of the page cache.
type osFile struct {
	f       *os.File
	fd      int  // of f, which is never swapped; valid until Close
	symlink bool // f was opened through one
}

// blockBytes returns the unit of a file system's block counts.
func blockBytes(st *unix.Statfs_t) int64 { return int64(st.Bsize) }

// InMemory cannot tell whether a file system has a disk.
func InMemory(string) bool { return false }

// CacheIsOpaque reports whether f is a file of the kernel, which cannot tell what it has cached.
func CacheIsOpaque(f File) bool {
	_, ok := f.Descriptor()
	return ok
}

// StartWriteBack does nothing: the next sync writes the range.
func StartWriteBack(File, int64, int64) {}

// ReadUncached is ReadFull.
func ReadUncached(f File, p []byte, off int64) error { return ReadFull(f, p, off) }

// takeFence takes none: without io_uring, no write outlives its process.
func takeFence(string) (*os.File, error) { return nil, errors.ErrUnsupported }

func releaseFence(d *os.File) error { return d.Close() }

// evictPages does nothing.
func evictPages(FS, string, int, int64, int64) (lost bool, err error) { return false, nil }

func adviseHugePages([]byte) {}

func populate(b []byte) error { return touch(b) }

var gatherBuffers = sync.Pool{New: func() any { return new([256 << 10]byte) }}

// WriteVec gathers the buffers, so that small ones share a system call.
func (o *osFile) WriteVec(bufs [][]byte, off int64) error {
	gathered := gatherBuffers.Get().(*[256 << 10]byte)
	defer gatherBuffers.Put(gathered)
	n := 0
	for _, b := range bufs {
		for len(b) > 0 {
			copied := copy(gathered[n:], b)
			b = b[copied:]
			n += copied
			if n < len(gathered) {
				continue
			}
			if _, err := o.f.WriteAt(gathered[:], off); err != nil {
				return err
			}
			off, n = off+int64(n), 0
		}
	}
	_, err := o.f.WriteAt(gathered[:n], off)
	return err
}

func (o *osFile) Truncate(size int64) error { return o.f.Truncate(size) }

// Sync flushes the drive's cache too: on macOS, where fsync does not, os.File.Sync uses F_FULLFSYNC.
func (o *osFile) Sync() error { return o.f.Sync() }

// Reserve implements Reserver. It never reserves, so callers write zeros where they need a guarantee.
func (o *osFile) Reserve(int64) (reserved bool, err error) { return false, nil }

// Written returns size, because no space is only reserved.
func Written(_ File, size int64) int64 { return size }

// Links returns the number of a file's hard links. known is false for a file without a descriptor.
func Links(f File) (n int, known bool) {
	var st unix.Stat_t
	if fd, ok := f.Descriptor(); !ok || unix.Fstat(int(fd), &st) != nil {
		return 0, false
	}
	return int(st.Nlink), true
}

// Times implements Dated. Both are the modification time.
func (o *osFile) Times() (created, modified time.Time, err error) {
	st, err := o.f.Stat()
	if err != nil {
		return created, modified, err
	}
	return st.ModTime(), st.ModTime(), nil
}

// SetModified implements Dated, to the microsecond.
func (o *osFile) SetModified(at time.Time) error {
	t := unix.NsecToTimeval(at.UnixNano())
	if err := unix.Futimes(o.fd, []unix.Timeval{t, t}); err != nil {
		return &fs.PathError{Op: "futimes", Path: o.f.Name(), Err: err}
	}
	return nil
}
