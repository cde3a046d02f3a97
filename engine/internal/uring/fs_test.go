package uring

import (
	"errors"
	"io/fs"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/hang"
	"github.com/streambus/streambus/tools/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(hang.Guard(m)) }

// openers are the queues that the tests below run on; on Linux the kernel's is one of them.
var openers = map[string]func(t *testing.T, seed uint64, entries int) queue{
	"memory": func(_ *testing.T, seed uint64, entries int) queue { return newMemQueue(seed, entries) },
	"odd": func(_ *testing.T, seed uint64, entries int) queue {
		q := newMemQueue(seed, entries)
		q.odd = 5
		return q
	},
}

func everywhere(t *testing.T, entries int, f func(t *testing.T, s *FS, rng *rand.Rand)) {
	for name, open := range openers {
		t.Run(name, func(t *testing.T) {
			rng, seed := testenv.RandAndSeed(t)
			s := newFS(disk.OS{}, open(t, seed, entries), entries)
			f(t, s, rng)
			if err := s.Close(); err != nil {
				t.Error(err)
			}
			if s.slots.live() != 0 || len(s.unsent) != 0 {
				t.Errorf("%d slots and %d unsent after Close", s.slots.live(), len(s.unsent))
			}
		})
	}
}

// create makes a file of random bytes.
func create(t *testing.T, s disk.FS, rng *rand.Rand, size int) (disk.File, []byte) {
	t.Helper()
	dir := t.TempDir()
	f, err := s.Create(path.Join(dir, "f"))
	if errors.Is(err, fs.ErrNotExist) { // a file system of memory
		err = s.MkdirAll(dir)
		if err == nil {
			f, err = s.Create(path.Join(dir, "f"))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	content := make([]byte, size)
	for i := range content {
		content[i] = byte(rng.Uint32())
	}
	if err := f.WriteVec([][]byte{content}, 0); err != nil {
		t.Fatal(err)
	}
	return f, content
}

// syncTimes syncs a file n times in one batch.
func syncTimes(t *testing.T, s *FS, f disk.File, n int) {
	t.Helper()
	if err := s.SyncBatch(slices.Repeat([]disk.File{f}, n)); err != nil {
		t.Error(err)
	}
}

func TestManyGoroutines(t *testing.T) {
	everywhere(t, 16, func(t *testing.T, s *FS, rng *rand.Rand) {
		f, _ := create(t, s, rng, 100)
		var wg sync.WaitGroup
		for range 32 {
			rng := rand.New(rand.NewPCG(rng.Uint64(), 0))
			wg.Go(func() {
				for range 3 {
					syncTimes(t, s, f, 1+rng.IntN(24))
				}
			})
		}
		wg.Wait()
		if q, ok := s.q.(*memQueue); ok && q.peak > 16 {
			t.Errorf("U3: %d requests in flight with 16 slots", q.peak)
		}
	})
}

// TestCloseOfAFileWaits checks U8: while the ring has a sync of it, a file keeps its descriptor.
func TestCloseOfAFileWaits(t *testing.T) {
	q := newMemQueue(1, 4)
	gate := true
	q.withhold = func(request) bool { return gate }
	s := newFS(disk.OS{}, q, 4)
	rng := rand.New(rand.NewPCG(1, 1))
	f, _ := create(t, s, rng, 1000)
	var wg sync.WaitGroup
	wg.Go(func() { syncTimes(t, s, f, 1) })
	hang.Until(func() bool { q.mu.Lock(); defer q.mu.Unlock(); return len(q.held) == 1 })
	var closed error
	wg.Go(func() { closed = f.Close() })
	w := f.(*file)
	hang.Until(func() bool { w.mu.Lock(); defer w.mu.Unlock(); return w.closed })
	if _, err := w.File.Size(); err != nil {
		t.Error("closed under a sync:", err)
	}
	_ = s.SyncBatch([]disk.File{f}) // a closing file bypasses the ring, so either result is valid
	q.set(func() { gate = false })
	wg.Wait()
	if closed != nil {
		t.Error(closed)
	}
	if _, err := w.File.Size(); !errors.Is(err, fs.ErrClosed) {
		t.Error("still open:", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

func TestCloseDrains(t *testing.T) {
	everywhere(t, 4, func(t *testing.T, s *FS, rng *rand.Rand) {
		f, _ := create(t, s, rng, 50_000)
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 3 {
					syncTimes(t, s, f, 6)
				}
			})
		}
		for range 3 {
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		}
		wg.Wait() // they fall back to system calls
	})
}

func TestOpen(t *testing.T) {
	for _, n := range []int{-1, 0, MaxEntries + 1} {
		if _, err := Open(disk.OS{}, n); err == nil {
			t.Errorf("%d entries are taken", n)
		}
	}
	s, err := Open(disk.OS{}, 8)
	perr := Probe()
	if (err == nil) != (perr == nil) {
		t.Fatalf("Open: %v, Probe: %v", err, perr)
	}
	if err != nil {
		t.Skipf("this kernel or sandbox grants no ring: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// A wrapper reports the inner file's cache state, and false once it is closed.
func TestInCachePassesThrough(t *testing.T) {
	everywhere(t, 4, func(t *testing.T, s *FS, _ *rand.Rand) {
		name := path.Join(t.TempDir(), "f")
		f, err := s.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.WriteVec([][]byte{make([]byte, 9000)}, 0); err != nil {
			t.Fatal(err)
		}
		below := plain(f)
		if got, want := disk.InCache(f, 0, 9000), disk.InCache(below, 0, 9000); got != want {
			t.Errorf("in the cache: %t, below %t", got, want)
		}
		if n, err := disk.ReadCached(f, make([]byte, 9000), 0); n != 9000 && !errors.Is(err, disk.ErrCold) {
			t.Errorf("%d bytes, %v", n, err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if disk.InCache(f, 0, 9000) {
			t.Error("a closed file is in the cache")
		}
	})
}

// Batches still reach the ring through failpoints, and writes to a full disk still fail.
func TestUnderFailpoints(t *testing.T) {
	rng, seed := testenv.RandAndSeed(t)
	q := newMemQueue(seed, 8)
	syncs := 0
	q.syncResult = func(request) int32 { syncs++; return 0 }
	s := newFS(disk.OS{}, q, 8)
	var p disk.Failpoints
	d := p.Over(s)
	a, _ := create(t, d, rng, 10_000)
	b, _ := create(t, d, rng, 10_000)
	p.Set(disk.Fault{Full: true})
	if err := disk.SyncAll(d, []disk.File{a, b}); err != nil || syncs != 2 {
		t.Errorf("%v; %d syncs in the ring, want 2", err, syncs)
	}
	if err := a.WriteVec([][]byte{{1}}, 10_000); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a write beyond the end on the full disk: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}
