package victim

import (
	"io"
	"strings"
	"sync"

	"github.com/streambus/streambus/engine/disk"
)

// Call describes one disk operation to the function given to Around.
type Call struct {
	Op   disk.Op
	Name string // the current path, which follows renames of an open file
	To   string // rename: the new path

	File   disk.File // file operations: the wrapped file
	Direct bool      // the file was opened for direct I/O
	Bufs   [][]byte  // write: the caller's buffers, not copies
	P      []byte    // read: the destination
	N      int       // read: the byte count to return to the caller
	Off    int64     // read, write: the position; truncate, allocate: the size
}

// Around wraps a disk so that every operation calls around, which may observe, perform, repeat, skip or fail it. The
// operations are those of disk.Inject plus "close". around is called concurrently.
func Around(inner disk.FS, around func(c *Call, do func() error) error) disk.FS {
	return &aroundFS{inner: inner, around: around, names: map[*nameCell]bool{}}
}

type aroundFS struct {
	inner  disk.FS
	around func(*Call, func() error) error

	mu    sync.Mutex
	names map[*nameCell]bool // of the open files
}

// nameCell is the path of an open file; guarded by aroundFS.mu.
type nameCell struct{ path string }

func (a *aroundFS) file(op disk.Op, name string, open func(string) (disk.File, error)) (disk.File, error) {
	var f disk.File
	err := a.around(&Call{Op: op, Name: name}, func() (err error) { f, err = open(name); return err })
	if err != nil {
		if f != nil {
			_ = f.Close() // around failed the call after the file was opened
		}
		return nil, err
	}
	cell := &nameCell{name}
	a.mu.Lock()
	a.names[cell] = true
	a.mu.Unlock()
	return &aroundFile{File: f, fs: a, cell: cell}, nil
}

func (a *aroundFS) Create(name string) (disk.File, error) {
	return a.file("create", name, a.inner.Create)
}
func (a *aroundFS) Open(name string) (disk.File, error) { return a.file("open", name, a.inner.Open) }

// OpenDirect implements disk.DirectOpener if the wrapped disk does.
func (a *aroundFS) OpenDirect(name string) (disk.File, error) {
	f, err := a.file("open", name, func(name string) (disk.File, error) { return disk.OpenDirect(a.inner, name) })
	if err == nil {
		f.(*aroundFile).direct = true
	}
	return f, err
}

func (a *aroundFS) Rename(oldName, newName string) error {
	return a.around(&Call{Op: "rename", Name: oldName, To: newName}, func() error {
		if err := a.inner.Rename(oldName, newName); err != nil {
			return err
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		for cell := range a.names {
			if cell.path == oldName || strings.HasPrefix(cell.path, oldName+"/") {
				cell.path = newName + cell.path[len(oldName):]
			}
		}
		return nil
	})
}

func (a *aroundFS) Remove(name string) error {
	return a.around(&Call{Op: "remove", Name: name}, func() error { return a.inner.Remove(name) })
}

func (a *aroundFS) MkdirAll(name string) error {
	return a.around(&Call{Op: "mkdir", Name: name}, func() error { return a.inner.MkdirAll(name) })
}

func (a *aroundFS) SyncDir(name string) error {
	return a.around(&Call{Op: "syncdir", Name: name}, func() error { return a.inner.SyncDir(name) })
}

func (a *aroundFS) ReadDir(name string) (out []disk.Entry, err error) {
	err = a.around(&Call{Op: "readdir", Name: name}, func() (err error) { out, err = a.inner.ReadDir(name); return err })
	return out, err
}

func (a *aroundFS) Free(name string) (n int64, err error) {
	err = a.around(&Call{Op: "free", Name: name}, func() (err error) { n, err = a.inner.Free(name); return err })
	return n, err
}

func (a *aroundFS) Lock(name string) (c io.Closer, err error) {
	err = a.around(&Call{Op: "lock", Name: name}, func() (err error) { c, err = a.inner.Lock(name); return err })
	if err != nil && c != nil {
		_ = c.Close() // around failed the call after the lock was taken
		c = nil
	}
	return c, err
}

type aroundFile struct {
	disk.File
	fs     *aroundFS
	cell   *nameCell
	direct bool
}

func (f *aroundFile) call(c *Call, do func() error) error {
	f.fs.mu.Lock()
	c.Name, c.File, c.Direct = f.cell.path, f.File, f.direct
	f.fs.mu.Unlock()
	return f.fs.around(c, do)
}

func (f *aroundFile) ReadAt(p []byte, off int64) (int, error) {
	c := &Call{Op: "read", P: p, Off: off}
	err := f.call(c, func() (err error) { c.N, err = f.File.ReadAt(p, off); return err })
	return c.N, err
}

func (f *aroundFile) WriteVec(bufs [][]byte, off int64) error {
	return f.call(&Call{Op: "write", Bufs: bufs, Off: off}, func() error { return f.File.WriteVec(bufs, off) })
}

func (f *aroundFile) Sync() error { return f.call(&Call{Op: "sync"}, f.File.Sync) }

func (f *aroundFile) Allocate(size int64) error {
	return f.call(&Call{Op: "allocate", Off: size}, func() error { return f.File.Allocate(size) })
}

// Reserve implements disk.Reserver if the wrapped file does. The hook sees it as "allocate".
func (f *aroundFile) Reserve(size int64) (reserved bool, err error) {
	err = f.call(&Call{Op: "allocate", Off: size}, func() (err error) { reserved, err = disk.Reserve(f.File, size); return err })
	return reserved, err
}

// Evict implements disk.Evicter if the wrapped file does. The hook does not see it.
func (f *aroundFile) Evict(from int64) {
	if e, ok := f.File.(disk.Evicter); ok {
		e.Evict(from)
	}
}

func (f *aroundFile) Truncate(size int64) error {
	return f.call(&Call{Op: "truncate", Off: size}, func() error { return f.File.Truncate(size) })
}

func (f *aroundFile) Size() (n int64, err error) {
	err = f.call(&Call{Op: "size"}, func() (err error) { n, err = f.File.Size(); return err })
	return n, err
}

func (f *aroundFile) Close() error {
	err := f.call(&Call{Op: "close"}, f.File.Close)
	f.fs.mu.Lock()
	delete(f.fs.names, f.cell)
	f.fs.mu.Unlock()
	return err
}
