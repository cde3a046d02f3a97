package bare

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

const pageSize = 4096

// File is a durable, zero-filled file to overwrite (R2).
type File struct {
	f    *os.File
	fd   int
	size int64
}

// NewFile creates a file of size zero bytes and syncs it. The caller must Close it, which does not remove it.
func NewFile(name string, size int64) (*File, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	zeros := make([]byte, 1<<20)
	for off := int64(0); off < size && err == nil; off += int64(len(zeros)) {
		_, err = f.WriteAt(zeros[:min(int64(len(zeros)), size-off)], off)
	}
	if err == nil {
		err = f.Sync()
	}
	if err != nil {
		_ = f.Close() // report the first error
		return nil, fmt.Errorf("zero-fill file: %w", err)
	}
	return &File{f: f, fd: int(f.Fd()), size: size}, nil
}

// Close closes the file.
func (f *File) Close() error { return f.f.Close() }

func (f *File) sync() error {
	for {
		if err := unix.Fdatasync(f.fd); err != unix.EINTR {
			return err
		}
	}
}

func (f *File) write(p []byte, off int64) error {
	_, err := f.f.WriteAt(p, off)
	return err
}

var stamps atomic.Uint64

// Unique returns a number that is unique in this process, for callers that stamp their own records (R1).
func Unique() uint64 { return stamps.Add(1) }

// Stamp writes a unique number into every 512 bytes of p, starting at from (R1).
func Stamp(p []byte, from int) {
	n := Unique()
	for at := from; at+8 <= len(p); at += 512 {
		binary.LittleEndian.PutUint64(p[at:], n)
	}
}

// Payload returns n random bytes, which no lower layer can compress.
func Payload(n int) []byte {
	p := make([]byte, n+8)
	r := rand.NewPCG(Unique(), uint64(n))
	for at := 0; at < n; at += 8 {
		binary.LittleEndian.PutUint64(p[at:], r.Uint64())
	}
	return p[:n:n]
}

// Flush syncs the whole file system that holds dir.
func Flush(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read-only
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("syncfs %s: %w", dir, err)
	}
	return nil
}

// Drop syncs the named file, evicts it from the page cache and returns the number of its pages still cached.
func Drop(name string) (cached int64, err error) {
	f, err := os.Open(name)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // read-only
	fd := int(f.Fd())
	if err := unix.Fdatasync(fd); err != nil {
		return 0, fmt.Errorf("fdatasync %s: %w", name, err)
	}
	if err := unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED); err != nil {
		return 0, fmt.Errorf("fadvise %s: %w", name, err)
	}
	var st unix.Cachestat_t
	if err := unix.Cachestat(uint(fd), &unix.CachestatRange{}, &st, 0); err != nil {
		return 0, nil // cachestat needs Linux 6.5; assume that the advice worked
	}
	return int64(st.Cache), nil
}

// holes holds the files of FillCache. Closing one frees its cached pages.
var holes []*os.File

// EmptyCache undoes FillCache, for benchmarks that write little. Writers then avoid the CPU and latency cost of page
// reclaim, but get untouched memory.
func EmptyCache() {
	for _, f := range holes {
		_ = f.Close() // read-only
	}
	holes = nil
}

// LeaveFree is the number of bytes that FillCache should leave free for a benchmark that writes new files.
const LeaveFree = 512 << 20

// FillCache turns all free memory except leave bytes into page cache, as on a long-running machine, by reading a sparse
// file in dir. It returns the number of bytes filled, which remain reclaimable.
//
// A virtual machine's host often backs free memory only on first touch. Writing new files would then measure the host's
// page faults: 0.4 GB/s where the engine writes 1 GB/s to backed memory.
//
// The file is unlinked, occupies no blocks, and disappears at EmptyCache or process exit. FillCache is not safe for
// concurrent use.
func FillCache(dir string, leave int64) (filled int64, err error) {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return 0, fmt.Errorf("sysinfo: %w", err)
	}
	size := int64(info.Freeram)*int64(info.Unit) - leave
	if size <= 0 {
		return 0, nil
	}
	f, err := os.CreateTemp(dir, "hole")
	if err != nil {
		return 0, err
	}
	holes = append(holes, f)
	if err = os.Remove(f.Name()); err == nil {
		err = f.Truncate(size)
	}
	for p, off := make([]byte, 1<<20), int64(0); off < size && err == nil; off += int64(len(p)) {
		if _, err = f.ReadAt(p, off); err == io.EOF {
			err = nil
		}
	}
	if err != nil {
		return 0, fmt.Errorf("fill the page cache: %w", err)
	}
	return size, nil
}
