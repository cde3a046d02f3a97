package topics

import (
	"errors"
	"slices"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// stoppedWithRecord returns the disk of a stopped broker whose topic "a" has one record.
func stoppedWithRecord(t *testing.T) disk.FS {
	fs := disk.NewMem()
	r := openClustered(t, fs, nil)
	topic, err := r.Create(t.Context(), Spec{Name: "a", Partitions: 1, Settings: map[string]string{}})
	if err != nil {
		t.Fatal(err)
	}
	writeKey(t, topic)
	stopWithSnapshot(t, r)
	return fs
}

func stopWithSnapshot(t *testing.T, r *fixture) {
	if err := r.Store().Member().Machine().SaveSnapshot([][]byte{{0}}); err != nil {
		t.Fatal(err)
	}
	r.close()
}

// startOutOfSync starts the broker outside the ISR of "a".
func startOutOfSync(t *testing.T, fs disk.FS, leader int32, epoch batch.Epoch) *fixture {
	return startClustered(t, fs, Cluster{
		StartFetching: func(*partition.Partition, FetchTarget) {},
		StopFetching:  func(*partition.Partition, func()) bool { return true },
	}, func(i *meta.Image) []meta.Change {
		at := meta.Replicas{Brokers: []int32{2, 1}, ISR: []int32{2}, Leader: leader, Epoch: epoch, PartitionEpoch: int32(epoch)}
		return meta.Place(i.Topics.Get("a").ID, meta.Placement{Replicas: at})
	})
}

// A diverged replica keeps its log while the partition has no leader, and starts over when it first follows.
func TestDivergedReplicaStartsOverAfterRestarts(t *testing.T) {
	fs := stoppedWithRecord(t)
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: fs, CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(e.MarkDiverged("a-0"), e.Close()); err != nil {
		t.Fatal(err)
	}
	for n, step := range []struct {
		leader int32
		end    batch.Offset
	}{{meta.NoBroker, 1}, {meta.NoBroker, 1}, {2, 0}} {
		r := startOutOfSync(t, fs, step.leader, batch.Epoch(3+n))
		p, err := r.Topic("a").Partition(0)
		if err != nil {
			t.Fatal(err)
		}
		if end := p.Log().EndOffset(); end != step.end {
			t.Errorf("start %d: the log ends at %d, want %d", n, end, step.end)
		}
		stopWithSnapshot(t, r)
	}
}

func TestCorruptFollowerIsBlocked(t *testing.T) {
	fs := stoppedWithRecord(t)
	r := startOutOfSync(t, fs, 2, 3)
	if b := r.Blocked(); len(b.Corrupt)+len(b.NoSpace) > 0 {
		t.Errorf("a follower that only lags is blocked: %+v", b)
	}
	stopWithSnapshot(t, r)
	if err := fs.Remove("/d/a-0/00000000000000000000.log"); err != nil {
		t.Fatal(err)
	}
	if b := startOutOfSync(t, fs, 2, 4).Blocked(); !slices.Equal(b.Corrupt, []string{"a-0"}) {
		t.Errorf("a follower without its segment: %+v", b)
	}
}
