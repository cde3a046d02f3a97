package coordinators

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/overdue"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fake is a coordinator that notes how many of one partition there are at a time (O1).
type fake struct {
	epoch int32
	open  *sync.Mutex
}

func (f *fake) Close() { f.open.Unlock() }

// opened is a partition that this broker leads.
func opened(t *testing.T) *partition.Partition {
	t.Helper()
	overdue.Watch(t)
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: disk.NewMem(), CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	p, err := partition.Open(e, "p-0", 1, engine.LogOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestDirectory(t *testing.T) {
	p := opened(t)
	var open sync.Mutex
	may := make(chan error)
	var due atomic.Bool
	var led []int32
	d := New(Options[*fake]{Logger: slog.New(slog.DiscardHandler), Due: func(string) bool { return due.Load() }, Led: func() []int32 { return led }, Open: func(ctx context.Context, log partition.Leadership) (*fake, error) {
		select {
		case err := <-may:
			if err != nil {
				return nil, err
			}
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		if !open.TryLock() {
			t.Error("O1: the last coordinator is there yet")
		}
		return &fake{int32(log.Epoch()), &open}, nil
	}})
	is := func(what string, want error, epoch int32) {
		t.Helper()
		if c, err := d.Now("id"); !errors.Is(err, want) || c != nil && c.epoch != epoch {
			t.Errorf("%s: %+v, %v; want %v", what, c, err, want)
		}
	}
	is("no topic", ErrNotHere, 0)
	d.Size(1)
	is("another broker leads", ErrNotHere, 0)
	if all, err := d.All(t.Context()); len(all) > 0 || err != nil {
		t.Errorf("all: %v, %v", all, err)
	}
	led = []int32{0}
	if all, err := d.All(t.Context()); len(all) > 0 || !errors.Is(err, ErrLoading) {
		t.Errorf("all, and one is about to load: %v, %v", all, err)
	}
	d.Take(0, p)
	is("loading", ErrLoading, 0)
	if all, err := d.All(t.Context()); len(all) > 0 || !errors.Is(err, ErrLoading) {
		t.Errorf("all: %v, %v", all, err)
	}
	may <- errors.New("a bad record") // it is tried again
	may <- nil
	if c, err := d.Of(t.Context(), "id"); err != nil || c.epoch != 1 {
		t.Fatalf("%+v, %v", c, err)
	}
	d.Take(0, p) // said twice
	is("as before", nil, 1)
	p.SetRole(partition.Standalone(2))
	is("a newer term has begun", ErrNotHere, 0) // O3, before the directory is told
	d.Take(0, p)
	may <- nil
	if c, err := d.Of(t.Context(), "id"); err != nil || c.epoch != 2 {
		t.Fatalf("%+v, %v", c, err)
	}
	d.Take(0, nil)
	is("the partition has gone", ErrNotHere, 0)
	due.Store(true)
	comes := make(chan error, 1)
	go func() { _, err := d.Of(t.Context(), "id"); comes <- err }()
	d.Take(0, p)
	may <- nil
	if err := <-comes; err != nil {
		t.Errorf("one that was due: %v", err)
	}
	d.Take(0, nil)
	d.Take(0, p)
	d.Close() // while it loads
}

// TestWhatConcernsAll reaches a coordinator that loads before anybody is given it: what it has read may be older.
func TestWhatConcernsAll(t *testing.T) {
	p := opened(t)
	var open sync.Mutex
	may := make(chan struct{})
	d := New(Options[*fake]{Logger: slog.New(slog.DiscardHandler), Due: func(string) bool { return true }, Open: func(context.Context, partition.Leadership) (*fake, error) {
		open.Lock()
		<-may
		return &fake{1, &open}, nil
	}})
	defer d.Close()
	d.Size(1)
	d.Take(0, p)
	var told atomic.Int32
	tell := func(*fake) { told.Add(1) }
	d.Each(tell)
	if told.Load() != 0 {
		t.Error("it is told before it is there")
	}
	close(may)
	for c, err := d.Of(t.Context(), "id"); c == nil; c, err = d.Of(t.Context(), "id") {
		if !errors.Is(err, ErrLoading) {
			t.Fatal(err)
		}
	}
	if told.Load() != 1 {
		t.Error("it is given to somebody before it is told")
	}
	if d.Each(tell); told.Load() != 2 {
		t.Error("one that has loaded is not told")
	}
}

// TestWhoWaitsWhereTheDiskHangs: a broker that leads no more because its disk hangs does not hear who does, since that waits for the disk, too. Whoever
// waits for a coordinator there is told to look elsewhere all the same.
func TestWhoWaitsWhereTheDiskHangs(t *testing.T) {
	p := opened(t)
	var open sync.Mutex
	d := New(Options[*fake]{Logger: slog.New(slog.DiscardHandler), Due: func(string) bool { return true }, Open: func(_ context.Context, log partition.Leadership) (*fake, error) {
		open.Lock()
		return &fake{int32(log.Epoch()), &open}, nil
	}})
	defer d.Close()
	d.Size(1)
	d.Take(0, p)
	if _, err := d.Of(t.Context(), "id"); err != nil {
		t.Fatal(err)
	}
	partition.Leader{Partition: p}.Depose()
	open.Lock() // it has answered all who waited
	if _, err := d.At(0); !errors.Is(err, ErrNotHere) {
		t.Error(err)
	}
	open.Unlock()
	p.SetRole(partition.Standalone(3))
	d.Take(0, p)
	if c, err := d.Of(t.Context(), "id"); err != nil || c.epoch != 3 {
		t.Errorf("it leads again: %+v, %v", c, err)
	}
}

// TestLoadBelowMinISR gives two coordinators a partition that is below min ISR and ends with an uncommitted batch.
func TestLoadBelowMinISR(t *testing.T) {
	p := opened(t)
	role := partition.Role{Epoch: 2, Replicas: []int32{0, 1}, ISR: []int32{0}, MinISR: 2}
	p.SetRole(role)
	var b batch.Builder
	b.Add(time.UnixMilli(1), nil, []byte("x"))
	if _, err := p.AppendLocal(b.Batch(), nil, nil); err != nil {
		t.Fatal(err)
	}
	role.Epoch++
	p.SetRole(role)
	loaded := map[bool]chan int{false: make(chan int, 1), true: make(chan int, 1)}
	var all []*Directory[*fake]
	for _, below := range []bool{false, true} {
		d := New(Options[*fake]{Logger: slog.New(slog.DiscardHandler), BelowMinISR: below, Open: func(_ context.Context, log partition.Leadership) (*fake, error) {
			batches, c := 0, &fake{open: new(sync.Mutex)}
			c.open.Lock()
			err := log.Replay(func(batch.Batch) error { batches++; return nil })
			loaded[below] <- batches
			return c, err
		}})
		d.Take(0, p)
		all = append(all, d)
	}
	if batches := <-loaded[true]; batches != 1 {
		t.Errorf("the coordinator read %d batches, want 1", batches)
	}
	for _, d := range all {
		d.Close()
	}
	if len(loaded[false]) > 0 {
		t.Error("a coordinator that must not see uncommitted records has loaded")
	}
}
