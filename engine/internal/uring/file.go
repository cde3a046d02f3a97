package uring

import (
	"fmt"
	"io/fs"
	"sync"
	"syscall"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/lock"
)

// wrap wraps a file for use by the ring, if it has a descriptor.
func (s *FS) wrap(name string) func(disk.File, error) (disk.File, error) {
	return func(inner disk.File, err error) (disk.File, error) {
		if err != nil {
			return nil, err
		}
		fd, ok := inner.Descriptor()
		if !ok {
			return inner, nil
		}
		f := &file{File: inner, fs: s, name: name, fd: int(fd)}
		f.idle.L = &f.mu
		return f, nil
	}
}

// file is a disk.File whose descriptor stays valid while the ring uses it (U8). Otherwise its number could be reused
// for another file.
type file struct {
	disk.File
	fs   *FS
	name string
	fd   int

	mu     lock.Mutex
	idle   sync.Cond // signaled when holds drops to 0
	holds  int
	closed bool
}

// plain returns the wrapped file, whose calls bypass the ring.
func plain(f disk.File) disk.File {
	if w, ok := f.(*file); ok {
		return w.File
	}
	return f
}

// WriteBack implements disk.WriteBacker if the wrapped file does.
func (f *file) WriteBack(off, n int64) error { return disk.WriteBack(f.File, off, n) }

// Reserve implements disk.Reserver if the wrapped file does.
func (f *file) Reserve(size int64) (reserved bool, err error) { return disk.Reserve(f.File, size) }

// ReadCached implements disk.Cached if the wrapped file does.
func (f *file) ReadCached(p []byte, off int64) (int, error) {
	if !f.hold() {
		return f.File.ReadAt(p, off) // reports that the file is closed
	}
	defer f.release()
	return disk.ReadCached(f.File, p, off)
}

// InCache implements disk.Cached if the wrapped file does.
func (f *file) InCache(off, n int64) bool {
	if !f.hold() {
		return false
	}
	defer f.release()
	return disk.InCache(f.File, off, n)
}

// WriteVecUncached implements disk.Uncached if the wrapped file does.
func (f *file) WriteVecUncached(bufs [][]byte, off int64) error {
	return disk.WriteVecUncached(f.File, bufs, off)
}

// Times implements disk.Dated if the wrapped file does.
func (f *file) Times() (created, modified time.Time, err error) { return disk.Times(f.File) }

// SetModified implements disk.Dated if the wrapped file does.
func (f *file) SetModified(at time.Time) error { return disk.SetModified(f.File, at) }

// Shared implements disk.Sharer if the wrapped file does.
func (f *file) Shared() bool { return disk.Shared(f.File) }

// hold keeps the descriptor valid until release. It returns false if the file is closed.
func (f *file) hold() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return false
	}
	f.holds++
	return true
}

func (f *file) release() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.holds--
	if f.holds == 0 {
		f.idle.Broadcast()
	} else if f.holds < 0 {
		panic(fmt.Sprintf("uring: %s released %d times too often", f.name, -f.holds))
	}
}

// Close waits for the batches that use the file.
func (f *file) Close() error {
	f.mu.Lock()
	f.closed = true
	for f.holds > 0 {
		f.idle.Wait()
	}
	f.mu.Unlock()
	return f.File.Close()
}

func (f *file) syncError(errno syscall.Errno) error {
	return &fs.PathError{Op: "fdatasync", Path: f.name, Err: errno}
}
