//go:build linux

package engine_test

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/engine/disk"
)

// counts counts the engine's disk operations.
type counts struct {
	reads, readBytes   atomic.Int64
	coldReads          atomic.Int64 // of reads: not in the page cache, so they went to the disk
	writes, writeBytes atomic.Int64
	commitBytes        atomic.Int64 // of writeBytes: to the commit log
	syncs              atomic.Int64

	mu            sync.Mutex
	commitSyncs   bare.Histogram // how long each sync of the commit log took
	segmentWrites bare.Histogram // how long each write of a segment took
}

// counted wraps inner to count operations, and preserves its batch interfaces, its queue and direct I/O.
func counted(inner disk.FS, c *counts) disk.FS {
	fs := countingFS{inner, c}
	if _, ok := inner.(disk.ReadStarter); ok {
		return countingBatchFS{fs}
	}
	return fs
}

type countingFS struct {
	disk.FS
	c *counts
}

func (f countingFS) Create(name string) (disk.File, error) { return f.wrap(f.FS.Create(name))(name) }
func (f countingFS) Open(name string) (disk.File, error)   { return f.wrap(f.FS.Open(name))(name) }

func (f countingFS) OpenDirect(name string) (disk.File, error) {
	return f.wrap(disk.OpenDirect(f.FS, name))(name)
}

func (f countingFS) NewQueue() disk.Queue { return &countingQueue{Queue: disk.NewQueue(f.FS), c: f.c} }

// countingQueue counts the committer's operations, which bypass the methods of countingFile.
type countingQueue struct {
	disk.Queue
	c      *counts
	writes []countedWrite
	syncs  []disk.SyncOp
	began  time.Time // of the last durable write in flight
}

// countedWrite is an operation whose File is unwrapped while the inner queue has it.
type countedWrite struct {
	op   *disk.WriteOp
	file disk.File
}

func (q *countingQueue) Write(op *disk.WriteOp) {
	f := op.File.(countingFile)
	f.countWrite(op.Len())
	if op.Durable {
		q.c.syncs.Add(1)
		q.began = time.Now()
	}
	q.writes, op.File = append(q.writes, countedWrite{op, op.File}), f.File
	q.Queue.Write(op)
}

func (q *countingQueue) Wait() {
	q.Queue.Wait()
	for _, w := range q.writes {
		w.op.File = w.file
	}
	if !q.began.IsZero() {
		q.c.note(&q.c.commitSyncs, q.began)
	}
	q.writes, q.began = q.writes[:0], time.Time{}
}

func (q *countingQueue) Sync(ops []disk.SyncOp) error {
	q.syncs = append(q.syncs[:0], ops...)
	for i := range ops {
		q.syncs[i].File = ops[i].File.(countingFile).File
	}
	q.c.syncs.Add(int64(len(ops)))
	defer q.c.note(&q.c.commitSyncs, time.Now())
	return q.Queue.Sync(q.syncs)
}

func (f countingFS) wrap(inner disk.File, err error) func(name string) (disk.File, error) {
	return func(name string) (disk.File, error) {
		if err != nil {
			return nil, err
		}
		return countingFile{inner, f.c, strings.Contains(name, "/commit/")}, nil
	}
}

type countingBatchFS struct{ countingFS }

func (f countingBatchFS) StartRead(op *disk.ReadOp, done func()) {
	file := op.File
	op.File = file.(countingFile).File
	disk.StartRead(f.FS, op, func() {
		op.File = file
		f.c.reads.Add(1)
		f.c.coldReads.Add(1)
		f.c.readBytes.Add(int64(op.N))
		done()
	})
}

// SyncBatch counts one sync for each file, as Sync does.
func (f countingBatchFS) SyncBatch(files []disk.File) error {
	inner := make([]disk.File, len(files))
	for i := range files {
		inner[i] = files[i].(countingFile).File
	}
	f.c.syncs.Add(int64(len(files)))
	return disk.SyncAll(f.FS, inner)
}

type countingFile struct {
	disk.File
	c      *counts
	commit bool
}

func (f countingFile) ReadAt(p []byte, off int64) (int, error) {
	if len(p) > 0 && !disk.InCache(f.File, off, int64(len(p))) {
		f.c.coldReads.Add(1)
	}
	n, err := f.File.ReadAt(p, off)
	f.c.reads.Add(1)
	f.c.readBytes.Add(int64(n))
	return n, err
}

// ReadCached counts as a read only if it returns data; otherwise another read follows.
func (f countingFile) ReadCached(p []byte, off int64) (int, error) {
	n, err := disk.ReadCached(f.File, p, off)
	if n > 0 {
		f.c.reads.Add(1)
		f.c.readBytes.Add(int64(n))
	}
	return n, err
}

func (f countingFile) InCache(off, n int64) bool { return disk.InCache(f.File, off, n) }

func (f countingFile) WriteVec(bufs [][]byte, off int64) error {
	n := int64(0)
	for _, b := range bufs {
		n += int64(len(b))
	}
	f.countWrite(n)
	if f.commit {
		return f.File.WriteVec(bufs, off)
	}
	begin := time.Now()
	err := f.File.WriteVec(bufs, off)
	f.c.note(&f.c.segmentWrites, begin)
	return err
}

func (f countingFile) countWrite(n int64) {
	f.c.writes.Add(1)
	f.c.writeBytes.Add(n)
	if f.commit {
		f.c.commitBytes.Add(n)
	}
}

func (f countingFile) Reserve(size int64) (bool, error) { return disk.Reserve(f.File, size) }

func (f countingFile) WriteBack(off, n int64) error { return disk.WriteBack(f.File, off, n) }

func (f countingFile) Sync() error {
	f.c.syncs.Add(1)
	if !f.commit {
		return f.File.Sync()
	}
	begin := time.Now()
	err := f.File.Sync()
	f.c.note(&f.c.commitSyncs, begin)
	return err
}

func (c *counts) note(h *bare.Histogram, begin time.Time) {
	took := time.Since(begin)
	c.mu.Lock()
	h.Add(took)
	c.mu.Unlock()
}

// takeTimes returns the durations of commit-log syncs and segment writes since the last call.
func (c *counts) takeTimes() (commitSyncs, segmentWrites bare.Histogram) {
	c.mu.Lock()
	defer c.mu.Unlock()
	commitSyncs, segmentWrites = c.commitSyncs, c.segmentWrites
	c.commitSyncs, c.segmentWrites = bare.Histogram{}, bare.Histogram{}
	return commitSyncs, segmentWrites
}
