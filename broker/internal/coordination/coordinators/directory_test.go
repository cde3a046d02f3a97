package coordinators

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fake is a coordinator that holds a lock while it is open, to detect two for one partition (O1).
type fake struct {
	epoch int32
	open  *sync.Mutex
}

func (f *fake) Close() { f.open.Unlock() }

// openLeader opens a partition that this broker leads.
func openLeader(t *testing.T) *partition.Partition {
	t.Helper()
	overdue.Watch(t)
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: disk.NewMem(), CommitFileBytes: 1 << 20,
		CommitFiles: 2, ReserveBytes: -1})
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
	p := openLeader(t)
	var open sync.Mutex
	proceed := make(chan error)
	var due atomic.Bool
	var led []int32
	d := New(Options[*fake]{Logger: slog.New(slog.DiscardHandler),
		IsCoordinator: func(string) bool { return due.Load() }, LedPartitions: func() []int32 { return led },
		Open: func(ctx context.Context, log partition.Leadership) (*fake, error) {
			select {
			case err := <-proceed:
				if err != nil {
					return nil, err
				}
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			if !open.TryLock() {
				t.Error("O1: the previous coordinator is still open")
			}
			return &fake{int32(log.Epoch()), &open}, nil
		}})
	check := func(what string, want error, epoch int32) {
		t.Helper()
		if c, err := d.TryGet("id"); !errors.Is(err, want) || c != nil && c.epoch != epoch {
			t.Errorf("%s: %+v, %v; want %v", what, c, err, want)
		}
	}
	check("no topic", ErrNotCoordinator, 0)
	d.SetPartitionCount(1)
	check("another broker leads", ErrNotCoordinator, 0)
	if all, err := d.All(t.Context()); len(all) > 0 || err != nil {
		t.Errorf("all: %v, %v", all, err)
	}
	led = []int32{0}
	if all, err := d.All(t.Context()); len(all) > 0 || !errors.Is(err, ErrLoading) {
		t.Errorf("All, with one about to load: %v, %v", all, err)
	}
	d.Update(0, p)
	check("loading", ErrLoading, 0)
	if all, err := d.All(t.Context()); len(all) > 0 || !errors.Is(err, ErrLoading) {
		t.Errorf("all: %v, %v", all, err)
	}
	proceed <- errors.New("a bad record") // the load is retried
	proceed <- nil
	if c, err := d.Get(t.Context(), "id"); err != nil || c.epoch != 1 {
		t.Fatalf("%+v, %v", c, err)
	}
	d.Update(0, p) // idempotent
	check("unchanged", nil, 1)
	p.SetRole(partition.Standalone(2))
	check("new leader epoch", ErrNotCoordinator, 0) // O3, even before Update
	d.Update(0, p)
	proceed <- nil
	if c, err := d.Get(t.Context(), "id"); err != nil || c.epoch != 2 {
		t.Fatalf("%+v, %v", c, err)
	}
	d.Update(0, nil)
	check("replica removed", ErrNotCoordinator, 0)
	due.Store(true)
	result := make(chan error, 1)
	go func() { _, err := d.Get(t.Context(), "id"); result <- err }()
	d.Update(0, p)
	proceed <- nil
	if err := <-result; err != nil {
		t.Errorf("Get before Update: %v", err)
	}
	d.Update(0, nil)
	d.Update(0, p)
	d.Close() // while it loads
}

// TestEachReachesLoadingCoordinators checks that the callback runs before a loading coordinator serves requests, since
// the state that it loaded may be stale.
func TestEachReachesLoadingCoordinators(t *testing.T) {
	p := openLeader(t)
	var open sync.Mutex
	proceed := make(chan struct{})
	d := New(Options[*fake]{Logger: slog.New(slog.DiscardHandler), IsCoordinator: func(string) bool { return true },
		Open: func(context.Context, partition.Leadership) (*fake, error) {
			open.Lock()
			<-proceed
			return &fake{1, &open}, nil
		}})
	defer d.Close()
	d.SetPartitionCount(1)
	d.Update(0, p)
	var calls atomic.Int32
	callback := func(*fake) { calls.Add(1) }
	d.Each(callback)
	if calls.Load() != 0 {
		t.Error("the callback ran before the coordinator loaded")
	}
	close(proceed)
	for c, err := d.Get(t.Context(), "id"); c == nil; c, err = d.Get(t.Context(), "id") {
		if !errors.Is(err, ErrLoading) {
			t.Fatal(err)
		}
	}
	if calls.Load() != 1 {
		t.Error("the coordinator was published before the callback ran")
	}
	d.Each(callback)
	if calls.Load() != 2 {
		t.Error("the callback did not run for a loaded coordinator")
	}
}

