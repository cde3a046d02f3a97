package control

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/streambus/streambus/broker/internal/meta"
)

// ErrFactor means that there are too few brokers (Kafka: INVALID_REPLICATION_FACTOR).
var ErrFactor = errors.New("invalid replication factor")

// Place assigns replicas to new partitions of a topic, which is nil if it is new. Leaders go to the brokers with the
// fewest leaders; followers go to racks without a replica, and there to the broker with the fewest replicas. The
// topic's own counts rank first, or a new broker would lead all of the next topic. seed breaks ties. Errors: ErrFactor.
func Place(i *meta.Image, of *meta.Topic, partitions, factor int, seed uint64) ([]meta.Placement, error) {
	p := placement{rng: rand.New(rand.NewPCG(seed, 0)), load: map[int32]*load{}}
	for _, b := range Usable(i) {
		p.brokers, p.load[b.ID] = append(p.brokers, b), &load{}
	}
	slices.SortFunc(p.brokers, func(a, b *meta.Broker) int { return int(a.ID) - int(b.ID) })
	down := func(b *meta.Broker) bool { return b.Fenced || b.ShuttingDown }
	if up := slices.DeleteFunc(slices.Clone(p.brokers), down); len(up) >= factor {
		p.brokers = up // brokers that are down or stopping are a last resort
	}
	if factor < 1 || factor > len(p.brokers) || factor > meta.MaxReplicas {
		return nil, fmt.Errorf("%w: %d replicas requested, but the cluster has %d brokers", ErrFactor, factor, len(p.brokers))
	}
	p.countAll(i)
	first := 0
	if of != nil {
		first = len(of.Replicas)
		p.startTopic(of)
	}
	out := make([]meta.Placement, partitions)
	for n := range out {
		brokers := p.next(factor)
		p.count(brokers, true)
		out[n] = Assigned(i, int32(first+n), brokers)
	}
	return out, nil
}

// Usable returns the brokers that may get new replicas: all registered ones. A broker that is stopping or has
// stopped usually comes back, and topics must be created during a rolling restart too.
func Usable(i *meta.Image) []*meta.Broker { return slices.Collect(maps.Values(i.Registered)) }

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
		at.Leader = at.ISR[0]
	}
	return meta.Placement{Partition: partition, Replicas: at}
}

// Widen adds replicas to topics that are below their replication factor, now that there are more brokers. want returns
// the factor, or 0 for a topic that does not grow.
func (r Rules) Widen(i *meta.Image, want func(*meta.Topic) int) []meta.Change {
	c := r.on(i)
	p := placement{rng: rand.New(rand.NewPCG(0, 0)), load: map[int32]*load{}}
	for id, b := range i.Registered {
		if c.alive(id) {
			p.brokers, p.load[id] = append(p.brokers, b), &load{}
		}
	}
	slices.SortFunc(p.brokers, func(a, b *meta.Broker) int { return int(a.ID) - int(b.ID) })
	p.countAll(i)
	for t := range i.Topics.Values() {
		p.startTopic(t)
		factor := want(t)
		for n, at := range t.Replicas {
			if len(at.Adding)+len(at.Removing) > 0 || at.Leader == meta.NoBroker {
				continue
			}
			old := at.Brokers
			at.Brokers = slices.Clone(old)
			for len(at.Brokers) < factor && p.addReplica(&at) {
			}
			if len(at.Adding) > 0 {
				c.set(t, int32(n), at)
			}
		}
	}
	return c.changes()
}

// addReplica adds a replica, or reports false if no broker is left. The less loaded broker becomes the preferred
// leader.
func (p *placement) addReplica(at *meta.Replicas) bool {
	b := p.best(at.Brokers, false)
	if b == nil {
		return false
	}
	at.Adding = append(at.Adding, b.ID)
	next := p.load[b.ID]
	if first := p.load[at.Brokers[0]]; first != nil && next.leadsLess(first) {
		at.Brokers = slices.Insert(at.Brokers, 0, b.ID)
		first.leaders--
		first.ofTopic.leaders--
		next.leaders++
		next.ofTopic.leaders++
	} else {
		at.Brokers = append(at.Brokers, b.ID)
	}
	next.replicas++
	next.ofTopic.replicas++
	return true
}

type placement struct {
	rng     *rand.Rand
	brokers []*meta.Broker
	load    map[int32]*load
}

// load counts a broker's replicas, in total and in the topic being placed.
type load struct {
	share
	ofTopic share
}

type share struct{ leaders, replicas int }

// leadsLess reports whether moving one preferred leadership from o to l improves the balance.
func (l *load) leadsLess(o *load) bool {
	most := o.ofTopic.leaders - l.ofTopic.leaders
	return most > 1 || most == 1 && o.leaders-l.leaders > 1
}

func (p *placement) countAll(i *meta.Image) {
	for id, l := range p.load {
		l.share = share{leaders: i.Shares[id].Preferred, replicas: i.Shares[id].Replicas}
	}
}

// startTopic switches to a topic whose replicas are already in the totals.
func (p *placement) startTopic(t *meta.Topic) {
	for _, l := range p.load {
		l.ofTopic = share{}
	}
	for _, at := range t.Replicas {
		for n, b := range at.Brokers {
			if l := p.load[b]; l != nil {
				l.ofTopic.add(n == 0)
			}
		}
	}
}

// count adds a partition's replicas; fresh ones belong to the topic being placed.
func (p *placement) count(brokers []int32, fresh bool) {
	for n, b := range brokers {
		l := p.load[b]
		if l == nil {
			continue
		}
		l.add(n == 0)
		if fresh {
			l.ofTopic.add(n == 0)
		}
	}
}

func (s *share) add(leads bool) {
	s.replicas++
	if leads {
		s.leaders++
	}
}

// next returns the replicas of the next partition.
func (p *placement) next(factor int) (out []int32) {
	for n := range factor {
		out = append(out, p.best(out, n == 0).ID)
	}
	return out
}

// best returns the broker for one more replica of a partition, or nil if all have one.
func (p *placement) best(have []int32, leads bool) (best *meta.Broker) {
	racks := map[string]int{}
	for _, b := range p.brokers {
		if slices.Contains(have, b.ID) {
			racks[b.Rack]++
		}
	}
	var least [5]int
	for _, b := range p.brokers {
		if slices.Contains(have, b.ID) {
			continue
		}
		l := p.load[b.ID]
		cost := [5]int{0, racks[b.Rack], l.ofTopic.replicas, l.replicas, p.rng.IntN(1 << 20)}
		if leads {
			cost[0], cost[1] = l.ofTopic.leaders, l.leaders
		}
		if best == nil || slices.Compare(cost[:], least[:]) < 0 {
			best, least = b, cost
		}
	}
	return best
}
