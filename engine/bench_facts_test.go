//go:build linux

package engine_test

import (
	"bytes"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/bench/support/benchrun"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// These tests check the assumptions behind the benchmarks as counts, so that they hold on any machine.

// watched is a disk that records the memory of each write, and can block commit-log syncs.
type watched struct {
	disk.FS
	mu     sync.Mutex
	writes []seenWrite
	syncs  []string
	hold   atomic.Bool   // blocks the next commit-log sync
	held   chan struct{} // That sync sends on it, and continues when it is closed.
}

type seenWrite struct {
	name string
	at   []*byte  // where the buffers begin
	data [][]byte // what they held
}

type watchedFile struct {
	disk.File
	w    *watched
	name string
}

func (w *watched) Create(name string) (disk.File, error) {
	f, err := w.FS.Create(name)
	return &watchedFile{f, w, name}, err
}

func (w *watched) Open(name string) (disk.File, error) {
	f, err := w.FS.Open(name)
	return &watchedFile{f, w, name}, err
}

func (f *watchedFile) WriteVec(bufs [][]byte, off int64) error {
	seen := seenWrite{name: f.name}
	for _, b := range bufs {
		if len(b) > 0 {
			seen.at, seen.data = append(seen.at, &b[0]), append(seen.data, bytes.Clone(b))
		}
	}
	f.w.mu.Lock()
	f.w.writes = append(f.w.writes, seen)
	f.w.mu.Unlock()
	return f.File.WriteVec(bufs, off)
}

func (f *watchedFile) Sync() error {
	f.w.mu.Lock()
	f.w.syncs = append(f.w.syncs, f.name)
	f.w.mu.Unlock()
	if commitLog(f.name) && f.w.hold.CompareAndSwap(true, false) {
		f.w.held <- struct{}{}
		<-f.w.held
	}
	return f.File.Sync()
}

// commitLog says whether a file belongs to the commit log; files are opened under the name of a spare.
func commitLog(name string) bool { return strings.Contains(name, "/commit/") }

// carrying returns the files of the writes that carry any of the batches, and the memory that those came from. The CRC
// identifies a batch or a copy of it.
func (w *watched) carrying(all ...*slot) (commits, segments []string, sources map[*byte]bool) {
	sources = map[*byte]bool{}
	for _, seen := range w.writes {
		found := false
		for i, b := range seen.data {
			if slices.ContainsFunc(all, func(s *slot) bool { return len(b) == len(s.b) && bytes.Equal(b[crcAt:], s.b[crcAt:]) }) {
				found, sources[seen.at[i]] = true, true
			}
		}
		if found && commitLog(seen.name) {
			commits = append(commits, seen.name)
		} else if found {
			segments = append(segments, seen.name)
		}
	}
	return commits, segments, sources
}

// idleEngine returns an idle engine on a watched disk, with its files prepared and nothing recorded.
func idleEngine(t *testing.T, partitions int) (*watched, *engine.Engine, []*partition) {
	t.Helper()
	w, dir := &watched{FS: disk.OS{}, held: make(chan struct{})}, t.TempDir()
	e := openSmall(t, engine.Options{Dir: dir, FS: w})
	engine.AwaitFiles(t, w, dir, 2)
	parts := openLogs(t, e, "facts", partitions, engine.LogOptions{})
	await(t, sendAll(t, parts, takeSlots(2*partitions, 1))) // reserves the first segments

	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes, w.syncs = nil, nil
	return w, e, parts
}

func takeSlots(n, records int) []*slot {
	all := newSlots(n, records, 1024)
	out := make([]*slot, n)
	for i := range out {
		out[i] = <-all.free
	}
	return out
}

// sendAll sends the slots, round robin over the partitions, and returns them.
func sendAll(t *testing.T, parts []*partition, all []*slot) []*slot {
	for i, s := range all {
		s.restamp()
		benchrun.Check(t, parts[i%len(parts)].send(s))
	}
	return all
}

// await waits until all of one takeSlots are acknowledged and released.
func await(t *testing.T, all []*slot) {
	for range all {
		s := <-all[0].acked
		benchrun.Check(t, s.err)
		s.release()
	}
	for range all {
		<-all[0].free
	}
}

// TestAGroupIsOneWriteAndOneSync blocks one sync, so that everything appended meanwhile, to many logs, forms the next
// group. That group must cost one write and one sync of the commit log, and no segment sync.
func TestAGroupIsOneWriteAndOneSync(t *testing.T) {
	const partitions, batches = 8, 64
	w, _, parts := idleEngine(t, partitions)
	w.hold.Store(true)
	first := sendAll(t, parts, takeSlots(1, 1))
	<-w.held
	group := sendAll(t, parts, takeSlots(batches, 1))
	close(w.held)
	await(t, first)
	await(t, group)

	w.mu.Lock()
	defer w.mu.Unlock()
	commits, segments, _ := w.carrying(append(group, first...)...)
	if most := 1 + partitions; len(commits) != 2 || len(segments) > most { // the first batch may be written before the others are there
		t.Errorf("two groups: %d writes of the commit log, want 2; %d of segments, want at most %d", len(commits), len(segments), most)
	}
	syncs := 0
	for _, name := range w.syncs {
		if slices.Contains(commits, name) {
			syncs++
		} else if !commitLog(name) {
			t.Errorf("%s was synced on the append path", name)
		}
	}
	if syncs != 2 {
		t.Errorf("two groups: %d syncs of the commit log, want 2", syncs)
	}
}

// TestRecordsAreNotCopied counts the copies of each batch that reach the disk. A large batch is written to the commit
// log and its segment from the memory passed to Append, and a small one from its one copy in the cache. Each is written
// once to each file.
func TestRecordsAreNotCopied(t *testing.T) {
	w, e, parts := idleEngine(t, 4)
	slots := sendAll(t, parts, append(takeSlots(32, 1), takeSlots(8, 64)...))
	if err := e.Close(); err != nil { // large batches are released only when they are in their segments
		t.Fatal(err)
	}
	for i, s := range slots {
		if err := s.b.CheckFresh(); err != nil {
			t.Fatalf("batch %d is not what a producer sends: %v", i, err)
		}
		commits, segments, sources := w.carrying(s)
		large, own := len(s.b) > 32<<10, sources[&s.b[0]]
		if len(sources) != 1 || own != large || len(segments) != 1 || len(commits) != 1 {
			t.Errorf("batch %d of %d bytes: written from %d places, its own memory among them: %t; to %v and %v",
				i, len(s.b), len(sources), own, commits, segments)
		}
	}
}

func TestASustainedRunEndsWithSyncedSegments(t *testing.T) {
	w, e, parts := idleEngine(t, 1)
	l := newLoad(parts, 2, 1, 1, 1024)
	l.finish = func() error { return engine.Checkpoint(e) }
	_, err := l.run(benchrun.Bytes(64 << 10))
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil || !slices.ContainsFunc(w.syncs, func(name string) bool { return strings.HasSuffix(name, ".log") }) {
		t.Errorf("the run synced only %v (%v)", slices.Compact(w.syncs), err)
	}
}

// maxAllocs is the most heap allocations that a batch may average from Append to acknowledgement. It allows for the
// growing sparse index and for the runtime.
const maxAllocs = 0.05

// TestAppendDoesNotAllocate counts the whole process's allocations while batches go through the engine. Checkpoints
// also allocate, and their number depends on group sizes, so the test takes the minimum of several runs.
func TestAppendDoesNotAllocate(t *testing.T) {
	if testenv.Race {
		t.Skip("the race detector makes allocations of its own")
	}
	const rounds, inFlight = 200, 64
	e := openSmall(t, engine.Options{Dir: t.TempDir(), FS: disk.OS{}})
	parts := openLogs(t, e, "facts", 8, engine.LogOptions{})
	slots := takeSlots(inFlight, 1)
	for range 20 { // pools, queues and index slices reach their size
		await(t, sendAll(t, parts, slots))
	}
	least := math.Inf(1)
	for try := 0; try < 5 && least > maxAllocs; try++ {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range rounds {
			await(t, sendAll(t, parts, slots))
		}
		runtime.ReadMemStats(&after)
		least = min(least, float64(after.Mallocs-before.Mallocs)/(rounds*inFlight))
	}
	if least > maxAllocs {
		t.Errorf("%.3f allocations a batch, want at most %g; to find them: go test ./engine -run %s -memprofile mem.out -memprofilerate 1",
			least, maxAllocs, t.Name())
	} else {
		t.Logf("%.4f allocations a batch", least)
	}
}
