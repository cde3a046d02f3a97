package disk

import (
	"io"
	"time"
)

// Op names an operation for Inject: "create", "open", "rename", "remove", "mkdir", "readdir", "syncdir", "free", "lock",
// "read", "write", "sync", "allocate", "truncate", "size", "map".
type Op string

// Inject wraps an FS and calls rule before every operation, including reads. If rule returns an error, the operation is
// skipped and fails with it. rule is called concurrently.
func Inject(inner FS, rule func(op Op, name string) error) FS { return injected{inner, rule} }

type injected struct {
	FS
	rule func(Op, string) error
}

func (i injected) file(op Op, name string, open func(string) (File, error)) (File, error) {
	if err := i.rule(op, name); err != nil {
		return nil, pathError(string(op), name, err)
	}
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	return injectedFile{f, i.rule, name}, nil
}

func (i injected) guard(op Op, name string, do func() error) error {
	if err := i.rule(op, name); err != nil {
		return pathError(string(op), name, err)
	}
	return do()
}

func (i injected) Create(name string) (File, error) { return i.file("create", name, i.FS.Create) }
func (i injected) Open(name string) (File, error)   { return i.file("open", name, i.FS.Open) }

func (i injected) Rename(oldName, newName string) error {
	return i.guard("rename", oldName, func() error { return i.FS.Rename(oldName, newName) })
}

func (i injected) Remove(name string) error {
	return i.guard("remove", name, func() error { return i.FS.Remove(name) })
}

func (i injected) MkdirAll(name string) error {
	return i.guard("mkdir", name, func() error { return i.FS.MkdirAll(name) })
}

func (i injected) SyncDir(name string) error {
	return i.guard("syncdir", name, func() error { return i.FS.SyncDir(name) })
}

func (i injected) ReadDir(name string) (out []Entry, err error) {
	err = i.guard("readdir", name, func() error { out, err = i.FS.ReadDir(name); return err })
	return out, err
}

func (i injected) Free(name string) (n int64, err error) {
	err = i.guard("free", name, func() error { n, err = i.FS.Free(name); return err })
	return n, err
}

func (i injected) Lock(name string) (c io.Closer, err error) {
	err = i.guard("lock", name, func() error { c, err = i.FS.Lock(name); return err })
	return c, err
}

type injectedFile struct {
	File
	rule func(Op, string) error
	name string
}

func (f injectedFile) guard(op Op, do func() error) error {
	if err := f.rule(op, f.name); err != nil {
		return pathError(string(op), f.name, err)
	}
	return do()
}

func (f injectedFile) ReadAt(p []byte, off int64) (n int, err error) {
	err = f.guard("read", func() error { n, err = f.File.ReadAt(p, off); return err })
	return n, err
}

func (f injectedFile) WriteVec(bufs [][]byte, off int64) error {
	return f.guard("write", func() error { return f.File.WriteVec(bufs, off) })
}

// WriteVecUncached implements Uncached if the wrapped file does. The rule sees it as "write".
func (f injectedFile) WriteVecUncached(bufs [][]byte, off int64) error {
	return f.guard("write", func() error { return WriteVecUncached(f.File, bufs, off) })
}

// WriteBack implements WriteBacker if the wrapped file does.
func (f injectedFile) WriteBack(off, n int64) error {
	return f.guard("writeback", func() error { return WriteBack(f.File, off, n) })
}

func (f injectedFile) Sync() error { return f.guard("sync", f.File.Sync) }

func (f injectedFile) Allocate(size int64) error {
	return f.guard("allocate", func() error { return f.File.Allocate(size) })
}

// Reserve implements Reserver if the wrapped file does. The rule sees it as "allocate".
func (f injectedFile) Reserve(size int64) (reserved bool, err error) {
	err = f.guard("allocate", func() error { reserved, err = Reserve(f.File, size); return err })
	return reserved, err
}

func (f injectedFile) Truncate(size int64) error {
	return f.guard("truncate", func() error { return f.File.Truncate(size) })
}

func (f injectedFile) Size() (n int64, err error) {
	err = f.guard("size", func() error { n, err = f.File.Size(); return err })
	return n, err
}

// Evict implements Evicter if the wrapped file does.
func (f injectedFile) Evict(from int64) {
	if e, ok := f.File.(Evicter); ok {
		e.Evict(from)
	}
}

// Times implements Dated if the wrapped file does.
func (f injectedFile) Times() (created, modified time.Time, err error) { return Times(f.File) }

// SetModified implements Dated if the wrapped file does.
func (f injectedFile) SetModified(at time.Time) error { return SetModified(f.File, at) }

// Shared implements Sharer if the wrapped file does.
func (f injectedFile) Shared() bool { return Shared(f.File) }
