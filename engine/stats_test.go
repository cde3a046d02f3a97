package engine

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/hang"
)

func TestStatsCountWhatHappened(t *testing.T) {
	fs := disk.NewMem()
	e := statsEngine(t, fs)
	l, err := e.OpenLog("a-0", LogOptions{SegmentBytes: 200})
	if err != nil {
		t.Fatal(err)
	}
	before := e.Stats()
	var bytes uint64
	for range 5 {
		b := batch.Builder{}
		b.Add(time.UnixMilli(1), nil, []byte("0123456789012345678901234567890123456789"))
		built := b.Batch()
		bytes += uint64(len(built))
		if _, err := l.Append(built, 0, nil); err != nil {
			t.Fatal(err)
		}
	}
	a, err := l.locks.lockExclusive() // all notifications are delivered
	if err != nil {
		t.Fatal(err)
	}
	a.unlock()
	if err := e.checkpoints.await(); err != nil {
		t.Fatal(err)
	}
	hang.Until(func() bool { return e.Stats().Logged.QueuedBytes == 0 }) // they are released after the notifications
	s := e.Stats()
	if got := s.Logged.Batches - before.Logged.Batches; got != 5 || s.Logged.Bytes-before.Logged.Bytes != bytes {
		t.Errorf("%d batches, %d bytes; want 5, %d", got, s.Logged.Bytes-before.Logged.Bytes, bytes)
	}
	if s.Logged.Groups == 0 || s.Logged.Flush.Count < s.Logged.Groups {
		t.Errorf("groups %d, flushes %d", s.Logged.Groups, s.Logged.Flush.Count)
	}
	if s.Checkpoints == 0 || s.LastCheckpoint.IsZero() {
		t.Errorf("no checkpoint: %+v", s)
	}
	if s.Logs != 1 || s.Segments < 2 || s.Failed || s.FreeBytes <= 0 {
		t.Errorf("%+v", s)
	}
	if open, exist := e.Opened(); open != 1 || exist != 1 {
		t.Errorf("%d of %d logs are open", open, exist)
	}
}

func statsEngine(t *testing.T, fs disk.FS) *Engine {
	t.Helper()
	e, err := Open(context.Background(), Options{Dir: "/data", FS: fs, CommitFileBytes: 64 << 10, ReserveBytes: -1, ScrubInterval: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Close(); err != nil {
			t.Error(err)
		}
	})
	return e
}

// TestFullDiskIsCounted checks that an append on a full disk counts as one rejection.
func TestFullDiskIsCounted(t *testing.T) {
	var full atomic.Bool
	e := statsEngine(t, disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
		if op == "allocate" && full.Load() {
			return syscall.ENOSPC
		}
		return nil
	}))
	l, err := e.OpenLog("a-0", LogOptions{})
	if err != nil {
		t.Fatal(err)
	}
	full.Store(true)
	var b batch.Builder
	b.Add(time.UnixMilli(1), nil, []byte("x"))
	if _, err := l.Append(b.Batch(), 0, nil); !errors.Is(err, ErrFull) {
		t.Fatalf("Append = %v, want ErrFull", err)
	}
	if n := e.Stats().FullRefusals; n != 1 {
		t.Errorf("%d refusals are counted", n)
	}
}

// sizeProbe records a log's size when a batch is reported as flushed and when its buffer is released.
type sizeProbe struct {
	*watcher
	l     *Log
	sizes chan int64
}

func (p *sizeProbe) Flushed(end batch.Offset) {
	p.sizes <- p.l.SizeBytes()
	p.watcher.Flushed(end)
}

func (p *sizeProbe) Release() { p.sizes <- p.l.SizeBytes() }

// The size counts a batch exactly once while it moves through the write-behind queue to its segment.
func TestSizeCountsABatchOnce(t *testing.T) {
	o := smallOptions(disk.NewMem(), "/d")
	o.CacheBytes = -1 // the queue keeps the caller's buffer
	p := &sizeProbe{watcher: newWatcher(), sizes: make(chan int64, 2)}
	p.l = mustLog(t, mustOpen(t, o), "t-0", LogOptions{Observer: p})
	b := makeBatch("v", 1, 0)
	_, err := p.l.Append(b, 3, p)
	must(t, err)
	for _, when := range []string{"flushed", "written"} {
		if got := <-p.sizes; got != int64(len(b)) {
			t.Errorf("size %d with one %s batch of %d bytes", got, when, len(b))
		}
	}
}

func TestEachStageCountsItsOwnBusyTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const flush, segmentWrite = time.Millisecond, 5 * time.Millisecond
		fs := disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
			switch {
			case op == "sync" && strings.Contains(name, "/commit/"):
				time.Sleep(flush)
			case op == "write" && strings.Contains(name, "/t-0/"):
				time.Sleep(segmentWrite)
			}
			return nil
		})
		e := mustOpen(t, smallOptions(fs, "/d"))
		w := newWatcher()
		appendAll(t, mustLog(t, e, "t-0", LogOptions{Observer: w}), w, makeBatch("x", 1, 0))
		time.Sleep(2 * maxWriteDelay)
		if s := e.Stats(); s.Logged.Busy != flush || s.Unlogged.Busy != 0 || s.BehindBusy != segmentWrite {
			t.Errorf("the committers were busy for %v and %v, and write-behind for %v", s.Logged.Busy, s.Unlogged.Busy, s.BehindBusy)
		}
	})
}
