package decisions

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// The lost brokers may have made decisions that the survivor has not seen, and may even still be running. So it skips
// all leader epochs and producer IDs that they can have assigned. With a reused epoch replicas would miss a divergence,
// and with a reused producer ID new records would be dropped as duplicates.
const (
	lostEpochs      = 1_000_000
	lostProducerIDs = meta.LostProducerIDs
)

// ForceQuorum fences all brokers but one, and makes that one the leader wherever it has all committed records. Brokers
// that return with their disks replicate those partitions, and lead the ones that only they have.
func (r Policy) ForceQuorum(i *meta.Image, id int32) []meta.Change {
	c := r.on(i)
	c.alive = func(b int32) bool { return b == id }
	first := []meta.Change{meta.AllocateProducerIDs(i.NextProducerID + lostProducerIDs)}
	for _, b := range i.Registered {
		// the survivor may have stopped in a controlled shutdown
		first = append(first, meta.ChangeBroker(b.ID, b.ID != id, false))
	}
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas.All() {
			if slices.Contains(at.ISR, id) || slices.Contains(at.Eligible, id) {
				at.ISR, at.Eligible, at.Leader = []int32{id}, nil, id
			}
			at.Epoch += lostEpochs
			c.set(t, int32(p), at)
		}
	}
	return append(first, c.changes()...)
}
