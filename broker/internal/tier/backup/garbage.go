package backup

import (
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
)

// settled reports whether an object's fate was decided by the time of an image: unless the image references it, no later
// one does. That holds because the controller accepts a manifest only from the current leader epoch and on top of the
// current manifest, and a manifest references only its predecessor's objects and new ones.
func settled(i *meta.Image, n format.Name) bool {
	t := i.ByID.Get(n.Partition.ID)
	if t == nil || int(n.Partition.Index) >= t.Partitions {
		_, deleted := i.Tiers.Tombstones.Lookup(n.Partition.ID)
		return deleted
	}
	p, ok := i.Tiers.Pointers.Lookup(keyOf(n.Partition))
	return ok && n.Stamp.Compare(format.Stamp(p.Manifest)) <= 0 || n.Stamp.Epoch < decisions.LeaderEpoch(i, t, n.Partition.Index)
}

// stray reports whether an object has no place in the history from the horizon to the current image, which must be later
// than the object. A former owner of the bucket wrote it, or it arrived after its deleted topic was collected.
func stray(horizon, current *meta.Image, n format.Name) bool {
	t := current.ByID.Get(n.Partition.ID)
	if t == nil {
		_, deleted := current.Tiers.Tombstones.Lookup(n.Partition.ID)
		return !deleted && horizon.ByID.Get(n.Partition.ID) == nil
	}
	return int(n.Partition.Index) >= t.Partitions || n.Stamp.Epoch > decisions.LeaderEpoch(current, t, n.Partition.Index)
}

func keyOf(p format.Partition) meta.TierKey { return meta.TierKey{Topic: p.ID, Partition: p.Index} }
