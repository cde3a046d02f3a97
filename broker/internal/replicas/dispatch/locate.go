package dispatch

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// Location tells where a partition's leader is. The zero value means that the partition does not exist.
type Location struct {
	Exists    bool
	Partition int32
	Local     bool             // this broker is the leader
	Leader    transport.Target // zero if there is no leader
}

// Locator looks up leaders in the local metadata, which may be stale.
type Locator struct {
	Store      *meta.Store
	Node       int32 // this broker
	Standalone bool  // this broker leads every partition, and the metadata names no leaders
}

// Leader locates a partition's leader.
func (l Locator) Leader(topic string, index int32) Location {
	return l.locate(l.Store.Image(), topic, index)
}

// Coordinator locates the leader of an ID's partition in an internal topic. A standalone broker is the coordinator even
// before that topic exists.
func (l Locator) Coordinator(topic, id string) Location {
	i := l.Store.Image()
	t := i.Topics.Get(topic)
	if t == nil {
		return Location{Local: l.Standalone}
	}
	return l.locate(i, topic, int32(partition.ForKey(id, t.Partitions)))
}

func (l Locator) locate(i *meta.Image, topic string, index int32) Location {
	t := i.Topics.Get(topic)
	if t == nil || int(index) >= t.Partitions {
		return Location{}
	}
	leader := l.LeaderOf(t, index)
	return Location{Exists: true, Partition: index, Local: leader == l.Node, Leader: transport.TargetOf(i.Registered[leader])}
}

// LeaderOf returns the broker that leads a partition, or meta.NoBroker.
func (l Locator) LeaderOf(t *meta.Topic, index int32) int32 {
	switch {
	case l.Standalone:
		return l.Node
	case t == nil || int(index) >= t.Replicas.Len():
		return meta.NoBroker
	}
	return t.Replicas.At(int(index)).Leader
}

// IsCoordinator returns coordinators.Options.IsCoordinator for an internal topic.
func (l Locator) IsCoordinator(topic string) func(id string) bool {
	return func(id string) bool { return l.Coordinator(topic, id).Local }
}

// LedPartitions returns coordinators.Options.LedPartitions for an internal topic.
func (l Locator) LedPartitions(topic string) func() []int32 {
	return func() (all []int32) {
		if t := l.Store.Image().Topics.Get(topic); t != nil {
			for i := range int32(t.Partitions) {
				if l.LeaderOf(t, i) == l.Node {
					all = append(all, i)
				}
			}
		}
		return all
	}
}
