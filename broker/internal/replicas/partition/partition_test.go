package partition

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// open opens a standalone partition in leader epoch 3.
func open(t *testing.T, fs disk.FS) (*engine.Engine, *Partition) {
	t.Helper()
	overdue.Watch(t)
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: fs, CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	p, err := Open(e, "p-0", 3, engine.LogOptions{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	return e, p
}

// openAs opens a replica whose controller never responds.
func openAs(t *testing.T, r Role) *Partition {
	t.Helper()
	overdue.Watch(t)
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: disk.NewMem(), CommitFileBytes: 1 << 20,
		CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	p, err := OpenAs(e, "p-0", r, engine.LogOptions{}, &Peers{Lag: time.Hour, ProposeISR: func(*Partition, Role, []int32) {}})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

type slowDisk struct {
	held   sync.Mutex
	broken atomic.Bool
}

var errBroken = errors.New("injected disk failure")

func (d *slowDisk) fs() disk.FS {
	return disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op != "sync" || !strings.Contains(name, "/commit/") {
			return nil
		}
		d.held.Lock()
		defer d.held.Unlock()
		if d.broken.Load() {
			return errBroken
		}
		return nil
	})
}

func records(n int) batch.Batch {
	var b batch.Builder
	for range n {
		b.Add(time.UnixMilli(1), nil, []byte("value"))
	}
	return b.Batch()
}

// countingWaiter is a Waiter that counts its completions.
type countingWaiter struct {
	n    atomic.Int32
	done chan error
}

func newWaiter() *countingWaiter { return &countingWaiter{done: make(chan error, 10)} }

func (w *countingWaiter) Done(err error) {
	w.n.Add(1)
	w.done <- err
}

func (w *countingWaiter) wait(t *testing.T) error {
	t.Helper()
	select {
	case err := <-w.done:
		return err
	case <-time.After(2 * time.Minute):
		t.Fatal("the waiter never completed")
		return nil
	}
}

func TestNothingIsAcknowledgedOrReadBeforeItIsFlushed(t *testing.T) {
	d := &slowDisk{}
	_, p := open(t, d.fs())
	d.held.Lock()
	w, r := newWaiter(), NewReader()
	at, err := p.Append(records(3), nil, w)
	if err != nil || at.Base != 0 || at.Last != 2 {
		t.Fatal(at, err)
	}
	if !p.Await(r, 0) {
		t.Error("records are readable before the flush")
	}
	if span, err := p.Read(0, p.HighWatermark(), 1<<20); err != nil || span.Size() != 0 {
		t.Errorf("P4: %d bytes can be read before the flush, %v", span.Size(), err)
	}
	if p.HighWatermark() != 0 || w.n.Load() != 0 || len(r.C) != 0 {
		t.Error("P1, P2: committed before the flush")
	}
	d.held.Unlock()
	if err := w.wait(t); err != nil {
		t.Error(err)
	}
	<-r.C
	if p.HighWatermark() != 3 || p.Await(r, 2) || !p.Await(r, 3) {
		t.Errorf("high watermark %d", p.HighWatermark())
	}
	p.CancelAwait(r)
	span, err := p.Read(0, p.HighWatermark(), 1<<20)
	if err != nil || span.Size() == 0 || span.Next() != 3 {
		t.Errorf("%d bytes to %d, %v", span.Size(), span.Next(), err)
	}
	span.Release()
}

func TestFailedDiskFailsAllWaiters(t *testing.T) {
	d := &slowDisk{}
	_, p := open(t, d.fs())
	d.held.Lock()
	var all []*countingWaiter
	for range 5 {
		w := newWaiter()
		if _, err := p.Append(records(1), nil, w); err != nil {
			t.Fatal(err)
		}
		all = append(all, w)
	}
	r := NewReader()
	p.Await(r, 0)
	d.broken.Store(true)
	d.held.Unlock()
	for _, w := range all {
		if err := w.wait(t); !errors.Is(err, engine.ErrFailed) || !errors.Is(err, errBroken) {
			t.Errorf("%v, want ErrFailed and its cause", err)
		}
	}
	<-r.C
	if p.Err() == nil || p.Await(r, 0) || p.HighWatermark() != 0 {
		t.Errorf("P3: err %v, high watermark %d", p.Err(), p.HighWatermark())
	}
	d.broken.Store(false)
	if _, err := p.Append(records(1), nil, newWaiter()); !errors.Is(err, engine.ErrFailed) {
		t.Errorf("append after the failure: %v", err)
	}
}

// TestWaitFailsWithDisk checks that a leader that waits for commits, as in AwaitSettled, gets the error of a failed disk.
func TestWaitFailsWithDisk(t *testing.T) {
	d := new(slowDisk)
	_, p := open(t, d.fs())
	d.held.Lock() // the disk must not fail before the append: the engine syncs a new file in the background
	_, err := p.Append(records(1), nil, newWaiter())
	d.broken.Store(true)
	d.held.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	if err := (Leader{p}).waitUntil(t.Context(), func() bool { return false }, (*Role).Leads); !errors.Is(err, errBroken) {
		t.Error(err)
	}
}

// TestDepose checks that Depose fails the waiters of a hung disk, and rejects appends until the broker leads again.
func TestDepose(t *testing.T) {
	d := new(slowDisk)
	_, p := open(t, d.fs())
	d.held.Lock()
	all, here, log := newWaiter(), newWaiter(), NewFuture()
	if _, err := p.Append(records(1), nil, all); err != nil {
		t.Fatal(err)
	}
	if _, err := p.AppendLocal(records(1), nil, here); err != nil {
		t.Fatal(err)
	}
	term, _ := (Leader{p}).Leadership()
	if _, err := term.Append(records(1), nil, log); err != nil {
		t.Fatal(err)
	}
	r := NewReader()
	if !p.Await(r, p.HighWatermark()) {
		t.Fatal("Await did not register the reader")
	}
	Leader{p}.Depose()
	<-r.C
	for _, err := range []error{<-all.done, <-here.done, log.Wait(t.Context()), term.AwaitSettled(t.Context())} {
		if !errors.Is(err, ErrNotLeader) {
			t.Errorf("waiter got %v, want ErrNotLeader", err)
		}
	}
	rejected := func(when string) {
		if _, err := p.Append(records(1), nil, nil); !errors.Is(err, ErrNotLeader) || !p.Role().Deposed || !term.Ended() {
			t.Errorf("%s: %v, %+v", when, err, p.Role())
		}
	}
	rejected("deposed")
	same := Standalone(3)
	same.PartitionEpoch++
	p.SetRole(same) // metadata from before it was deposed
	rejected("after stale metadata")
	d.held.Unlock()
	p.SetRole(Standalone(4))
	if err := p.Write(t.Context(), records(1)); err != nil || p.Role().Deposed {
		t.Errorf("when it leads again: %v", err)
	}
	if all.n.Load() != 1 || here.n.Load() != 1 {
		t.Errorf("waiters completed %d and %d times", all.n.Load(), here.n.Load())
	}
}

func TestCloseFailsWaiters(t *testing.T) {
	d := &slowDisk{}
	_, p := open(t, d.fs())
	d.held.Lock()
	w, r := newWaiter(), NewReader()
	if _, err := p.Append(records(1), nil, w); err != nil {
		t.Fatal(err)
	}
	p.Await(r, 0)
	p.Close()
	if err := w.wait(t); !errors.Is(err, ErrClosed) {
		t.Error(err)
	}
	<-r.C
	d.held.Unlock()
	if w.n.Load() != 1 {
		t.Error("P2: waiter completed twice")
	}
}

func TestDuplicateWaitsForOriginal(t *testing.T) {
	d := &slowDisk{}
	_, p := open(t, d.fs())
	b := func() batch.Batch {
		b := batch.Builder{ProducerID: 7, Sequenced: true}
		b.Add(time.UnixMilli(1), nil, []byte("v"))
		return b.Batch()
	}
	d.held.Lock()
	first, second := newWaiter(), newWaiter()
	if _, err := p.Append(b(), nil, first); err != nil {
		t.Fatal(err)
	}
	at, err := p.Append(b(), nil, second)
	if err != nil || !at.Duplicate || at.Base != 0 {
		t.Fatal(at, err)
	}
	if second.n.Load() != 0 {
		t.Error("P2: the duplicate was acknowledged before the original was flushed")
	}
	d.held.Unlock()
	if err := errors.Join(first.wait(t), second.wait(t)); err != nil {
		t.Error(err)
	}
	third := newWaiter()
	if at, err := p.Append(b(), nil, third); err != nil || !at.Duplicate || third.wait(t) != nil {
		t.Errorf("a late duplicate: %+v, %v", at, err)
	}
}

// TestConcurrentWaiters checks that each concurrent append completes only after its records are committed.
func TestConcurrentWaiters(t *testing.T) {
	_, p := open(t, disk.NewMem())
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 100 {
				w := newWaiter()
				at, err := p.Append(records(2), nil, w)
				if err != nil {
					t.Error(err)
					return
				}
				if err := w.wait(t); err != nil || p.HighWatermark() <= at.Last {
					t.Errorf("P2: completed with %v at %d, high watermark %d", err, at.Last, p.HighWatermark())
				}
			}
		})
	}
	wg.Wait()
	if p.HighWatermark() != 1600 || len(p.waiters.committed) != 0 {
		t.Errorf("high watermark %d, %d waiters left", p.HighWatermark(), len(p.waiters.committed))
	}
}

