package topics

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/disk"
)

// slowDisk blocks the creation of one log.
type slowDisk struct {
	disk.FS
	next    atomic.Bool
	begun   chan struct{} // signals that the mkdir has started
	proceed chan struct{} // lets it continue
}

func newSlowDisk() *slowDisk {
	d := &slowDisk{begun: make(chan struct{}), proceed: make(chan struct{})}
	d.FS = disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
		if op == "mkdir" && strings.HasSuffix(name, ".new") && d.next.CompareAndSwap(true, false) {
			d.begun <- struct{}{}
			<-d.proceed
		}
		return nil
	})
	return d
}

// while runs meanwhile while change is blocked creating a log, and returns change's topic.
func (d *slowDisk) while(t *testing.T, change func() (*Topic, error), meanwhile func()) *Topic {
	t.Helper()
	var topic *Topic
	var err error
	changed := make(chan struct{})
	d.next.Store(true)
	go func() { // waited for below
		defer close(changed)
		topic, err = change()
	}()
	select {
	case <-d.begun:
	case <-changed:
		t.Fatalf("the change finished without creating a log: %v", err)
	}
	proceed := sync.OnceFunc(func() { d.proceed <- struct{}{} })
	defer proceed() // also after a failure, because the cleanup waits for the disk
	meanwhile()
	proceed()
	<-changed
	if err != nil {
		t.Fatal(err)
	}
	return topic
}

// TestCreationDoesNotBlockOthers creates and deletes topics and changes settings while another topic's logs are being
// created. That topic becomes visible only when complete, and with the settings current by then.
func TestCreationDoesNotBlockOthers(t *testing.T) {
	fs := newSlowDisk()
	r := open(t, fs)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute) // reached only if the test fails
	defer cancel()
	others := func(name, maxBytes string) {
		t.Helper()
		topic, err := r.Create(ctx, Spec{Name: name, Partitions: 2})
		if err != nil {
			t.Fatal(err)
		}
		if _, err = r.EnsureInternal(ctx, OffsetsTopic); err == nil {
			err = r.Delete(ctx, topic.ID)
		}
		if err == nil {
			err = r.Configs.Alter(ctx, Resource{BrokerResource, ""}, map[string]*string{"message.max.bytes": &maxBytes}, false)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	whole := func(topic *Topic, partitions, maxBytes int) {
		t.Helper()
		if topic != r.Topic("big") || topic.Partitions != partitions || len(topic.slots) != partitions ||
			topic.options.MaxBatchBytes != maxBytes {
			t.Errorf("%d partitions, %d of them open, batch limit %d; want %d and %d", topic.Partitions,
				len(topic.slots), topic.options.MaxBatchBytes, partitions, maxBytes)
		}
		for i := range topic.Partitions {
			if _, err := topic.Partition(int32(i)); err != nil {
				t.Error(err)
			}
		}
	}
	whole(fs.while(t, func() (*Topic, error) { return r.Create(ctx, Spec{Name: "big", Partitions: 100}) }, func() {
		others("first", "70000")
		if r.Topic("big") != nil {
			t.Error("T1: a topic is visible before its logs exist")
		}
	}), 100, 70000)
	whole(fs.while(t, func() (*Topic, error) { return r.AddPartitions(ctx, "big", 200, nil) }, func() {
		others("second", "80000")
		whole(r.Topic("big"), 100, 80000)
	}), 200, 80000)
}

// TestConcurrentCreation checks that one of several concurrent creations of a topic succeeds, and that the others wait
// for it or for their context.
func TestConcurrentCreation(t *testing.T) {
	fs := newSlowDisk()
	r := open(t, fs)
	var exists atomic.Int64
	var wg sync.WaitGroup
	fs.while(t, func() (*Topic, error) { return r.Create(t.Context(), Spec{Name: "a.b", Partitions: 3}) }, func() {
		for range 10 {
			wg.Go(func() {
				if _, err := r.Create(t.Context(), Spec{Name: "a.b"}); errors.Is(err, ErrExists) && r.Topic("a.b") != nil {
					exists.Add(1)
				}
			})
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := r.Create(ctx, Spec{Name: "a_b"}); !errors.Is(err, context.Canceled) { // collides in metrics
			t.Errorf("%v, want context.Canceled", err)
		}
	})
	wg.Wait()
	if exists.Load() != 10 {
		t.Errorf("%d of 10 got ErrExists", exists.Load())
	}
}

func TestForEachStopsAtFirstError(t *testing.T) {
	var sum atomic.Int64
	if err := forEach(1000, maxParallel, func(i int) error { sum.Add(int64(i)); return nil }); err != nil || sum.Load() != 999*1000/2 {
		t.Error(err, sum.Load())
	}
	bad := errors.New("bad")
	var calls atomic.Int64
	err := forEach(100_000, maxParallel, func(i int) error {
		calls.Add(1)
		if i >= 10 {
			return bad
		}
		return nil
	})
	if err != bad || calls.Load() > 10+maxParallel {
		t.Errorf("%v after %d calls", err, calls.Load())
	}
}