// TestResignWithoutUpdate covers a broker that resigns because its disk hangs. Metadata updates wait for that disk too,
// so Update is not called; requests must still fail with ErrNotCoordinator.
func TestResignWithoutUpdate(t *testing.T) {
	p := openLeader(t)
	var open sync.Mutex
	d := New(Options[*fake]{Logger: slog.New(slog.DiscardHandler), IsCoordinator: func(string) bool { return true },
		Open: func(_ context.Context, log partition.Leadership) (*fake, error) {
			open.Lock()
			return &fake{int32(log.Epoch()), &open}, nil
		}})
	defer d.Close()
	d.SetPartitionCount(1)
	d.Update(0, p)
	if _, err := d.Get(t.Context(), "id"); err != nil {
		t.Fatal(err)
	}
	partition.Leader{Partition: p}.Depose()
	open.Lock() // blocks until the coordinator is closed
	if _, err := d.TryGetPartition(0); !errors.Is(err, ErrNotCoordinator) {
		t.Error(err)
	}
	open.Unlock()
	p.SetRole(partition.Standalone(3))
	d.Update(0, p)
	if c, err := d.Get(t.Context(), "id"); err != nil || c.epoch != 3 {
		t.Errorf("after re-election: %+v, %v", c, err)
	}
}

// TestLoadBelowMinISR gives two coordinators a partition that is below min ISR and ends with an uncommitted batch.
func TestLoadBelowMinISR(t *testing.T) { synctest.Test(t, testLoadBelowMinISR) }

func testLoadBelowMinISR(t *testing.T) {
	p := openLeader(t)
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
		d := New(Options[*fake]{Logger: slog.New(slog.DiscardHandler), BelowMinISR: below,
			Open: func(_ context.Context, log partition.Leadership) (*fake, error) {
				batches, c := 0, &fake{open: new(sync.Mutex)}
				c.open.Lock()
				err := log.Replay(func(batch.Batch) error { batches++; return nil })
				loaded[below] <- batches
				return c, err
			}})
		d.Update(0, p)
		all = append(all, d)
	}
	if batches := <-loaded[true]; batches != 1 {
		t.Errorf("the coordinator read %d batches, want 1", batches)
	}
	synctest.Wait()
	if len(loaded[false]) > 0 {
		t.Error("violation of O2: a coordinator that must not see uncommitted records has loaded")
	}
	for _, d := range all {
		d.Close()
	}
}

// A load that clients notice is logged with its duration, and a quick one is not.
func TestSlowLoadIsLogged(t *testing.T) {
	for took, want := range map[time.Duration]bool{loadTimeout / 2: false, 40 * time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			d := New(Options[*fake]{Logger: slog.New(slog.NewTextHandler(&out, nil)),
				Open: func(context.Context, partition.Leadership) (*fake, error) {
					time.Sleep(took)
					c := &fake{open: new(sync.Mutex)}
					c.open.Lock()
					return c, nil
				}})
			defer d.Close()
			d.Update(0, openLeader(t))
			if err := d.AwaitLoaded(); err != nil {
				t.Fatal(err)
			}
			if got := strings.Contains(out.String(), "log=p-0 took="+took.String()+" waited_for_replicas=0s"); got != want {
				t.Errorf("a load of %v logged %q", took, out.String())
			}
		})
	}
}

// Get creates a missing topic, and AwaitLoaded reports a load that fails.
func TestCreateTopicAndAwaitLoaded(t *testing.T) {
	p, errFull, errRecord := openLeader(t), errors.New("the disk is full"), errors.New("a bad record")
	var d *Directory[*fake]
	var open sync.Mutex
	createErr := errFull
	d = New(Options[*fake]{Logger: slog.New(slog.DiscardHandler),
		IsCoordinator: func(string) bool { return true }, LedPartitions: func() []int32 { return []int32{0} },
		CreateTopic: func(context.Context) error {
			if createErr != nil {
				return createErr
			}
			d.SetPartitionCount(1)
			d.Update(0, p)
			return d.AwaitLoaded()
		},
		Open: func(_ context.Context, log partition.Leadership) (*fake, error) {
			if log.Epoch() > 1 {
				return nil, errRecord
			}
			open.Lock()
			return &fake{1, &open}, nil
		}})
	defer d.Close()
	if _, err := d.TryGet("id"); !errors.Is(err, ErrNotCoordinator) { // ErrLoading would let a heartbeat succeed
		t.Errorf("TryGet without the topic: %v", err)
	}
	if _, err := d.Get(t.Context(), "id"); !errors.Is(err, ErrNotCoordinator) {
		t.Errorf("the topic cannot be created: %v", err)
	}
	createErr = nil
	if _, err := d.Get(t.Context(), "id"); err != nil {
		t.Fatal(err)
	}
	p.SetRole(partition.Standalone(2))
	d.Update(0, p)
	if err := d.AwaitLoaded(); !errors.Is(err, errRecord) {
		t.Errorf("a failed load: %v", err)
	}
	d.Close()
	_, one := d.TryGet("id")
	if _, all := d.All(t.Context()); !errors.Is(one, ErrNotCoordinator) || !errors.Is(all, ErrNotCoordinator) {
		t.Errorf("after Close: %v, %v", one, all)
	}
}
