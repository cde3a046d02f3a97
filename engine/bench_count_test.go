//go:build linux

package engine_test

import (
	"cmp"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/support/benchrun"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/uring"
)

// diskCounts are the disk operations that a load has caused.
type diskCounts struct {
	load                       bare.Tally
	reads, readBytes, syncs    int64
	coldReads                  int64 // of reads: not in the page cache
	writeBytes, commitBytes    int64 // to all files, and to the commit log
	commitSyncs, segmentWrites bare.Histogram
}

// counting has the counts of the load that is running, or nil. Benchmarks run one load at a time.
var counting struct {
	sync.Mutex
	*diskCounts
}

func countDisk(add func(*diskCounts)) {
	counting.Lock()
	defer counting.Unlock()
	if counting.diskCounts != nil {
		add(counting.diskCounts)
	}
}

func countInto(n *diskCounts) {
	counting.Lock()
	defer counting.Unlock()
	counting.diskCounts = n
}

// withCounts adds the disk operations of a case's load to the figures of a suite. Its engine needs countedOptions.
func withCounts(c benchrun.Case) benchrun.Case {
	if !benchrun.InSuite() {
		return c
	}
	inner, n := c, new(diskCounts)
	c.Load = func(q *benchrun.Quota) (bare.Run, error) {
		countInto(n)
		defer countInto(nil)
		r, err := inner.Load(q)
		n.load.Merge(&r.Tally)
		return r, err
	}
	c.Figures = func(out bare.Samples, r *bare.Run) {
		for unit, v := range map[string]int64{"fsyncs": n.syncs, "reads": n.reads, "disk-reads": n.coldReads, "read-bytes": n.readBytes} {
			out.Add(unit+"/op", float64(v)/float64(n.load.Ops))
		}
		out.Add("commit-bytes/byte", float64(n.commitBytes)/float64(n.load.Bytes))
		out.Add("written-bytes/byte", float64(n.writeBytes)/float64(n.load.Bytes))
		out.Quantiles("commit-sync-", &n.commitSyncs)
		out.Quantiles("segment-write-", &n.segmentWrites)
		*n = diskCounts{}
		if inner.Figures != nil {
			inner.Figures(out, r)
		}
	}
	return c
}

// countedOptions returns the options of a new engine with an I/O backend. In a suite, its disk operations are counted.
func countedOptions(tb testing.TB, io string) engine.Options {
	o := engine.Options{Dir: tb.TempDir(), IO: cmp.Or(io, backEnds()[0])}
	if benchrun.InSuite() && o.IO == "uring" {
		ring, err := uring.Open(disk.OS{}, 256)
		benchrun.Check(tb, err)
		tb.Cleanup(func() { _ = ring.Close() }) // after the engine
		o.FS = countingRing{countingFS{ring}}
	} else if benchrun.InSuite() {
		o.FS = countingFS{disk.OS{}}
	}
	return o
}

// countingFS keeps the queue, the mappings and the direct I/O of the file system that it wraps, unlike disk.Inject.
type countingFS struct{ disk.FS }

func (f countingFS) Create(name string) (disk.File, error)     { return f.open(disk.FS.Create, name) }
func (f countingFS) Open(name string) (disk.File, error)       { return f.open(disk.FS.Open, name) }
func (f countingFS) OpenDirect(name string) (disk.File, error) { return f.open(disk.OpenDirect, name) }
func (f countingFS) Map(name string) (*disk.Mapping, error)    { return disk.Map(f.FS, name) }
func (f countingFS) NewQueue() disk.Queue                      { return &countingQueue{Queue: disk.NewQueue(f.FS)} }

func (f countingFS) open(how func(disk.FS, string) (disk.File, error), name string) (disk.File, error) {
	inner, err := how(f.FS, name)
	if err != nil {
		return nil, err
	}
	return &countingFile{inner, commitLog(name)}, nil
}

// countingRing adds the operations that only io_uring has.
type countingRing struct{ countingFS }

