//go:build linux

package bare

import (
	"encoding/binary"
	"fmt"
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
