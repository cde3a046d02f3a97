package placement

import (
	"cmp"
	"maps"
	"math"
	"slices"
)

// usageTolerance is how far the used shares of two disks may differ before replicas are swapped (P6).
const usageTolerance = 0.10

// Balance evens out the given partitions, which have been added, with few moves. Replicas on brokers that are down or
// cordoned stay in place. It returns the brokers that get less than their share because they lack room.
func (p *Planner) Balance(parts []Partition) (full []int32) {
	bySize := pointers(parts)
	slices.SortStableFunc(bySize, largerFirst)
	// This ends: each step improves one of P3 to P6 and worsens none before it, except that P4 comes first here.
	lacking := map[int32]bool{}
	for moved := true; moved; {
		moved = false
		clear(lacking)
		for _, part := range bySize {
			for p.moveReplica(part, nil, lacking) {
				moved = true
			}
		}
		moved = moved || p.evenDisks(bySize)
	}
	p.BalanceLeaders(parts)
	return slices.Sorted(maps.Keys(lacking))
}

// BalanceLeaders evens out the preferred leaders of the given partitions, which copies nothing.
func (p *Planner) BalanceLeaders(parts []Partition) {
	for moved := true; moved; {
		moved = false
		for n := range parts {
			moved = p.moveLeader(&parts[n]) || moved
		}
	}
}

func pointers(parts []Partition) []*Partition {
	all := make([]*Partition, len(parts))
	for n := range parts {
		all[n] = &parts[n]
	}
	return all
}

func largerFirst(a, b *Partition) int { return cmp.Compare(b.Bytes, a.Bytes) }

// movable reports whether balancing may take replicas from the broker, and open whether it may give it some.
func (b *broker) movable() bool { return !b.Down && !b.Cordoned }
func (b *broker) open() bool    { return b.movable() && !b.Exhausted }

// narrows reports whether moving one of a topic's replicas or leaders improves the balance, given how many more the
// source has than the destination, of the topic and in total.
func narrows(ofTopic, total int) bool { return ofTopic > 1 || ofTopic == 1 && total > 1 }

// moveReplica moves one replica of a partition to a less used rack, off a disk that is over the limit, or to a broker
// with fewer replicas, and reports whether it did. It records in lacking the brokers that only lacked room. With
// goals, the move must serve one.
func (p *Planner) moveReplica(part *Partition, goals *Goals, lacking map[int32]bool) bool {
	sources := p.resolve(part.Replicas)
	if goals != nil { // no later move evens out the sources, so the one with the most replicas gives
		slices.SortStableFunc(sources, func(a, b *broker) int {
			return cmp.Or(b.topics[part.Topic].Replicas-a.topics[part.Topic].Replicas, b.all.Replicas-a.all.Replicas)
		})
	}
	for _, from := range sources {
		rest := Without(part.Replicas, from.ID)
		here, overfull := p.inRack(rest, from.Rack), from.Total > 0 && from.after > from.limit && part.Bytes > 0
		overfull = overfull && (goals == nil || slices.Contains(goals.Relieve, from.ID))
		if !from.movable() && (from.Down || goals == nil || !overfull) { // a goal may name a cordoned broker
			continue
		}
		to := cheapest(p.brokers, func(b *broker) (cost, bool) {
			if !b.movable() || slices.Contains(part.Replicas, b.ID) || (goals != nil && (b.Emptied || p.hasShare(b))) {
				return cost{}, false
			}
			there, ofTopic := p.inRack(rest, b.Rack), b.topics[part.Topic].Replicas
			fewer := narrows(from.topics[part.Topic].Replicas-ofTopic, from.all.Replicas-b.all.Replicas)
			fewer = fewer && (goals == nil || slices.Contains(goals.Fill, b.ID))
			spreads := there < here && (goals == nil || goals.Racks)
			if there > here || !spreads && !overfull && !fewer {
				return cost{}, false
			}
			if b.Exhausted || !b.fits(part) {
				lacking[b.ID] = true
				return cost{}, false
			}
			return cost{there, ofTopic, b.all.Replicas}, true
		})
		if to != nil {
			p.replace(part, from, to)
			return true
		}
	}
	return false
}

