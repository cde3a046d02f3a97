//go:build !portable

package disk

import (
	"cmp"
	"io"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

type osFile struct {
	f       *os.File
	fd      int  // of f, which is never swapped; valid until Close
	symlink bool // f was opened through one

	cacheOnly atomic.Bool  // the file system cannot write uncached
	reserved  atomic.Int64 // the end of what Reserve has allocated since the last Truncate
}

// blockBytes returns the unit of a file system's block counts.
func blockBytes(st *unix.Statfs_t) int64 { return cmp.Or(st.Frsize, st.Bsize) }

// InMemory reports whether a file is known to be on a file system without a disk.
func InMemory(name string) bool {
	var st unix.Statfs_t
	return unix.Statfs(name, &st) == nil && (uint32(st.Type) == unix.TMPFS_MAGIC || uint32(st.Type) == unix.RAMFS_MAGIC)
}

// Written returns how many of a file's first size bytes precede its first hole or space that is only reserved; size if
// that is unknown. It evicts the file's clean pages, which would count as written.
func Written(f File, size int64) int64 {
	if fd, ok := f.Descriptor(); ok {
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED)
		if hole, err := unix.Seek(int(fd), 0, unix.SEEK_HOLE); err == nil {
			return min(hole, size)
		}
	}
	return size
}

// OpenDirect implements DirectOpener.
func (OS) OpenDirect(name string) (File, error) { return openOS(name, os.O_RDWR|unix.O_DIRECT) }

// StartWriteBack starts writeback of a range without waiting. The next sync reports any error.
func StartWriteBack(f File, off, n int64) {
	if fd, ok := f.Descriptor(); ok {
		_ = unix.SyncFileRange(int(fd), off, n, unix.SYNC_FILE_RANGE_WRITE)
	}
}

func adviseHugePages(b []byte) { _ = unix.Madvise(b, unix.MADV_HUGEPAGE) }

// populate faults in every page. MADV_POPULATE_READ (Linux 5.14) reports an unreadable page as an error instead of a
// fault, and blocks in a system call, which the scheduler can see. Older kernels use readahead and a touch under Guard.
func populate(b []byte) error {
	for {
		switch err := unix.Madvise(b, unix.MADV_POPULATE_READ); err {
		case unix.EINTR, unix.EAGAIN:
		case unix.EINVAL:
			return touch(b)
		case unix.EFAULT: // where a load would be a SIGBUS
			return unix.EIO
		default:
			return err
		}
	}
}

// ReadCached implements Cached.
func (o *osFile) ReadCached(p []byte, off int64) (n int, err error) {
	if off < 0 { // preadv2 would use the file position
		return o.f.ReadAt(p, off)
	}
	for n < len(p) {
		v := unix.Iovec{Base: &p[n]}
		v.SetLen(len(p) - n)
		got, _, errno := unix.Syscall6(unix.SYS_PREADV2, uintptr(o.fd), uintptr(unsafe.Pointer(&v)), 1,
			uintptr(off+int64(n)), 0, unix.RWF_NOWAIT)
		switch {
		case errno == unix.EINTR:
		case errno == unix.EAGAIN || errno == unix.EOPNOTSUPP:
			return n, ErrCold
		case errno != 0:
			return n, &fs.PathError{Op: "preadv2", Path: o.f.Name(), Err: errno}
		case got == 0:
			return n, o.nothingAt(off + int64(n))
		default:
			n += int(got)
		}
	}
	return n, nil
}

// nothingAt explains why preadv2(RWF_NOWAIT) read no bytes: io.EOF, or ErrCold, because Linux 5.9 and 5.10 may return 0
// before the end of the file (readv(2), BUGS).
func (o *osFile) nothingAt(off int64) error {
	size, err := o.Size()
	switch {
	case err != nil:
		return err
	case off < size:
		return ErrCold
	}
	return io.EOF
}

// noCachestat is set if the kernel lacks cachestat(2), added in Linux 6.5, or a seccomp filter forbids it.
var noCachestat atomic.Bool

