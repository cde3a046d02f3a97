package broker

import (
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/broker/internal/txn/remote"
)

// leaders looks up partition leaders in the local metadata.
type leaders struct {
	store *meta.Store
	node  int32 // this broker
}

// of locates a partition's leader, which writes its markers.
func (l leaders) of(p txn.TopicPartition) remote.Location {
	i := l.store.Image()
	t := i.Topics.Get(p.Topic)
	if t == nil || int(p.Partition) >= len(t.Replicas) {
		return remote.Location{}
	}
	leader := t.Replicas[p.Partition].Leader
	return remote.Location{Exists: true, Local: leader == l.node, Leader: peer.TargetOf(i.Registered[leader])}
}

// coordinator locates the leader of an ID's partition in an internal topic.
func (l leaders) coordinator(topic, id string) remote.Location {
	t := l.store.Image().Topics.Get(topic)
	if t == nil {
		return remote.Location{}
	}
	return l.of(txn.TopicPartition{Topic: topic, Partition: int32(partition.ForKey(id, t.Partitions))})
}

// due returns coordinators.Options.Due.
func (l leaders) due(topic string) func(id string) bool {
	return func(id string) bool { return l.coordinator(topic, id).Local }
}

// led returns coordinators.Options.Led.
func (l leaders) led(topic string) func() []int32 {
	return func() (all []int32) {
		if t := l.store.Image().Topics.Get(topic); t != nil {
			for i, r := range t.Replicas {
				if r.Leader == l.node {
					all = append(all, int32(i))
				}
			}
		}
		return all
	}
}