func (p *Planner) replace(part *Partition, from, to *broker) {
	replicas := slices.Clone(part.Replicas)
	replicas[slices.Index(replicas, from.ID)] = to.ID
	p.Assign(part, replicas)
}

// gap returns how much larger the used share of one disk will be than that of another.
func gap(full, empty *broker) float64 {
	return float64(full.after)/float64(full.Total) - float64(empty.after)/float64(empty.Total)
}

// evenDisks swaps replicas between disks whose usage differs too much (P6), and reports whether it did. The partitions
// are sorted by size, largest first.
func (p *Planner) evenDisks(parts []*Partition) (swapped bool) {
	known := slices.DeleteFunc(slices.Clone(p.brokers), func(b *broker) bool { return !b.open() || b.Total <= 0 })
	for _, full := range known {
		for _, empty := range known {
			if gap(full, empty) > usageTolerance {
				swapped = p.swapBetween(parts, full, empty) || swapped
			}
		}
	}
	return swapped
}

// swapBetween pairs the largest replicas of one broker with the smallest of another. Pairs within a topic come first;
// between topics, only surplus replicas can be swapped without worsening P5.
func (p *Planner) swapBetween(parts []*Partition, full, empty *broker) (swapped bool) {
	small := map[string][]*Partition{} // by topic, smallest first
	var surplus []*Partition
	for _, part := range slices.Backward(parts) {
		if p.canMove(part, empty, full) {
			small[part.Topic] = append(small[part.Topic], part)
			surplus = append(surplus, part)
		}
	}
	hasSurplus := func(part *Partition, from, to *broker) bool {
		return from.topics[part.Topic].Replicas > to.topics[part.Topic].Replicas
	}
	for _, large := range parts {
		if gap(full, empty) <= usageTolerance {
			break
		}
		if !p.canMove(large, full, empty) {
			continue
		}
		ofTopic := skipWhile(small[large.Topic], func(s *Partition) bool { return !p.canMove(s, empty, full) })
		small[large.Topic] = ofTopic
		surplus = skipWhile(surplus, func(s *Partition) bool { return !p.canMove(s, empty, full) || !hasSurplus(s, empty, full) })
		if len(ofTopic) > 0 && p.swap(large, ofTopic[0], full, empty) ||
			len(surplus) > 0 && hasSurplus(large, full, empty) && p.swap(large, surplus[0], full, empty) {
			swapped = true
		}
	}
	return swapped
}

func skipWhile(parts []*Partition, skip func(*Partition) bool) []*Partition {
	for len(parts) > 0 && skip(parts[0]) {
		parts = parts[1:]
	}
	return parts
}

// canMove reports whether a partition has a replica on one broker that P3 and P4 allow on another.
func (p *Planner) canMove(part *Partition, from, to *broker) bool {
	if !slices.Contains(part.Replicas, from.ID) || slices.Contains(part.Replicas, to.ID) || !to.fits(part) {
		return false
	}
	if from.Rack == to.Rack {
		return true
	}
	rest := Without(part.Replicas, from.ID)
	return p.inRack(rest, to.Rack) <= p.inRack(rest, from.Rack)
}

// swap exchanges two replicas if that narrows the gap between the disks by enough to be worth the copying.
func (p *Planner) swap(large, small *Partition, full, empty *broker) bool {
	gain := large.Bytes - small.Bytes
	before := gap(full, empty)
	after := before - float64(gain)/float64(full.Total) - float64(gain)/float64(empty.Total)
	if gain <= small.Bytes/2 || math.Abs(after) >= before-1e-9 {
		return false
	}
	p.replace(large, full, empty)
	p.replace(small, empty, full)
	return true
}

// moveLeader makes a replica on a broker with fewer preferred leaders the first, and reports whether it did.
func (p *Planner) moveLeader(part *Partition) bool {
	from := p.broker(part.Replicas[0])
	for _, to := range p.resolve(part.Replicas[1:]) {
		if to.open() && narrows(from.topics[part.Topic].Leaders-to.topics[part.Topic].Leaders, from.all.Leaders-to.all.Leaders) {
			p.Assign(part, WithLeader(part.Replicas, to.ID))
			return true
		}
	}
	return false
}
