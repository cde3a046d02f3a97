package meta

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/immutable"
)

// BrokersUnchanged reports whether the brokers and their settings are the same as in an earlier Image, which may be nil.
func (i *Image) BrokersUnchanged(before *Image) bool {
	return before != nil && maps.Equal(before.Registered, i.Registered) &&
		maps.EqualFunc(before.BrokerSettings, i.BrokerSettings, maps.Equal)
}

// RolesUnchanged reports whether the brokers, their settings and all topics in both images are the same. Topics may have
// been created or deleted since before, which may be nil. Callers use it to skip scans of all partitions.
func (i *Image) RolesUnchanged(before *Image) bool {
	if !i.BrokersUnchanged(before) {
		return false
	}
	for id := range immutable.Changed(before.ByID, i.ByID) {
		if before.ByID.Get(id) != nil && i.ByID.Get(id) != nil {
			return false
		}
	}
	return true
}

// ChangedPartitions iterates in order over the partitions whose Replicas differ from those in an earlier Image, or over all
// if that is nil or lacks the topic.
func (t *Topic) ChangedPartitions(before *Image) iter.Seq[int] {
	var old immutable.List[Replicas]
	if before != nil && before.ByID.Get(t.ID) != nil {
		old = before.ByID.Get(t.ID).Replicas
	}
	return t.Replicas.ChangedSince(old, Replicas.Equal)
}

// PartitionID identifies a partition.
type PartitionID struct {
	Topic UUID
	Index int32
}

// Reassigning returns the partitions with a reassignment in progress, sorted by topic name and index.
func (i *Image) Reassigning() []PartitionID {
	return slices.SortedFunc(i.reassigning.Keys(), func(a, b PartitionID) int {
		if a.Topic == b.Topic {
			return cmp.Compare(a.Index, b.Index)
		}
		return cmp.Compare(i.ByID.Get(a.Topic).Name, i.ByID.Get(b.Topic).Name)
	})
}
