package disk

import (
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Fault describes the faults that Failpoints injects. The zero value injects none.
type Fault struct {
	// Delay is added to each write and flush: WriteVec, WriteVecUncached, WriteBack, Sync, SyncBatch (once), SyncDir.
	Delay time.Duration
	// Full fails with ENOSPC every operation that needs new space: creating a file or directory, and allocating or
	// writing beyond a file's size and preallocation. Free returns 0. Other writes, renames, removals and reads
	// succeed. Removals free no space.
	Full bool
}

// Failpoints makes a disk slow or full while it is in use:
//
//	var p disk.Failpoints
//	fsys := p.Over(disk.OS{})                        // before anything is opened
//	p.Set(disk.Fault{Delay: 200 * time.Millisecond}) // start the fault
//	p.Set(disk.Fault{})                              // end it
//
// Unlike Inject, it tracks each file's allocated space and preserves the wrapped disk's optional interfaces: batches,
// the page cache, mappings. Without a fault it costs one atomic load per write. It is safe for concurrent use, and the
// zero value is ready.
type Failpoints struct {
	mu      sync.Mutex // serializes Set
	now     atomic.Pointer[condition]
	slowed  atomic.Int64
	refused atomic.Int64
}

// condition is an active Fault.
type condition struct {
	Fault
	over chan struct{} // closed when it is replaced
}

// Set replaces the active fault and reports whether it changed. Operations that are being delayed switch to the new
// delay.
func (p *Failpoints) Set(f Fault) (changed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.now.Swap(&condition{f, make(chan struct{})})
	if was == nil {
		return f != Fault{}
	}
	close(was.over)
	return f != was.Fault
}

// Counts returns the number of operations delayed and rejected so far on all disks of p, excluding calls to Free.
func (p *Failpoints) Counts() (slowed, refused int64) { return p.slowed.Load(), p.refused.Load() }

// slow waits for the active delay.
func (p *Failpoints) slow() {
	c := p.now.Load()
	if c == nil || c.Delay <= 0 {
		return
	}
	p.slowed.Add(1)
	begun := time.Now()
	for left := c.Delay; left > 0; left = c.Delay - time.Since(begun) {
		t := time.NewTimer(left)
		select {
		case <-t.C:
		case <-c.over:
			t.Stop()
		}
		c = p.now.Load()
	}
}

func (p *Failpoints) full() bool {
	c := p.now.Load()
	return c != nil && c.Full
}

func (p *Failpoints) refuse(op, name string) error {
	p.refused.Add(1)
	return pathError(op, name, syscall.ENOSPC)
}

// Over wraps inner with the failpoints. The result preserves BatchReader, BatchSyncer and Mapper, and its files
// preserve Cached, Uncached and WriteBacker.
func (p *Failpoints) Over(inner FS) FS {
	f := &failing{FS: inner, p: p}
	if r, ok := inner.(BatchReader); ok {
		return &failingBatches{f, r}
	}
	return f
}

type failing struct {
	FS
	p *Failpoints
}

var (
	_ BatchSyncer = (*failing)(nil)
	_ Mapper      = (*failing)(nil)
	_ BatchReader = (*failingBatches)(nil)
)

// wrap wraps a file, whose allocated space is taken to be its size. The engine's files have no holes.
func (d *failing) wrap(name string, f File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		_ = f.Close() // keep the first error
		return nil, err
	}
	w := &failingFile{File: f, p: d.p, name: name}
	w.allocated.Store(size)
	return w, nil
}

// unwrap returns the wrapped disk's own file.
func unwrap(f File) File {
	if w, ok := f.(*failingFile); ok {
		return w.File
	}
	return f
}

func (d *failing) Create(name string) (File, error) {
	if d.p.full() {
		return nil, d.p.refuse("create", name)
	}
	f, err := d.FS.Create(name)
	return d.wrap(name, f, err)
}

func (d *failing) Open(name string) (File, error) {
	f, err := d.FS.Open(name)
	return d.wrap(name, f, err)
}

func (d *failing) MkdirAll(name string) error {
	if d.p.full() {
		if _, err := d.ReadDir(name); err != nil {
			return d.p.refuse("mkdir", name)
		}
	}
	return d.FS.MkdirAll(name)
}

func (d *failing) SyncDir(name string) error {
	d.p.slow()
	return d.FS.SyncDir(name)
}

