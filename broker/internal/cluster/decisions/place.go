package decisions

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
)

// ErrFactor means that there are too few brokers (Kafka: INVALID_REPLICATION_FACTOR).
var ErrFactor = placement.ErrFactor

// Place assigns replicas to new partitions of a topic, by the rules of package placement. A topic that is new needs only
// its name and settings. seed breaks ties. Errors: ErrFactor.
func (r Policy) Place(i *meta.Image, of *meta.Topic, partitions, factor int, seed uint64) ([]meta.Placement, error) {
	if factor > meta.MaxReplicas {
		return nil, fmt.Errorf("%w: %d replicas requested, but the limit is %d and the cluster has %d brokers",
			ErrFactor, factor, meta.MaxReplicas, len(i.Registered))
	}
	all := r.candidates(i, factor)
	for n := range all { // A broker's reserve may be closed to this client, while other brokers have room.
		all[n].MaxReplicas = meta.UnreservedReplicas(all[n].MaxReplicas)
	}
	p, minISR, out := planner(i, all, seed, of), r.MinISR(of), make([]meta.Placement, partitions)
	for n := range out {
		brokers, err := p.Place(of.Name, 0, factor, minISR)
		if err != nil {
			return nil, err
		}
		out[n] = Assigned(i, int32(of.Replicas.Len()+n), brokers)
	}
	return out, nil
}

// candidates is Brokers for new or growing partitions. It cordons the demoted brokers, and then those with a nearly full disk, as far
// as the others can give a partition its live replicas and its racks. Such a broker must not cost more than a dead one.
func (r Policy) candidates(i *meta.Image, factor int) []placement.Broker {
	all := r.Brokers(i)
	slices.SortFunc(all, func(a, b placement.Broker) int { return cmp.Compare(a.ID, b.ID) })
	for n, b := range all {
		all[n].Cordoned = i.HasCordon(b.ID)
	}
	reach := func() [2]int {
		live, racks := 0, map[string]bool{}
		for _, b := range all {
			if b.Cordoned {
				continue
			}
			racks[b.Rack] = true
			if !b.Down && !b.Exhausted {
				live++
			}
		}
		return [2]int{min(live, factor), min(len(racks), factor)}
	}
	best, usable := reach(), len(Usable(i))
	nearlyFull := func(id int32) bool { return r.Reported.Brokers[id].NearlyFull }
	for _, avoid := range []func(int32) bool{i.Demoted, nearlyFull} {
		for n, b := range all {
			if !avoid(b.ID) || b.Cordoned || usable <= factor {
				continue
			}
			all[n].Cordoned = true
			if reach() == best {
				usable--
			} else {
				all[n].Cordoned = false
			}
		}
	}
	return all
}

// Brokers describes the registered brokers for package placement, in no order, and without their disks.
func (r Policy) Brokers(i *meta.Image) (all []placement.Broker) {
	for id, b := range i.Registered {
		most, _ := b.Capacity().Replicas(r.Reported.Overflow(id))
		all = append(all, placement.Broker{
			ID: id, Rack: b.Rack, Down: b.Fenced || b.ShuttingDown, Cordoned: i.Cordoned(id), Emptied: i.Emptied(id),
			Exhausted: r.Reported.Brokers[id].Exhausted, MaxReplicas: most,
		})
	}
	return all
}

// planner returns a planner that can change these topics.
func planner(i *meta.Image, brokers []placement.Broker, seed uint64, topics ...*meta.Topic) *placement.Planner {
	p := placement.New(brokers, placement.Options{Seed: seed})
	for _, t := range topics {
		for _, at := range t.Replicas.All() {
			p.Add(placement.Partition{Topic: t.Name, Before: at.Brokers, Replicas: at.Brokers})
		}
	}
	for id, s := range i.ReplicaCounts {
		p.SetLoad(id, placement.Load{Replicas: s.Replicas, Leaders: s.Preferred})
	}
	return p
}

// Usable returns the brokers that may get new replicas: all without a cordon. A broker that is stopping or has
// stopped usually comes back, and topics must be created during a rolling restart too.
func Usable(i *meta.Image) (all []*meta.Broker) {
	for id, b := range i.Registered {
		if !i.HasCordon(id) {
			all = append(all, b)
		}
	}
	return all
}

// Assigned returns a new partition on these brokers. It is empty, so all live replicas are in sync.
func Assigned(i *meta.Image, partition int32, brokers []int32) meta.Placement {
	at := meta.Replicas{Brokers: brokers, Leader: meta.NoBroker}
	for _, id := range brokers {
		if b := i.Registered[id]; b != nil && !b.Fenced && !b.ShuttingDown {
			at.ISR = append(at.ISR, id)
		}
	}
	if len(at.ISR) == 0 {
		at.Eligible = slices.Clone(brokers) // the first to come back leads
	} else {
		at.Leader = Policy{}.on(i).first(brokers, at.ISR)
	}
	return meta.Placement{Partition: partition, Replicas: at}
}

// IncreaseReplicationFactors adds replicas to topics that are below their replication factor, now that there are more brokers. want returns
// the factor, or 0 for a topic that does not grow.
func (r Policy) IncreaseReplicationFactors(i *meta.Image, want func(*meta.Topic) int) []meta.Change {
	var growing []*meta.Topic
	largest := 0
	for t := range i.Topics.Values() {
		if factor := want(t); factor > 0 {
			growing, largest = append(growing, t), max(largest, factor)
		}
	}
	c, p := r.on(i), planner(i, r.candidates(i, largest), 0, growing...)
	for _, t := range growing {
		factor := want(t)
		for n, at := range t.Replicas.All() {
			if len(at.Brokers) >= factor || len(at.Adding)+len(at.Removing) > 0 || at.Leader == meta.NoBroker {
				continue
			}
			part := placement.Partition{Topic: t.Name, Before: at.Brokers, Replicas: at.Brokers}
			p.Grow(&part, factor)
			if len(part.Replicas) > len(at.Brokers) {
				at.Brokers, at.Adding = part.Replicas, minus(part.Replicas, at.Brokers)
				c.set(t, int32(n), at)
			}
		}
	}
	return c.changes()
}