func TestCheckEpoch(t *testing.T) {
	_, p := open(t, disk.NewMem())
	for client, want := range map[batch.Epoch]error{batch.NoEpoch: nil, 3: nil, 2: ErrFencedEpoch, 4: ErrUnknownEpoch} {
		if err := p.Role().CheckEpoch(client); !errors.Is(err, want) || want == nil && err != nil {
			t.Errorf("epoch %d: %v, want %v", client, err, want)
		}
	}
}

func TestJournalReplaysWhatWasWritten(t *testing.T) {
	mem := disk.NewMem()
	e, p := open(t, mem)
	for i := range 200 {
		if err := p.Write(t.Context(), records(i%5+1)); err != nil {
			t.Fatal(err)
		}
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
	_, p = open(t, mem)
	next := batch.Offset(0)
	err := p.Replay(func(b batch.Batch) error {
		if b.BaseOffset() != next {
			t.Fatalf("batch at %d, want %d", b.BaseOffset(), next)
		}
		next = b.NextOffset()
		return nil
	})
	if err != nil || next != 600 {
		t.Errorf("replayed to %d, %v; want 600", next, err)
	}
	stop := errors.New("stop")
	if err := p.Replay(func(batch.Batch) error { return stop }); !errors.Is(err, stop) {
		t.Errorf("%v, want %v", err, stop)
	}
}

func TestWriteEndsWithItsContext(t *testing.T) {
	d := &slowDisk{}
	_, p := open(t, d.fs())
	d.held.Lock()
	defer d.held.Unlock()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := p.Write(ctx, records(1)); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

func TestExtends(t *testing.T) {
	p := openAs(t, Standalone(3))
	for _, epoch := range []batch.Epoch{3, 5} { // offsets 0 to 9, and 10 to 19
		p.SetRole(Standalone(epoch))
		if err := p.Write(t.Context(), records(10)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		end  batch.Offset
		last batch.Epoch
		want bool
	}{{10, 3, true}, {20, 5, true}, {15, batch.NoEpoch, true}, {15, 3, false}, {15, 4, false}, {5, 2, false}, {21, 5, false}} {
		if got, err := p.Extends(c.end, c.last); got != c.want || err != nil {
			t.Errorf("a history that ends at %d in epoch %d: %t, %v", c.end, c.last, got, err)
		}
	}
}