func (d *failing) Free(name string) (int64, error) {
	if d.p.full() {
		return 0, nil
	}
	return d.FS.Free(name)
}

func (d *failing) Map(name string) (*Mapping, error) { return Map(d.FS, name) }

// SyncBatch implements BatchSyncer. It delays once if the wrapped disk syncs in batches, and once per file otherwise.
func (d *failing) SyncBatch(files []File) error {
	inner, together := d.FS.(BatchSyncer)
	if !together {
		for _, f := range files {
			if err := f.Sync(); err != nil {
				return err
			}
		}
		return nil
	}
	d.p.slow()
	all := make([]File, len(files))
	for i, f := range files {
		all[i] = unwrap(f)
	}
	return inner.SyncBatch(all)
}

// failingBatches is failing for a disk that is a BatchReader.
type failingBatches struct {
	*failing
	inner BatchReader
}

// ReadBatch implements BatchReader.
func (d *failingBatches) ReadBatch(ops []ReadOp) {
	own := make([]File, len(ops))
	for i := range ops {
		own[i], ops[i].File = ops[i].File, unwrap(ops[i].File)
	}
	d.inner.ReadBatch(ops)
	for i := range ops {
		ops[i].File = own[i]
	}
}

type failingFile struct {
	File
	p         *Failpoints
	name      string
	allocated atomic.Int64 // bytes from the start of the file that have disk space
}

func (f *failingFile) grown(to int64) {
	for had := f.allocated.Load(); had < to && !f.allocated.CompareAndSwap(had, to); had = f.allocated.Load() {
	}
}

// admit refuses a write of [off, end) that needs more space than a full disk has.
func (f *failingFile) admit(off, end int64) error {
	if f.p.full() && end > off && end > f.allocated.Load() {
		return f.p.refuse("pwritev", f.name)
	}
	return nil
}

// write applies the faults and then calls do.
func (f *failingFile) write(bufs [][]byte, off int64, do func(File, [][]byte, int64) error) error {
	end := off
	for _, b := range bufs {
		end += int64(len(b))
	}
	f.p.slow()
	if err := f.admit(off, end); err != nil {
		return err
	}
	if err := do(f.File, bufs, off); err != nil {
		return err
	}
	f.grown(end)
	return nil
}

func (f *failingFile) WriteVec(bufs [][]byte, off int64) error {
	return f.write(bufs, off, File.WriteVec)
}

// WriteVecUncached implements Uncached if the wrapped file does.
func (f *failingFile) WriteVecUncached(bufs [][]byte, off int64) error {
	return f.write(bufs, off, WriteVecUncached)
}

// WriteBack implements WriteBacker if the wrapped file does.
func (f *failingFile) WriteBack(off, n int64) error {
	f.p.slow()
	return WriteBack(f.File, off, n)
}

func (f *failingFile) Sync() error {
	f.p.slow()
	return f.File.Sync()
}

func (f *failingFile) Allocate(size int64) error {
	_, err := f.Reserve(size)
	return err
}

// Reserve implements Reserver if the wrapped file does.
func (f *failingFile) Reserve(size int64) (reserved bool, err error) {
	if f.p.full() && size > f.allocated.Load() {
		return false, f.p.refuse("fallocate", f.name)
	}
	if reserved, err = Reserve(f.File, size); reserved {
		f.grown(size)
	}
	return reserved, err
}

// Truncate frees space. Extending a file this way neither needs nor allocates any.
func (f *failingFile) Truncate(size int64) error {
	if err := f.File.Truncate(size); err != nil {
		return err
	}
	f.allocated.Store(min(f.allocated.Load(), size))
	return nil
}

// ReadCached implements Cached if the wrapped file does.
func (f *failingFile) ReadCached(p []byte, off int64) (int, error) {
	return ReadCached(f.File, p, off)
}

// InCache implements Cached if the wrapped file does.
func (f *failingFile) InCache(off, n int64) bool { return InCache(f.File, off, n) }

// Times implements Dated if the wrapped file does.
func (f *failingFile) Times() (created, modified time.Time, err error) { return Times(f.File) }

// SetModified implements Dated if the wrapped file does.
func (f *failingFile) SetModified(at time.Time) error { return SetModified(f.File, at) }

// Shared implements Sharer if the wrapped file does.
func (f *failingFile) Shared() bool { return Shared(f.File) }
