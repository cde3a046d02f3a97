package control

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/meta"
)

// The others may have decided what the survivor does not know, before they were lost, or after: they may even be there still. It leaps over all leader epochs
// and producer ids that they can have given since. With an epoch given twice, copies would not find out where they differ; with a producer id, records would
// be taken for repeated ones.
const (
	lostEpochs      = 1_000_000
	lostProducerIDs = 1_000_000_000
)

// Survive has a broker go on without all others, which may be lost with their disks: it has the say over all partitions of which it has everything.
// Those that come back with their disks copy them, and lead what only they have.
func (r Rules) Survive(i *meta.Image, id int32) []meta.Change {
	c := r.on(i)
	c.alive = func(b int32) bool { return b == id }
	first := []meta.Change{meta.AllocateProducerIDs(i.NextProducerID + lostProducerIDs)}
	for _, b := range i.Registered {
		first = append(first, meta.ChangeBroker(b.ID, b.ID != id, false)) // it may have gone down as the others did, by plan
	}
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas {
			if slices.Contains(at.ISR, id) || slices.Contains(at.Eligible, id) {
				at.ISR, at.Eligible, at.Leader = []int32{id}, nil, id
			}
			at.Epoch += lostEpochs
			c.set(t, int32(p), at)
		}
	}
	return append(first, c.changes()...)
}
