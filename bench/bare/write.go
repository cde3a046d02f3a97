//go:build linux

package bare

import (
	"errors"
	"hash/crc32"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// repeat writes records of size bytes until stop is set, and at least one, however slow the disk. A record's latency
// counts from begin, which write may move.
func (t *Tally) repeat(size int, stop *atomic.Bool, write func(p []byte, begin *time.Time) error) error {
	var begin time.Time
	for p := Payload(size); t.Ops == 0 || !stop.Load(); {
		Stamp(p, 0)
		begin = time.Now()
		if err := write(p, &begin); err != nil {
			return err
		}
		t.done(size, begin)
	}
	return nil
}

// done counts an operation that has just ended.
func (t *Tally) done(size int, begin time.Time) {
	t.Latency.Add(time.Since(begin))
	t.Ops++
	t.Bytes += int64(size)
}

func pageUp(n int) int { return (n + pageSize - 1) / pageSize * pageSize }

// SyncLatency overwrites 4 KiB at a time, cycling through the file. Latency covers only the sync.
func SyncLatency(f *File, d time.Duration) (Run, error) {
	return Round(d, 1, func(_ int, t *Tally, stop *atomic.Bool) error {
		return t.repeat(pageSize, stop, func(p []byte, begin *time.Time) error {
			err := f.write(p, t.Ops%(f.size/pageSize)*pageSize)
			*begin = time.Now()
			t.Syncs++
			return errors.Join(err, f.sync())
		})
	})
}

// appendStep is the preallocation step of Append, matching the engine's for a busy segment.
const appendStep = 16 << 20

// Append measures the page cache's throughput for new pages. Each of writers goroutines appends records of size bytes
// to its own preallocated file in dir, without syncing. The files are removed afterwards.
func Append(dir string, writers, size int, d time.Duration) (Run, error) {
	logs, err := newLogs(dir, writers, 0)
	if err != nil {
		return Run{}, err
	}
	r, err := Round(d, writers, func(i int, t *Tally, stop *atomic.Bool) error {
		l := logs[i]
		return t.repeat(size, stop, func(p []byte, _ *time.Time) error {
			if t.Bytes+int64(size) > l.size {
				if err := l.allocate(unix.FALLOC_FL_KEEP_SIZE, max(appendStep, int64(size))); err != nil {
					return err
				}
			}
			return l.write(p, t.Bytes)
		})
	})
	return r, errors.Join(err, logs.remove())
}

// groupBytes is the size limit of a group, matching the engine's.
const groupBytes = 4 << 20

// group is a minimal group commit: a queue and one committer goroutine.
type group struct {
	load
	commit func(group []*record) error // makes it durable
	mu     sync.Mutex
	work   sync.Cond
	queue  []*record
	closed bool
	err    error
	syncs  int64
	groups sync.WaitGroup
}

// load is a closed loop of writers that each keep inFlight records of size bytes in a group commit.
type load struct {
	writers, inFlight, size int
	checksums               bool
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

type record struct {
	writer int
	crc    uint32
	p      []byte
	begin  time.Time
	err    error
	done   chan *record // the writer's channel, with capacity for all its records
}

// GroupCommit runs writers goroutines that each keep inFlight records of size bytes in a group commit. The committer
// writes each group with one write at the next free page, so it rewrites no durable page until the file wraps. It then
// syncs, wakes the writers and yields twice before it takes the next group.
func GroupCommit(f *File, writers, inFlight, size int, d time.Duration) (Run, error) {
	return load{writers: writers, inFlight: inFlight, size: size}.run(d, newJournal(f).commit)
}

// journal is the file of GroupCommit.
type journal struct {
	f   *File
	buf []byte
	off int64
}

func newJournal(f *File) *journal { return &journal{f: f, buf: make([]byte, 0, groupBytes)} }

func (j *journal) commit(group []*record) error {
	buf := j.buf
	for _, r := range group {
		buf = append(buf, r.p...)
	}
	if j.off+int64(len(buf)) > j.f.size {
		j.off = 0
	}
	err := j.f.write(buf, j.off)
	j.off += int64(pageUp(len(buf)))
	if err != nil {
		return err
	}
	return j.f.sync()
}

func (l load) run(d time.Duration, commit func(group []*record) error) (Run, error) {
	g := &group{load: l, commit: commit}
	g.work.L = &g.mu
	g.groups.Go(g.run)
	r, err := Round(d, l.writers, g.write)
	g.mu.Lock()
	g.closed = true
	g.mu.Unlock()
	g.work.Signal()
	g.groups.Wait()
	r.Syncs = g.syncs
	return r, err
}

// write is one writer's loop.
func (g *group) write(writer int, t *Tally, stop *atomic.Bool) error {
	inFlight, size := g.inFlight, g.size
	done := make(chan *record, inFlight)
	for range inFlight {
		r := &record{writer: writer, p: Payload(size), done: done}
		g.put(r)
	}
	for left := inFlight; left > 0; {
		r := <-done
		if r.err != nil {
			return r.err
		}
		t.done(size, r.begin)
		if stop.Load() {
			left--
			continue
		}
		g.put(r)
	}
	return nil
}

func (g *group) put(r *record) {
	Stamp(r.p, 0)
	if g.checksums {
		r.crc = crc32.Checksum(r.p, castagnoli)
	}
	r.begin = time.Now()
	g.mu.Lock()
	if r.err = g.err; r.err != nil {
		r.done <- r
		g.mu.Unlock()
		return
	}
	g.queue = append(g.queue, r)
	first := len(g.queue) == 1
	g.mu.Unlock()
	if first {
		g.work.Signal()
	}
}

// run is the committer's loop.
func (g *group) run() {
	var taken []*record
	for {
		if taken = g.take(taken[:0]); len(taken) == 0 {
			return
		}
		err := g.commit(taken)
		g.syncs++
		if err != nil {
			g.mu.Lock()
			g.err = err
			g.mu.Unlock()
		}
		for _, r := range taken {
			r.err = err
			r.done <- r
		}
		runtime.Gosched()
		runtime.Gosched()
	}
}

// take waits for records and dequeues as many as fit in a group. It returns none once g is closed and drained.
func (g *group) take(into []*record) []*record {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.queue) == 0 && !g.closed {
		g.work.Wait()
	}
	n, bytes := 0, 0
	for n < len(g.queue) && (n == 0 || bytes+len(g.queue[n].p) <= groupBytes) {
		bytes += len(g.queue[n].p)
		n++
	}
	into = append(into, g.queue[:n]...)
	rest := copy(g.queue, g.queue[n:])
	clear(g.queue[rest:])
	g.queue = g.queue[:rest]
	return into
}