// InCache implements Cached with cachestat(2). The alternatives are worse: mincore(2) needs a mapping, and
// preadv2(RWF_NOWAIT) costs as much as reading.
func (o *osFile) InCache(off, n int64) bool {
	if off < 0 || n <= 0 || noCachestat.Load() {
		return false
	}
	r, stat := unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, unix.Cachestat_t{}
	switch err := unix.Cachestat(uint(o.fd), &r, &stat, 0); err {
	case nil:
		return int64(stat.Cache) == (off+n-1)/osPage-off/osPage+1
	case unix.ENOSYS, unix.EPERM:
		noCachestat.Store(true)
	}
	return false
}

// CacheIsOpaque reports whether InCache has found that the kernel cannot tell what it has cached of f.
func CacheIsOpaque(f File) bool {
	_, ok := f.Descriptor()
	return ok && noCachestat.Load()
}

// osPage is the unit in which cachestat counts.
var osPage = int64(os.Getpagesize())

// rwfDontCache is RWF_DONTCACHE, since Linux 6.14.
const rwfDontCache = 0x80

// WriteVecUncached implements Uncached.
func (o *osFile) WriteVecUncached(bufs [][]byte, off int64) error {
	if o.cacheOnly.Load() {
		return o.WriteVec(bufs, off)
	}
	err := writeVec(o.fd, bufs, off, rwfDontCache)
	switch err {
	case nil:
		return nil
	case unix.EOPNOTSUPP, unix.EINVAL, unix.ENOSYS: // refused before a byte was written
		o.cacheOnly.Store(true)
		return o.WriteVec(bufs, off)
	}
	return &fs.PathError{Op: "pwritev2", Path: o.f.Name(), Err: err}
}

// ReadUncached is ReadFull, but the pages that it loads are evicted afterwards, so that they displace no others. Cached
// pages stay. Without kernel support it is ReadFull.
func ReadUncached(f File, p []byte, off int64) error {
	if fd, ok := f.Descriptor(); ok && off >= 0 {
		if n, err := unix.Preadv2(int(fd), [][]byte{p}, off, rwfDontCache); err == nil {
			p, off = p[n:], off+int64(n)
		}
	}
	if len(p) == 0 {
		return nil
	}
	return ReadFull(f, p, off) // which also reports any error
}

// WriteBack implements WriteBacker.
func (o *osFile) WriteBack(off, n int64) error {
	for {
		err := unix.SyncFileRange(o.fd, off, n, unix.SYNC_FILE_RANGE_WRITE|unix.SYNC_FILE_RANGE_WAIT_AFTER)
		switch err {
		case nil, unix.ENOSYS, unix.EOPNOTSUPP, unix.ESPIPE:
			return nil
		case unix.EINTR:
		default:
			return &fs.PathError{Op: "sync_file_range", Path: o.f.Name(), Err: err}
		}
	}
}

func (o *osFile) WriteVec(bufs [][]byte, off int64) error {
	if err := writeVec(o.fd, bufs, off, 0); err != nil {
		return &fs.PathError{Op: "pwritev", Path: o.f.Name(), Err: err}
	}
	return nil
}

func (o *osFile) Sync() error {
	for {
		err := unix.Fdatasync(o.fd)
		if err == nil {
			return nil
		}
		if err != unix.EINTR {
			return &fs.PathError{Op: "fdatasync", Path: o.f.Name(), Err: err}
		}
	}
}

// Truncate implements File. It frees preallocated space too.
func (o *osFile) Truncate(size int64) error {
	defer o.reserved.Store(0)
	return o.f.Truncate(size)
}

// Reserve implements Reserver. It asks only for what the file lacks, because XFS demands free space for the whole
// range, even for the part that is allocated.
func (o *osFile) Reserve(size int64) (reserved bool, err error) {
	from := o.reserved.Load()
	if from == 0 {
		if from, err = o.Size(); err != nil {
			return false, err
		}
	}
	from = max(min(from, size-1), 0) // an empty range is an error, and would not tell whether the call is supported
	for {
		err := unix.Fallocate(o.fd, unix.FALLOC_FL_KEEP_SIZE, from, size-from)
		switch err {
		case nil:
			o.reserved.Store(max(o.reserved.Load(), size))
			return true, nil
		case unix.EOPNOTSUPP, unix.ENOSYS:
			return false, nil
		case unix.EINTR:
		default:
			return false, &fs.PathError{Op: "fallocate", Path: o.f.Name(), Err: err}
		}
	}
}

