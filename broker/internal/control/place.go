package control

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/streambus/streambus/broker/internal/meta"
)

// ErrFactor: there are fewer brokers than replicas are wanted (Kafka: INVALID_REPLICATION_FACTOR).
var ErrFactor = errors.New("invalid replication factor")

// Place finds brokers for new partitions of a topic, with so many replicas each: leaders go where fewest are, replicas to racks that have none yet,
// and there to the broker with the fewest. The topic's own count first, or a new broker would lead all of the next topic. A nil topic is a new one;
// seed decides between equals. Errors: ErrFactor.
func Place(i *meta.Image, of *meta.Topic, partitions, factor int, seed uint64) ([]meta.Placement, error) {
	p := placing{rng: rand.New(rand.NewPCG(seed, 0)), load: map[int32]*load{}}
	for _, b := range Usable(i) {
		p.brokers, p.load[b.ID] = append(p.brokers, b), &load{}
	}
	slices.SortFunc(p.brokers, func(a, b *meta.Broker) int { return int(a.ID) - int(b.ID) })
	if up := slices.DeleteFunc(slices.Clone(p.brokers), func(b *meta.Broker) bool { return b.Fenced }); len(up) >= factor {
		p.brokers = up // who is not heard of is only taken if it must be
	}
	if factor < 1 || factor > len(p.brokers) || factor > meta.MaxReplicas {
		return nil, fmt.Errorf("%w: %d replicas are wanted; there are %d brokers", ErrFactor, factor, len(p.brokers))
	}
	p.countAll(i)
	first := 0
	if of != nil {
		first = len(of.Replicas)
		p.turnTo(of)
	}
	out := make([]meta.Placement, partitions)
	for n := range out {
		brokers := p.next(factor)
		p.count(brokers, true)
		out[n] = Assigned(i, int32(first+n), brokers)
	}
	return out, nil
}

// Usable are the brokers that may have new replicas: all but those that are going down. Who has gone down comes back as a rule.
func Usable(i *meta.Image) (all []*meta.Broker) {
	for _, b := range i.Registered {
		if !b.ShuttingDown || b.Fenced {
			all = append(all, b)
		}
	}
	return all
}

// Assigned is a new partition on these brokers. All that are there are in sync: it has nothing yet.
func Assigned(i *meta.Image, partition int32, brokers []int32) meta.Placement {
	at := meta.Replicas{Brokers: brokers, Leader: meta.NoBroker}
	for _, id := range brokers {
		if b := i.Registered[id]; b != nil && !b.Fenced && !b.ShuttingDown {
			at.ISR = append(at.ISR, id)
		}
	}
	if len(at.ISR) == 0 {
		at.Eligible = slices.Clone(brokers) // any of them may begin
	} else {
		at.Leader = at.ISR[0]
	}
	return meta.Placement{Partition: partition, Replicas: at}
}

// Widen gives topics more replicas that have fewer than they should, now that there are more brokers. want says how many; 0: as many as there are.
func (r Rules) Widen(i *meta.Image, want func(*meta.Topic) int) []meta.Change {
	c := r.on(i)
	p := placing{rng: rand.New(rand.NewPCG(0, 0)), load: map[int32]*load{}}
	for id, b := range i.Registered {
		if c.alive(id) {
			p.brokers, p.load[id] = append(p.brokers, b), &load{}
		}
	}
	slices.SortFunc(p.brokers, func(a, b *meta.Broker) int { return int(a.ID) - int(b.ID) })
	p.countAll(i)
	for t := range i.Topics.Values() {
		p.turnTo(t)
		factor := want(t)
		for n, at := range t.Replicas {
			if len(at.Adding)+len(at.Removing) > 0 || at.Leader == meta.NoBroker {
				continue
			}
			old := at.Brokers
			at.Brokers = slices.Clone(old)
			for len(at.Brokers) < factor && p.more(&at) {
			}
			if len(at.Adding) > 0 {
				c.set(t, int32(n), at)
			}
		}
	}
	return c.changes()
}

// more adds a replica; it is false where no broker is left for one. Who leads least is to lead.
func (p *placing) more(at *meta.Replicas) bool {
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

type placing struct {
	rng     *rand.Rand
	brokers []*meta.Broker
	load    map[int32]*load
}

// load is what a broker has, of all topics and of the one that is being placed.
type load struct {
	share
	ofTopic share
}

type share struct{ leaders, replicas int }

// leadsLess says that a partition had better be led by l than by o, which leads it: both then lead about as many.
func (l *load) leadsLess(o *load) bool {
	most := o.ofTopic.leaders - l.ofTopic.leaders
	return most > 1 || most == 1 && o.leaders-l.leaders > 1
}

func (p *placing) countAll(i *meta.Image) {
	for id, l := range p.load {
		l.share = share{leaders: i.Shares[id].Preferred, replicas: i.Shares[id].Replicas}
	}
}

// turnTo begins with a topic, whose replicas are counted already.
func (p *placing) turnTo(t *meta.Topic) {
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

// count adds a partition's replicas; new ones are of the topic that is being placed.
func (p *placing) count(brokers []int32, fresh bool) {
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

// next gives the brokers of the next partition.
func (p *placing) next(factor int) (out []int32) {
	for n := range factor {
		out = append(out, p.best(out, n == 0).ID)
	}
	return out
}

// best is the broker for one more replica of a partition that has some; nil: all have one.
func (p *placing) best(have []int32, leads bool) (best *meta.Broker) {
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
