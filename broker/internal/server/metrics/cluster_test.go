package metrics

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// Only the controller reports cluster-wide counts.
func TestOnlyControllerReportsClusterCounts(t *testing.T) {
	placed := func(leader int32) meta.Placement {
		return meta.Placement{Replicas: meta.Replicas{Brokers: []int32{1}, ISR: []int32{1}, Leader: leader}}
	}
	led, lost := placed(1), placed(meta.NoBroker)
	lost.Partition = 1
	image := new(meta.Image)
	for i, c := range [][]meta.Change{
		{meta.RegisterBroker(meta.Broker{ID: 1}), meta.RegisterBroker(meta.Broker{ID: 2}), meta.RegisterBroker(meta.Broker{ID: 3})},
		{meta.ChangeBroker(1, false, false), meta.ChangeBroker(2, false, false), meta.ChangeBroker(3, true, false)},
		meta.NewTopic(meta.NewUUID(), "a", nil, led, lost),
	} {
		var err error
		if image, err = image.With(uint64(i+1), c...); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		node     int32
		controls bool
		want     clusterStats
		once     float64
	}{
		{1, true, clusterStats{isController: true, hasController: true, brokers: 2, fencedBrokers: 1, topics: 1,
			partitions: 2, leaderless: 1}, 1},
		{3, false, clusterStats{hasController: true, fenced: true, brokers: 2, fencedBrokers: 1, topics: 1,
			partitions: 2, leaderless: 1}, 0},
		// not registered
		{4, false, clusterStats{hasController: true, fenced: true, brokers: 2, fencedBrokers: 1, topics: 1,
			partitions: 2, leaderless: 1}, 0},
	} {
		r := &Sources{NodeID: c.node, Cluster: &Cluster{
			Image: func() *meta.Image { return image }, IsController: func() bool { return c.controls },
			HasController: func() bool { return true },
		}}
		got := r.cluster(replicaStats{})
		if got != c.want || got.ifController(got.leaderless) != c.once {
			t.Errorf("broker %d: %+v, want %+v; reported as %v", c.node, got, c.want, got.ifController(got.leaderless))
		}
	}
	// Without a controller one broker reports, and counts the partition of a leader that nobody can fence.
	for _, c := range []struct {
		node, unreachable int32
		want              float64
	}{{2, 1, 2}, {1, 2, 1}, {2, 3, 0}} {
		r := &Sources{NodeID: c.node, Cluster: &Cluster{
			Image: func() *meta.Image { return image }, IsController: func() bool { return false },
			HasController: func() bool { return false }, Unreachable: func(id int32) bool { return id == c.unreachable },
		}}
		if got := r.cluster(replicaStats{}); got.reportedLeaderless() != c.want {
			t.Errorf("broker %d without broker %d: %v partitions are leaderless, want %v", c.node, c.unreachable, got.reportedLeaderless(), c.want)
		}
	}
}

// A replica that has left the ISR counts as missing; one that a reassignment is adding does not.
func TestUnderReplicated(t *testing.T) {
	for _, c := range []struct {
		brokers, isr, adding []int32
		want                 bool
	}{
		{[]int32{1, 2, 3}, []int32{3, 1, 2}, nil, false},
		{[]int32{1, 2, 3}, []int32{1, 2}, nil, true},
		{[]int32{1, 2, 3}, []int32{1, 2}, []int32{3}, false},
		{[]int32{1, 2, 3}, []int32{1, 3}, []int32{3}, true},
		{[]int32{1}, []int32{1}, nil, false},
	} {
		in := &topics.Topic{Topic: &meta.Topic{Replicas: immutable.ListOf(meta.Replicas{Adding: c.adding})}}
		if got := underReplicated(in, 0, &partition.Role{Replicas: c.brokers, ISR: c.isr}); got != c.want {
			t.Errorf("ISR %v, replicas %v, adding %v: got %v", c.isr, c.brokers, c.adding, got)
		}
	}
}