// Links returns the number of a file's hard links. known is false for a file without a descriptor.
func Links(f File) (n int, known bool) {
	fd, ok := f.Descriptor()
	if !ok {
		return 0, false
	}
	// Avoid fstat: querying a file's times makes the kernel record a finer one on the next write. Avoid unix.Statx,
	// which allocates the empty path. With AT_STATX_DONT_SYNC there is no I/O, so the call can bypass the scheduler.
	var x unix.Statx_t
	var path byte
	_, _, errno := unix.RawSyscall6(unix.SYS_STATX, fd, uintptr(unsafe.Pointer(&path)),
		unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_NLINK, uintptr(unsafe.Pointer(&x)), 0)
	if errno != 0 || x.Mask&unix.STATX_NLINK == 0 {
		return 0, false
	}
	return int(x.Nlink), true
}

// Times implements Dated.
func (o *osFile) Times() (created, modified time.Time, err error) {
	var x unix.Statx_t
	if unix.Statx(o.fd, "", unix.AT_EMPTY_PATH, unix.STATX_BTIME|unix.STATX_MTIME, &x) == nil && x.Mask&unix.STATX_BTIME != 0 {
		return time.Unix(x.Btime.Sec, int64(x.Btime.Nsec)), time.Unix(x.Mtime.Sec, int64(x.Mtime.Nsec)), nil
	}
	st, err := o.f.Stat()
	if err != nil {
		return created, modified, err
	}
	return st.ModTime(), st.ModTime(), nil
}

// SetModified implements Dated.
func (o *osFile) SetModified(at time.Time) error {
	times := [2]unix.Timespec{{Nsec: unix.UTIME_OMIT}, unix.NsecToTimespec(at.UnixNano())}
	// With a nil path the call applies to the descriptor; x/sys has no wrapper for that.
	_, _, errno := unix.Syscall6(unix.SYS_UTIMENSAT, uintptr(o.fd), 0, uintptr(unsafe.Pointer(&times)), 0, 0, 0)
	if errno != 0 {
		return &fs.PathError{Op: "utimensat", Path: o.f.Name(), Err: errno}
	}
	return nil
}

// maxVec is the kernel's limit of buffers in one pwritev (IOV_MAX).
const maxVec = 1024

var vecs = sync.Pool{New: func() any { v := make([]unix.Iovec, 0, maxVec); return &v }}

// writeVec calls pwritev until everything is written. It splits at maxVec, continues after short writes, and does not
// allocate.
func writeVec(fd int, bufs [][]byte, off int64, flags uintptr) error {
	if off < 0 { // pwritev2 would use the file position
		return unix.EINVAL
	}
	call := uintptr(unix.SYS_PWRITEV)
	// Use pwritev2 only when flags need it, because qemu's user mode and some seccomp filters lack it.
	if flags != 0 {
		call = unix.SYS_PWRITEV2
	}

	pool := vecs.Get().(*[]unix.Iovec)
	defer vecs.Put(pool)
	skip := 0 // bytes of bufs[0] already written
	for {
		vec := (*pool)[:0]
		for i, b := range bufs {
			if i == 0 {
				b = b[skip:]
			}
			if len(b) == 0 {
				continue
			}
			if len(vec) == maxVec {
				break
			}
			v := unix.Iovec{Base: &b[0]}
			v.SetLen(len(b))
			vec = append(vec, v)
		}
		if len(vec) == 0 {
			return nil
		}

		n, _, errno := unix.Syscall6(call, uintptr(fd), uintptr(unsafe.Pointer(&vec[0])), uintptr(len(vec)), uintptr(off), 0, flags)
		clear(vec)
		if errno == unix.EINTR {
			continue
		}
		if errno != 0 {
			return errno
		}
		if n == 0 {
			return io.ErrShortWrite
		}
		off += int64(n)
		bufs, skip = advance(bufs, skip, int(n))
	}
}

// advance drops n written bytes from the front of bufs, whose first skip bytes were already written.
func advance(bufs [][]byte, skip, n int) ([][]byte, int) {
	for len(bufs) > 0 {
		left := len(bufs[0]) - skip
		if n < left {
			return bufs, skip + n
		}
		n -= left
		bufs, skip = bufs[1:], 0
	}
	return nil, 0
}
