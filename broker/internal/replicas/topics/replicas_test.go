package topics

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// TestReassignedWhileDown checks that a restarted broker sets aside the replicas that were reassigned away, and keeps one
// that was reassigned back.
func TestReassignedWhileDown(t *testing.T) {
	fs := disk.NewMem()
	first := openClustered(t, fs, nil)
	for _, name := range []string{"gone", "away", "back", "stays"} {
		topic, err := first.Create(t.Context(), Spec{Name: name, Partitions: 1, Settings: map[string]string{"cleanup.policy": "compact"}})
		if err != nil {
			t.Fatal(err)
		}
		writeKey(t, topic)
	}
	if err := first.Store().Member().Machine().SaveSnapshot([][]byte{{0}}); err != nil {
		t.Fatal(err)
	}
	first.close()
	r := startClustered(t, fs, Cluster{
		StartFetching: func(*partition.Partition, FetchTarget) {},
		StopFetching:  func(*partition.Partition, func()) bool { return true },
	}, func(i *meta.Image) (all []meta.Change) {
		for name, at := range map[string]meta.Replicas{
			"gone":  {Brokers: []int32{2}, ISR: []int32{2}, Leader: 2, Epoch: 3, PartitionEpoch: 3},
			"away":  {Brokers: []int32{2}, ISR: []int32{2}, Leader: 2, Epoch: 3, PartitionEpoch: 3},
			"back":  {Brokers: []int32{2, 1}, ISR: []int32{2}, Adding: []int32{1}, Leader: 2, Epoch: 3, PartitionEpoch: 4},
			"stays": {Brokers: []int32{2, 1}, ISR: []int32{2}, Leader: 2, Epoch: 3, PartitionEpoch: 4},
		} {
			all = append(all, meta.Place(i.Topics.Get(name).ID, meta.Placement{Replicas: at})...)
		}
		return all
	})
	r.wantLogs("back-0", "stays-0")
	if got := r.pending(); !slices.Equal(got, []string{"away-0", "gone-0"}) {
		t.Errorf("the pending copies are %v", got)
	}
	err := r.Store().Decide(t.Context(), func(i *meta.Image) ([]meta.Change, error) {
		return []meta.Change{meta.RemoveTopic(i.Topics.Get("gone").ID)}, nil
	})
	if err := errors.Join(err, r.Await(t.Context(), r.Store().Image().Index())); err != nil {
		t.Fatal(err)
	}
	if all := r.reconciler.engine.Copies(); len(all) != 1 || all[0].Log != "away-0" {
		t.Errorf("after the deletion of a topic, the copies are %+v", all)
	}
}

// pending returns the logs of the pending copies, sorted.
func (f *fixture) pending() (logs []string) {
	for _, c := range f.PendingCopies() {
		logs = append(logs, c.Log)
	}
	slices.Sort(logs)
	return logs
}

// TestDeletedWhileDown checks T3 for a broker that misses the deletion of a topic, and the creation of another with the
// same name (KAFKA-14616).
func TestDeletedWhileDown(t *testing.T) {
	fs := disk.NewMem()
	first := openClustered(t, fs, nil)
	for _, name := range []string{"deleted", "recreated", "stays"} {
		topic, err := first.Create(t.Context(), Spec{Name: name, Partitions: 2, Settings: map[string]string{}})
		if err != nil {
			t.Fatal(err)
		}
		writeKey(t, topic)
	}
	if err := first.Store().Member().Machine().SaveSnapshot([][]byte{{0}}); err != nil {
		t.Fatal(err)
	}
	first.close()
	r := startClustered(t, fs, Cluster{}, func(i *meta.Image) []meta.Change {
		here := meta.Placement{Replicas: meta.Replicas{Brokers: []int32{1}, ISR: []int32{1}, Leader: 1, Epoch: 9}}
		return append([]meta.Change{meta.RemoveTopic(i.Topics.Get("deleted").ID), meta.RemoveTopic(i.Topics.Get("recreated").ID)},
			meta.NewTopic(meta.NewUUID(), "recreated", nil, here)...)
	})
	r.wantLogs("recreated-0", "stays-0", "stays-1")
	for name, want := range map[string]batch.Offset{"recreated": 0, "stays": 1} {
		p, err := r.Topic(name).Partition(0)
		if err != nil {
			t.Fatal(err)
		}
		if end := p.Log().EndOffset(); end != want {
			t.Errorf("%s ends at offset %d, want %d", name, end, want)
		}
	}
}

func writeKey(t *testing.T, topic *Topic) {
	t.Helper()
	p, err := topic.Partition(0)
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Write(t.Context(), keyed()); err != nil {
		t.Fatal(err)
	}
}

func keyed() batch.Batch {
	var b batch.Builder
	b.Add(time.UnixMilli(1), []byte("k"), []byte("v"))
	return b.Batch()
}
