package decisions

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
)

// Redundancy counts partitions by the replicas that they will have after the reassignments in progress.
type Redundancy struct {
	LowFactor   int // no more replicas than min ISR, or fewer than the topic should have
	FewRacks    int // in fewer racks than they could be
	Reassigning int
}

// Redundancy examines all partitions. least returns the replication factor that a topic should have at least. A cluster
// of one broker cannot do better, so it has no findings.
func (r Policy) Redundancy(i *meta.Image, least func(*meta.Topic) int) (n Redundancy) {
	if len(i.Registered) < 2 {
		return n
	}
	racks := placement.RacksOf(r.Brokers(i))
	for t := range i.Topics.Values() {
		want := max(r.MinISR(t)+1, least(t))
		for _, at := range t.Replicas.All() {
			target := at.Brokers
			if len(at.Adding)+len(at.Removing) > 0 {
				target = minus(at.Brokers, at.Removing)
				n.Reassigning++
			}
			if len(target) < want {
				n.LowFactor++
			}
			if racks.Narrow(target) {
				n.FewRacks++
			}
		}
	}
	return n
}
