//go:build linux

package engine_test

import (
	"bytes"
	"context"
	"math"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/benchrun"
	"github.com/streambus/streambus/tools/testenv"
)

// These tests check the assumptions behind the benchmarks as counts, so that they hold on any machine.

// watched is a disk that records the memory of each write, and can block commit-log syncs.
type watched struct {
	disk.FS
	mu       sync.Mutex
	writes   []seenWrite
	syncs    []string
	arrived  chan struct{} // blocks commit-log syncs; nil lets them run
	released chan struct{}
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
	arrived, released := f.w.arrived, f.w.released
	f.w.mu.Unlock()
	if arrived != nil && commitLog(f.name) {
		arrived <- struct{}{}
		<-released
	}
	return f.File.Sync()
}

// commitLog says whether a file belongs to the commit log; files are opened under the name of a spare.
func commitLog(name string) bool { return strings.Contains(name, "/commit/") }

// forget clears the recorded writes.
func (w *watched) forget() {
	w.mu.Lock()
	w.writes, w.syncs = nil, nil
	w.mu.Unlock()
}

// hold blocks or unblocks commit-log syncs.
func (w *watched) hold(on bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if on {
		w.arrived, w.released = make(chan struct{}), make(chan struct{})
		return
	}
	w.arrived = nil
	close(w.released)
}

// with returns the writes that carry the batch, by source memory.
func (w *watched) with(s *slot) map[*byte][]string {
	out := map[*byte][]string{}
	for _, seen := range w.writes {
		for i, at := range seen.at {
			if s.holds(seen.data[i]) {
				out[at] = append(out[at], seen.name)
			}
		}
	}
	return out
}

// holds reports whether b is the slot's batch or a copy of it. The CRC identifies a batch.
func (s *slot) holds(b []byte) bool {
	return len(b) == len(s.b) && bytes.Equal(b[crcAt:], s.b[crcAt:])
}

// idleEngine returns an idle engine on a watched disk, with its files prepared.
func idleEngine(t *testing.T, partitions int) (*watched, *engine.Engine, []*partition) {
	t.Helper()
	w := &watched{FS: disk.OS{}}
	o := engine.Options{Dir: filepath.Join(t.TempDir(), "data"), FS: w, CommitFileBytes: 16 << 20, CommitFiles: 2, ReserveBytes: -1}
	e, err := engine.Open(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	engine.AwaitFiles(t, w, o.Dir, o.CommitFiles)
	parts := openLogs(t, e, "facts", partitions, engine.LogOptions{})
	if err := sendAndWait(parts, takeSlots(2*partitions, 1)); err != nil { // reserves the first segments
		t.Fatal(err)
	}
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

// sendAndWait sends all slots, round robin over the partitions, and waits until all are acknowledged and released.
func sendAndWait(parts []*partition, all []*slot) error {
	for i, s := range all {
		s.restamp()
		if err := parts[i%len(parts)].send(s); err != nil {
			return err
		}
	}
	return await(all)
}

// await waits until all of one takeSlots are acknowledged and released.
func await(all []*slot) error {
	for range all {
		s := <-all[0].acked
		if s.err != nil {
			return s.err
		}
		s.release()
	}
	for range all {
		<-all[0].free
	}
	return nil
}

// TestAGroupIsOneWriteAndOneSync blocks one sync, so that everything appended meanwhile, to many logs, forms the next
// group. That group must cost one write and one sync of the commit log, and no segment sync.
func TestAGroupIsOneWriteAndOneSync(t *testing.T) {
	const partitions, batches = 8, 64
	w, _, parts := idleEngine(t, partitions)
	first, group := takeSlots(1, 1), takeSlots(batches, 1)
	w.forget()
	w.hold(true)
	if err := parts[0].send(first[0]); err != nil {
		t.Fatal(err)
	}
	<-w.arrived
	for i, s := range group {
		if err := parts[i%partitions].send(s); err != nil {
			t.Fatal(err)
		}
	}
	w.hold(false)
	if err := await(first); err != nil {
		t.Fatal(err)
	}
	if err := await(group); err != nil {
		t.Fatal(err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	commits, segments := map[string]int{}, 0
	for i := range w.writes {
		one := watched{writes: w.writes[i : i+1]}
		for _, s := range append(group, first...) {
			if len(one.with(s)) > 0 {
				if commitLog(w.writes[i].name) {
					commits[w.writes[i].name]++
				} else {
					segments++
				}
				break
			}
		}
	}
	writes := 0
	for _, n := range commits {
		writes += n
	}
	if most := 1 + partitions; writes != 2 || segments > most { // the first batch may be written before the others are there
		t.Errorf("two groups: %d writes of the commit log, want 2; %d of segments, want at most %d", writes, segments, most)
	}
	syncs := 0
	for _, name := range w.syncs {
		if commits[name] > 0 {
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
	w.forget()
	slots := append(takeSlots(32, 1), takeSlots(8, 64)...)
	for _, some := range [][]*slot{slots[:32], slots[32:]} {
		for i, s := range some {
			s.restamp()
			if err := parts[i%len(parts)].send(s); err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := e.Close(); err != nil { // large batches are released only when they are in their segments
		t.Fatal(err)
	}
	for i, s := range slots {
		if err := s.b.CheckFresh(); err != nil {
			t.Fatalf("batch %d is not what a producer sends: %v", i, err)
		}
		places := w.with(s)
		commits, segments, own := 0, 0, 0
		for at, names := range places {
			if at == &s.b[0] {
				own++
			}
			for _, name := range names {
				if commitLog(name) {
					commits++
				} else {
					segments++
				}
			}
		}
		large := len(s.b) > 32<<10
		if len(places) != 1 || (own == 1) != large || segments != 1 || commits != 1 {
			t.Errorf("batch %d of %d bytes: written from %d places, %d of them its own memory; to the commit log %d times, to a segment %d times",
				i, len(s.b), len(places), own, commits, segments)
		}
	}
}

func TestASustainedRunEndsWithSyncedSegments(t *testing.T) {
	w, e, parts := idleEngine(t, 1)
	w.forget()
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
		if err := sendAndWait(parts, slots); err != nil {
			t.Fatal(err)
		}
	}
	least := math.Inf(1)
	for try := 0; try < 5 && least > maxAllocs; try++ {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range rounds {
			if err := sendAndWait(parts, slots); err != nil {
				t.Fatal(err)
			}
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

// maxTailReads is how many disk reads a small last batch may need: none, since it is in memory.
const maxTailReads = 0

// TestTailReadAsksNothingOfTheDisk counts the reads that a consumer at the tail of a log causes.
func TestTailReadAsksNothingOfTheDisk(t *testing.T) {
	var reads atomic.Int64
	e := openSmall(t, engine.Options{Dir: t.TempDir(), FS: disk.Inject(disk.OS{}, func(op disk.Op, _ string) error {
		if op == "read" {
			reads.Add(1)
		}
		return nil
	})})
	parts := openLogs(t, e, "facts", 1, engine.LogOptions{})
	slots := takeSlots(1, 16)
	for i := range 50 {
		if err := sendAndWait(parts, slots); err != nil {
			t.Fatal(err)
		}
		before := reads.Load()
		end := parts[0].log.FlushedEnd()
		_, got, err := readSpan(parts[0].log, end-16, end, readBlock, nil)
		if err != nil || len(got) != len(slots[0].b) {
			t.Fatalf("read of the last batch: %d bytes, %v", len(got), err)
		}
		if n := reads.Load() - before; n > maxTailReads {
			t.Fatalf("append %d: reading the last batch took %d disk reads, want at most %d", i, n, maxTailReads)
		}
	}
}