func (f countingRing) StartRead(op *disk.ReadOp, done func()) {
	file := op.File.(*countingFile)
	op.File = file.File
	disk.StartRead(f.FS, op, func() {
		op.File = file
		countRead(op.N, true)
		done()
	})
}

func (f countingRing) SyncBatch(files []disk.File) error {
	inner := make([]disk.File, len(files))
	for i := range files {
		inner[i] = files[i].(*countingFile).File
	}
	defer countSyncs(len(files), false, time.Now())
	return disk.SyncAll(f.FS, inner)
}

// countingQueue counts the committer's operations. The inner queue gets them with their files unwrapped.
type countingQueue struct {
	disk.Queue
	writes  []*disk.WriteOp // in flight
	files   []disk.File     // of those writes
	durable int             // how many of them include a sync
	began   time.Time       // of the last such write
	syncs   []disk.SyncOp
}

func (q *countingQueue) Write(op *disk.WriteOp) {
	f := op.File.(*countingFile)
	f.countWrite(op.Len())
	if op.Durable {
		q.durable, q.began = q.durable+1, time.Now()
	}
	q.writes, q.files, op.File = append(q.writes, op), append(q.files, f), f.File
	q.Queue.Write(op)
}

func (q *countingQueue) Wait() {
	q.Queue.Wait()
	for i, op := range q.writes {
		op.File = q.files[i]
	}
	countSyncs(q.durable, true, q.began)
	q.writes, q.files, q.durable = q.writes[:0], q.files[:0], 0
}

func (q *countingQueue) Sync(ops []disk.SyncOp) error {
	q.syncs = append(q.syncs[:0], ops...)
	for i := range ops {
		q.syncs[i].File = ops[i].File.(*countingFile).File
	}
	defer countSyncs(len(ops), true, time.Now())
	return q.Queue.Sync(q.syncs)
}

type countingFile struct {
	disk.File
	commit bool // it belongs to the commit log
}

func (f *countingFile) InCache(off, n int64) bool        { return disk.InCache(f.File, off, n) }
func (f *countingFile) Reserve(size int64) (bool, error) { return disk.Reserve(f.File, size) }
func (f *countingFile) WriteBack(off, n int64) error     { return disk.WriteBack(f.File, off, n) }

func (f *countingFile) ReadAt(p []byte, off int64) (int, error) {
	cold := len(p) > 0 && !f.InCache(off, int64(len(p)))
	n, err := f.File.ReadAt(p, off)
	countRead(n, cold)
	return n, err
}

func (f *countingFile) ReadCached(p []byte, off int64) (int, error) {
	n, err := disk.ReadCached(f.File, p, off)
	if n > 0 { // otherwise another read follows
		countRead(n, false)
	}
	return n, err
}

func (f *countingFile) WriteVec(bufs [][]byte, off int64) error {
	f.countWrite((&disk.WriteOp{Bufs: bufs}).Len())
	if begin := time.Now(); !f.commit {
		defer countDisk(func(n *diskCounts) { n.segmentWrites.Add(time.Since(begin)) })
	}
	return f.File.WriteVec(bufs, off)
}

func (f *countingFile) Sync() error {
	defer countSyncs(1, f.commit, time.Now())
	return f.File.Sync()
}

func (f *countingFile) countWrite(bytes int64) {
	countDisk(func(n *diskCounts) {
		n.writeBytes += bytes
		if f.commit {
			n.commitBytes += bytes
		}
	})
}

func countRead(bytes int, cold bool) {
	countDisk(func(n *diskCounts) {
		n.reads, n.readBytes = n.reads+1, n.readBytes+int64(bytes)
		if cold {
			n.coldReads++
		}
	})
}

func countSyncs(files int, commit bool, begin time.Time) {
	countDisk(func(n *diskCounts) {
		n.syncs += int64(files)
		if commit && files > 0 {
			n.commitSyncs.Add(time.Since(begin))
		}
	})
}
