package placement

import (
	"errors"
	"fmt"
	"slices"
)

// ErrFactor means that there are too few brokers (Kafka: INVALID_REPLICATION_FACTOR).
var ErrFactor = errors.New("invalid replication factor")

// cost ranks the brokers for one choice: the lexicographically lowest wins.
type cost [8]int

// cheapest returns the broker with the lowest cost among those that qualify, or nil. The lower ID breaks ties.
func cheapest(brokers []*broker, of func(*broker) (c cost, qualifies bool)) (best *broker) {
	var least cost
	for _, b := range brokers {
		if c, ok := of(b); ok && (best == nil || slices.Compare(c[:], least[:]) < 0) {
			best, least = b, c
		}
	}
	return best
}

// penalty is the cost of a drawback.
func penalty(applies bool) int {
	if applies {
		return 1
	}
	return 0
}

// Place returns the replicas of a new partition, which will soon hold that many bytes. It prefers a broker that is
// down, in a rack without a replica, to a live one in a used rack, as long as minISR replicas are live: the broker
// usually comes back, and the assignment stays. Errors: ErrFactor.
func (p *Planner) Place(topic string, bytes int64, factor, minISR int) ([]int32, error) {
	if err := p.checkFactor(factor); err != nil {
		return nil, err
	}
	part, live := Partition{Topic: topic, Bytes: bytes}, 0
	for n := range factor {
		needsLive := n == 0 || live+factor-n <= minISR
		b := cheapest(p.brokers, func(b *broker) (cost, bool) {
			ofTopic := b.topics[topic]
			c := cost{
				penalty(b.Down && needsLive), 2*penalty(b.Exhausted || b.full()) + penalty(!b.fits(&part)),
				p.inRack(part.Replicas, b.Rack), penalty(b.Down), ofTopic.Replicas, b.all.Replicas, p.rng.IntN(1 << 20),
			}
			if n == 0 { // the topic's own count ranks first, or a new broker would lead all of the next topic
				c[2], c[3] = ofTopic.Leaders, b.all.Leaders
			}
			return c, !b.Cordoned && !slices.Contains(part.Replicas, b.ID)
		})
		part.Replicas, live = append(part.Replicas, b.ID), live+penalty(!b.Down)
	}
	p.count(&part, 1)
	return part.Replicas, nil
}

func (p *Planner) checkFactor(factor int) error {
	cordoned := 0
	for _, b := range p.brokers {
		cordoned += penalty(b.Cordoned)
	}
	if factor >= 1 && factor <= len(p.brokers)-cordoned {
		return nil
	}
	err := fmt.Errorf("%w: %d replicas requested, but the cluster has %d brokers", ErrFactor, factor, len(p.brokers))
	if cordoned > 0 {
		return fmt.Errorf("%w, %d of them cordoned; add a broker, or run `streambus cluster uncordon ID`", err, cordoned)
	}
	return err
}

// Grow adds replicas on live brokers to a partition, until it has factor replicas or no broker is left.
func (p *Planner) Grow(part *Partition, factor int) {
	p.count(part, -1)
	p.finish(part, p.fill(part, part.Replicas, factor))
}

// Resize gives a partition factor replicas, none of them on the leaving brokers, which must be cordoned. It keeps
// existing replicas where it can, since they need no copying. One on a broker that is down would hold up the
// reassignment, so it moves too if a live broker is as good a place. Errors: ErrFactor, which changes nothing.
func (p *Planner) Resize(part *Partition, factor int, leaving ...int32) error {
	p.count(part, -1)
	replicas := slices.DeleteFunc(slices.Clone(part.Replicas), func(id int32) bool { return slices.Contains(leaving, id) })
	if replicas = p.fill(part, replicas, factor); factor < 1 || len(replicas) < factor {
		p.count(part, 1)
		return fmt.Errorf("%w: %s-%d needs %d replicas, but only %d brokers can hold one",
			ErrFactor, part.Topic, part.Index, factor, len(replicas))
	}
	for len(replicas) > factor {
		replicas = Without(replicas, p.leastNeeded(part.Topic, replicas).ID)
	}
	for _, old := range p.resolve(replicas) {
		if !old.Down {
			continue
		}
		rest := Without(replicas, old.ID)
		b := p.next(part, rest)
		if b != nil && !b.Exhausted && b.fits(part) && p.inRack(rest, b.Rack) <= p.inRack(rest, old.Rack) {
			replicas = append(rest, b.ID)
		}
	}
	p.finish(part, replicas)
	return nil
}

// fill returns the replicas with as many more as factor asks for and the brokers allow.
func (p *Planner) fill(part *Partition, replicas []int32, factor int) []int32 {
	for len(replicas) < factor {
		b := p.next(part, replicas)
		if b == nil {
			break
		}
		replicas = append(slices.Clip(replicas), b.ID)
	}
	return replicas
}

// next returns the live broker for one more replica of an existing partition, or nil.
func (p *Planner) next(part *Partition, beside []int32) *broker {
	return cheapest(p.brokers, func(b *broker) (cost, bool) {
		return cost{
			penalty(b.Exhausted), penalty(!b.fits(part)), p.inRack(beside, b.Rack), b.topics[part.Topic].Replicas, b.all.Replicas,
		}, !b.Cordoned && !b.Down && !slices.Contains(beside, b.ID)
	})
}

// leastNeeded returns the broker whose replica is best removed.
func (p *Planner) leastNeeded(topic string, replicas []int32) *broker {
	return cheapest(p.resolve(replicas), func(b *broker) (cost, bool) {
		return cost{
			-penalty(b.Down), -p.inRack(Without(replicas, b.ID), b.Rack), -penalty(b.Cordoned || b.Exhausted),
			-b.topics[topic].Replicas, -b.all.Replicas, -slices.Index(replicas, b.ID),
		}, true
	})
}

// finish gives a partition, which is not counted, its replicas. If they change anyway, so may the preferred leader.
func (p *Planner) finish(part *Partition, replicas []int32) {
	if !slices.Equal(replicas, part.Replicas) {
		leader := cheapest(p.resolve(replicas), func(b *broker) (cost, bool) {
			return cost{penalty(b.Down), penalty(b.Cordoned || b.Exhausted), b.topics[part.Topic].Leaders, b.all.Leaders}, true
		})
		part.Replicas = WithLeader(replicas, leader.ID)
	}
	p.count(part, 1)
}

func (p *Planner) resolve(ids []int32) (brokers []*broker) {
	for _, id := range ids {
		brokers = append(brokers, p.broker(id))
	}
	return brokers
}
