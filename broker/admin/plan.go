package admin

import (
	"cmp"
	"slices"
)

// plan assigns replicas to brokers. It keeps existing replicas where it can, since they need no replication. It
// balances each topic first, and the total load second.
type plan struct {
	racks map[int32]string // by broker; only these brokers may receive replicas
	all   loads
	of    map[string]loads // by topic
}

type loads map[int32]*load

// load is a broker's number of replicas and of preferred leaderships.
type load struct{ replicas, leads int }

func newPlan(racks map[int32]string, all []Assignment) *plan {
	p := &plan{racks: racks, all: loads{}, of: map[string]loads{}}
	for _, at := range all {
		p.count(at.Topic, at.Replicas, 1)
	}
	return p
}

func (s loads) on(broker int32) *load {
	if s[broker] == nil {
		s[broker] = new(load)
	}
	return s[broker]
}

func (p *plan) count(topic string, at []int32, by int) {
	if p.of[topic] == nil {
		p.of[topic] = loads{}
	}
	for i, b := range at {
		for _, s := range []loads{p.of[topic], p.all} {
			if s.on(b).replicas += by; i == 0 {
				s.on(b).leads += by
			}
		}
	}
}

// compare orders two brokers by one measure of their load.
func (p *plan) compare(topic string, a, b int32, what func(*load) int) int {
	of := p.of[topic]
	return cmp.Or(cmp.Compare(what(of.on(a)), what(of.on(b))), cmp.Compare(what(p.all.on(a)), what(p.all.on(b))))
}

// improves reports whether moving one partition from a to b narrows the gap between their loads.
func (p *plan) improves(topic string, a, b int32, what func(*load) int) bool {
	of := p.of[topic]
	more := what(of.on(a)) - what(of.on(b))
	return more > 1 || more == 1 && what(p.all.on(a))-what(p.all.on(b)) > 1
}

func replicaCount(s *load) int { return s.replicas }
func leaderCount(s *load) int  { return s.leads }

// place returns factor replicas for a partition that is now on the brokers old. There must be at least factor brokers.
func (p *plan) place(topic string, old []int32, factor int) []int32 {
	p.count(topic, old, -1)
	at := slices.DeleteFunc(slices.Clone(old), func(b int32) bool { _, may := p.racks[b]; return !may })
	for len(at) > factor {
		at = slices.Delete(at, p.dropIndex(topic, at), p.dropIndex(topic, at)+1)
	}
	for len(at) < factor {
		b, _ := p.next(topic, at, at)
		at = append(at, b)
	}
	if !slices.Equal(at, old) { // the partition changes anyway, so prefer the broker with the fewest leaderships
		first := slices.MinFunc(at, func(a, b int32) int { return p.compare(topic, a, b, leaderCount) })
		at = withLeader(at, first)
	}
	p.count(topic, at, 1)
	return at
}

// withLeader returns the replicas with first at the front.
func withLeader(at []int32, first int32) []int32 {
	return append([]int32{first}, slices.DeleteFunc(slices.Clone(at), func(b int32) bool { return b == first })...)
}

func (p *plan) inRack(at []int32, rack string) (n int) {
	for _, b := range at {
		if p.racks[b] == rack {
			n++
		}
	}
	return n
}

// dropIndex returns the index of the best replica to remove: the one in the most used rack, on the most loaded broker.
func (p *plan) dropIndex(topic string, at []int32) int {
	best := 0
	for i, b := range at {
		if cmp.Or(cmp.Compare(p.inRack(at, p.racks[b]), p.inRack(at, p.racks[at[best]])), p.compare(topic, b, at[best], replicaCount)) >= 0 {
			best = i
		}
	}
	return best
}

// next chooses a broker outside others for a replica that joins beside: the least loaded one in the least used rack.
func (p *plan) next(topic string, beside, others []int32) (next int32, found bool) {
	for b := range p.racks {
		if !slices.Contains(others, b) && (!found || cmp.Or(
			cmp.Compare(p.inRack(beside, p.racks[b]), p.inRack(beside, p.racks[next])),
			p.compare(topic, b, next, replicaCount), cmp.Compare(b, next)) < 0) {
			next, found = b, true
		}
	}
	return next, found
}

// balance evens out the load of the given partitions with few moves. Replicas on brokers outside p.racks stay in place.
func (p *plan) balance(all []Assignment) {
	for moved := true; moved; { // terminates, because every move reduces the imbalance
		moved = false
		for i := range all {
			for p.relieve(&all[i]) {
				moved = true
			}
		}
	}
	for moved := true; moved; {
		moved = false
		for i := range all {
			m := &all[i]
			for _, b := range m.Replicas[1:] {
				if _, may := p.racks[b]; may && p.improves(m.Topic, m.Replicas[0], b, leaderCount) {
					p.put(m, withLeader(m.Replicas, b))
					moved = true
					break
				}
			}
		}
	}
}

// relieve moves one replica of a partition to a less used rack or a less loaded broker, and reports whether it did.
func (p *plan) relieve(m *Assignment) bool {
	for i, from := range m.Replicas {
		rest := slices.Delete(slices.Clone(m.Replicas), i, i+1)
		to, found := p.next(m.Topic, rest, m.Replicas)
		if _, may := p.racks[from]; !may || !found {
			continue
		}
		here, there := p.inRack(rest, p.racks[from]), p.inRack(rest, p.racks[to])
		if there < here || there == here && p.improves(m.Topic, from, to, replicaCount) {
			at := slices.Clone(m.Replicas)
			at[i] = to
			p.put(m, at)
			return true
		}
	}
	return false
}

func (p *plan) put(m *Assignment, at []int32) {
	p.count(m.Topic, m.Replicas, -1)
	m.Replicas = at
	p.count(m.Topic, at, 1)
}
