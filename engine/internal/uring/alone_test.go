package uring

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/disk"
)

// TestLoneDurableWrite gives the ring each kind of result. Only a write that did not finish is repeated, with a sync.
// Unless the load is light, system calls write and sync, and the ring is not used.
func TestLoneDurableWrite(t *testing.T) {
	t.Run("system calls", func(t *testing.T) { testLoneWrite(t, false) })
	t.Run("ring", func(t *testing.T) { testLoneWrite(t, true) })
}

func testLoneWrite(t *testing.T, light bool) {
	const whole = 5
	for res, want := range map[int32]struct {
		err      error
		repeated bool
	}{whole: {}, 2: {repeated: true}, notRun: {repeated: true}, -int32(syscall.EIO): {err: syscall.EIO}} {
		if !light {
			want.err, want.repeated = nil, true
		}
		synced := false
		s := newFS(disk.Inject(disk.OS{}, func(op disk.Op, _ string) error {
			synced = synced || op == "sync"
			return nil
		}), newMemQueue(1, 1), 1)
		f, err := s.Create(filepath.Join(t.TempDir(), "f"))
		if err != nil {
			t.Fatal(err)
		}
		ring := newMemQueue(1, commitEntries)
		ring.syncResult = func(r request) int32 {
			if !r.durable || !r.async {
				t.Errorf("request %+v", r)
			}
			return res
		}
		q, op := &commitQueue{q: ring, hasRaw: true, load: load{light: light}}, disk.WriteOp{File: f, Bufs: [][]byte{make([]byte, whole)}, Durable: true}
		q.Write(&op)
		q.Wait()
		if !errors.Is(op.Err, want.err) || synced != want.repeated || (ring.peak > 0) != light {
			t.Errorf("result %d: error %v, synced %t, %d requests in the ring", res, op.Err, synced, ring.peak)
		}
		if err := errors.Join(f.Close(), s.Close()); err != nil {
			t.Error(err)
		}
	}
}

func TestLightLoad(t *testing.T) {
	for name, c := range map[string]struct {
		cpu, waited        time.Duration // milliseconds in one second
		writes, processors int
		light              bool
	}{
		"small requests":     {250, 250, 500, 2, true},
		"a slow machine":     {300, 450, 500, 2, true},
		"the only processor": {250, 250, 500, 1, false},
		"busy consumers":     {1500, 250, 500, 2, false},
		"a closed loop":      {150, 800, 2000, 8, false},
		"rare requests":      {5, 5, 10, 2, false},
		"a network volume":   {100, 300, 200, 2, false},
	} {
		l := load{since: time.Unix(1, 0), cpu: time.Hour, flushes: c.writes, waited: c.waited * time.Millisecond}
		l.endWindow(time.Unix(2, 0), time.Hour+c.cpu*time.Millisecond, c.processors)
		if l.light != c.light || l.waited != 0 {
			t.Errorf("%s: %+v", name, l)
		}
	}
}

// The strategy follows the flushes that the committer reports, one window later.
func TestObservedFlushesChooseTheStrategy(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	q, now := &commitQueue{q: newMemQueue(1, 1)}, time.Now()
	for _, took := range []time.Duration{100 * time.Microsecond, 4 * time.Millisecond, 100 * time.Microsecond} {
		for range 20 {
			now = now.Add(5 * time.Millisecond)
			q.ObserveFlush(now.Add(-took), now)
		}
		if q.load.light != (took < maxRawWait) {
			t.Errorf("after flushes of %v, the load is light: %t", took, q.load.light)
		}
	}
}

// A full pipe stands for a stalled disk. The raw call must return without the completion, which arrives later.
func TestRawWaitEndsDuringAStall(t *testing.T) {
	q, err := openQueue(2)
	if err != nil {
		t.Skip(err)
	}
	defer q.exit()
	defer q.stop()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	defer writer.Close()
	buf := make([]byte, 2<<20)
	var held int
	for wait := time.Millisecond; ; wait *= 2 { // A write that has begun fills the pipe before its deadline counts.
		_ = writer.SetWriteDeadline(time.Now().Add(wait))
		held, _ = writer.Write(buf)
		if held > 0 {
			break
		}
	}
	runtime.LockOSThread() // U10
	defer runtime.UnlockOSThread()
	vec := []syscall.Iovec{{Base: new(byte), Len: 1}}
	defer runtime.KeepAlive(vec) // U1
	q.push(request{fd: int(writer.Fd()), vec: vec, async: true})
	n, err := q.submitRaw()
	if errors.Is(err, syscall.EINVAL) {
		t.Skip("the kernel is older than 5.11")
	}
	var done [1]completion
	if n != 1 || err != nil || q.reap(done[:]) != 0 {
		t.Fatalf("submitted %d, completed %v: %v", n, done, err)
	}
	_, err = io.ReadFull(reader, buf[:held+1])
	for err == nil && q.reap(done[:]) == 0 {
		err = q.waitFor(1)
	}
	if err != nil || done[0].res != 1 {
		t.Errorf("completed %v: %v", done, err)
	}
}
