package topics

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// TestReassignedWhileDown checks that a restarted broker deletes replicas that were reassigned away, and rebuilds one
// that was reassigned back: compaction on the others did not wait for it, and may have removed tombstones that it
// lacks.
func TestReassignedWhileDown(t *testing.T) {
	fs := disk.NewMem()
	first := openClustered(t, fs, nil)
	for _, name := range []string{"gone", "back", "stays"} {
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
			"back":  {Brokers: []int32{2, 1}, ISR: []int32{2}, Adding: []int32{1}, Leader: 2, Epoch: 3, PartitionEpoch: 4},
			"stays": {Brokers: []int32{2, 1}, ISR: []int32{2}, Leader: 2, Epoch: 3, PartitionEpoch: 4},
		} {
			all = append(all, meta.Place(i.Topics.Get(name).ID, meta.Placement{Replicas: at})...)
		}
		return all
	})
	r.wantLogs("back-0", "stays-0")
	if got := r.pending(); !slices.Equal(got, []string{"back-0", "gone-0"}) {
		t.Errorf("the pending copies are %v", got)
	}
	err := r.Store().Decide(t.Context(), func(i *meta.Image) ([]meta.Change, error) {
		return []meta.Change{meta.RemoveTopic(i.Topics.Get("gone").ID)}, nil
	})
	if err := errors.Join(err, r.Await(t.Context(), r.Store().Image().Index())); err != nil {
		t.Fatal(err)
	}
	if all := r.reconciler.engine.Copies(); len(all) != 1 || all[0].Log != "back-0" {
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

// TestInitialSyncEndsWithItsLeader checks that a compacted replica continues under another leader of an older release only if
// it has been in the ISR. That leader may have removed tombstones that the previous one had yet to send.
func TestInitialSyncEndsWithItsLeader(t *testing.T) {
	follows := make(chan FetchTarget, 10)
	r := startClustered(t, disk.NewMem(), Cluster{
		StartFetching: func(_ *partition.Partition, target FetchTarget) { follows <- target },
		StopFetching:  func(*partition.Partition, func()) bool { return true },
	}, func(*meta.Image) []meta.Change { return nil })
	both, other := []int32{2, 1}, []int32{2}
	at := meta.Replicas{Brokers: both, ISR: other, Leader: 2}
	id, copies := meta.NewUUID(), 0
	next := func(when string, wantRebuild bool, change ...meta.Change) *partition.Partition {
		t.Helper()
		if change == nil {
			at.Epoch, at.PartitionEpoch = at.Epoch+1, at.PartitionEpoch+1
			change = meta.Place(id, meta.Placement{Replicas: at})
		}
		if err := r.Store().Decide(t.Context(), func(*meta.Image) ([]meta.Change, error) { return change, nil }); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := r.Await(ctx, r.Store().Image().Index()); err != nil {
			t.Fatal(err)
		}
		<-follows
		if got := len(r.pending()) > copies; got != wantRebuild {
			t.Errorf("%s: it starts over: %t", when, got)
		}
		copies = len(r.pending())
		p, err := r.ByID(id).Partition(0)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	p := next("new replica", false, meta.NewTopic(id, "a", map[string]string{"cleanup.policy": "compact"}, meta.Placement{Replicas: at})...)
	if err := (partition.Follower{Partition: p}).Receive(0, keyed(), nil); err != nil {
		t.Fatal(err)
	}
	p = next("new leader during the initial sync", true)
	if err := (partition.Follower{Partition: p}).Receive(at.Epoch, keyed(), nil); err != nil {
		t.Fatal(err)
	}
	at.ISR = both
	next("in the ISR", false)
	at.ISR = other
	next("formerly in the ISR", false)
	if err := (partition.Follower{Partition: p}).Restart(at.Epoch, 5, nil); err != nil {
		t.Fatal(err)
	}
	next("empty", false)
}

// TestInitialSyncAcrossRestart checks that a broker resumes the initial sync of a compacted replica under the same
// leader. If the leader changed while it was down, it rebuilds the replica, unless that has been in the ISR.
func TestInitialSyncAcrossRestart(t *testing.T) {
	both, other := []int32{2, 1}, []int32{2}
	for _, x := range []struct {
		name                  string
		adding                []int32
		synced, leaderChanged bool // it joined the ISR before the restart; the leader changed during the restart
		rebuild               bool
	}{
		{name: "the same leader"},
		{name: "the same leader, during a reassignment", adding: []int32{1}},
		{name: "another leader", leaderChanged: true, rebuild: true},
		{name: "another leader, after joining the ISR", synced: true, leaderChanged: true},
	} {
		t.Run(x.name, func(t *testing.T) {
			fs, id, follows := disk.NewMem(), meta.NewUUID(), make(chan FetchTarget, 10)
			m := Cluster{
				StartFetching: func(_ *partition.Partition, target FetchTarget) { follows <- target },
				StopFetching:  func(*partition.Partition, func()) bool { return true },
			}
			at := meta.Replicas{Brokers: both, ISR: other, Adding: x.adding, Leader: 2}
			first := startClustered(t, fs, m, func(*meta.Image) []meta.Change {
				return meta.NewTopic(id, "a", map[string]string{"cleanup.policy": "compact"}, meta.Placement{Replicas: at})
			})
			<-follows
			p, err := first.ByID(id).Partition(0)
			if err != nil {
				t.Fatal(err)
			}
			if err := (partition.Follower{Partition: p}).Receive(0, keyed(), nil); err != nil {
				t.Fatal(err)
			}
			if x.synced {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				for _, isr := range [][]int32{both, other} {
					at.ISR, at.PartitionEpoch = isr, at.PartitionEpoch+1
					err := first.Store().Decide(ctx,
						func(*meta.Image) ([]meta.Change, error) { return meta.Place(id, meta.Placement{Replicas: at}), nil })
					if err == nil {
						err = first.Await(ctx, first.Store().Image().Index())
					}
					if err != nil {
						t.Fatal(err)
					}
				}
			}
			if err := first.Store().Member().Machine().SaveSnapshot([][]byte{{0}}); err != nil {
				t.Fatal(err)
			}
			first.close()
			second := startClustered(t, fs, m, func(*meta.Image) []meta.Change {
				if !x.leaderChanged {
					return nil
				}
				at.Epoch, at.PartitionEpoch = at.Epoch+1, at.PartitionEpoch+1
				return meta.Place(id, meta.Placement{Replicas: at})
			})
			<-follows
			if got := len(second.pending()) > 0; got != x.rebuild {
				t.Errorf("it starts over: %t", got)
			}
		})
	}
}
