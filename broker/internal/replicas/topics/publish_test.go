package topics

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/disk"
)

// TestTopicsChangeTogether checks that the topics that one failover or deletion changes are published in one view.
func TestTopicsChangeTogether(t *testing.T) {
	const topics = 20
	var ids []meta.UUID
	var r *fixture
	var first sync.Once
	r = startClustered(t, disk.NewMem(), Cluster{
		StartFetching: func(*partition.Partition, FetchTarget) {},
		StopFetching: func(*partition.Partition, func()) bool {
			first.Do(func() { <-r.token }) // hold the catalog lock, so that the topics queue up
			return true
		},
	}, func(*meta.Image) (all []meta.Change) {
		for i := range topics {
			ids = append(ids, meta.NewUUID())
			all = append(all, meta.NewTopic(ids[i], fmt.Sprint("t", i), nil,
				meta.Placement{Replicas: meta.Replicas{Brokers: []int32{2, 1}, ISR: []int32{2, 1}, Leader: 2}})...)
		}
		return all
	})
	led := func() (n int) {
		for _, t := range r.All() {
			if t.Replicas.At(0).Leader == 1 {
				n++
			}
		}
		return n
	}
	seen, left := make(chan int, topics), make(chan int, topics)
	cancel, err := r.Watch(t.Context(), func(e Event) {
		switch e.Kind {
		case RoleChanged:
			seen <- led()
		case Deleted:
			left <- len(r.All())
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer cancel()
	if err := r.Store().Decide(t.Context(), func(*meta.Image) (all []meta.Change, err error) {
		for _, id := range ids {
			all = append(all, meta.Place(id,
				meta.Placement{Replicas: meta.Replicas{Brokers: []int32{2, 1}, ISR: []int32{1}, Leader: 1, Epoch: 1,
					PartitionEpoch: 1}})...)
		}
		return all, nil
	}); err != nil {
		t.Fatal(err)
	}
	waiting := func() int {
		r.reconciler.batcher.mu.Lock()
		defer r.reconciler.batcher.mu.Unlock()
		return len(r.reconciler.batcher.waiting)
	}
	for until := time.Now().Add(time.Minute); waiting() < topics; time.Sleep(time.Millisecond) {
		if time.Now().After(until) {
			t.Fatalf("%d topics wait to be published", waiting())
		}
	}
	r.unlock()
	if n := <-seen; n != topics {
		t.Errorf("at the first event %d of %d topics were published", n, topics)
	}
	if err := r.Store().Decide(t.Context(), func(*meta.Image) (all []meta.Change, err error) {
		for _, id := range ids {
			all = append(all, meta.RemoveTopic(id))
		}
		return all, nil
	}); err != nil {
		t.Fatal(err)
	}
	if n := <-left; n != 0 {
		t.Errorf("at the first deletion event %d topics were still visible", n)
	}
	if err := r.Await(t.Context(), r.Store().Image().Index()); err != nil {
		t.Fatal(err)
	}
	r.wantLogs()
}
