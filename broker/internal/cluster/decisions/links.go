package decisions

import (
	"cmp"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Link says that broker From cannot connect to broker To, although the controller reaches both.
type Link struct{ From, To int32 }

// Bypass routes around cut links. It picks one end of each link, and moves that broker's leadership to other in-sync
// replicas, so that all leaders and coordinators reach each other. A follower that cannot reach its leader leaves the
// ISR. A partition whose ISR has no other member keeps its leader.
func (r Policy) Bypass(i *meta.Image, links []Link) []meta.Change {
	c := r.on(i)
	links = slices.DeleteFunc(slices.Clone(links), func(l Link) bool { return l.From == l.To || !c.alive(l.From) || !c.alive(l.To) })
	bypassed := coverLinks(links)
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas.All() {
			if slices.Contains(bypassed, at.Leader) {
				at.Leader = c.bestConnected(at, bypassed, links)
			}
			cutOff := slices.DeleteFunc(slices.Clone(at.ISR), func(b int32) bool { return !slices.Contains(links, Link{b, at.Leader}) })
			if at.Leader != t.Replicas.At(p).Leader || len(cutOff) > 0 {
				at.ISR, at.Eligible = minus(at.ISR, cutOff), append(slices.Clone(at.Eligible), cutOff...)
				c.set(t, int32(p), at)
			}
		}
	}
	return c.changes()
}

// coverLinks returns brokers that together touch every link: first the one with most cut peers, and among equals the one
// with the highest ID. The result does not depend on which end has reported a link.
func coverLinks(links []Link) (brokers []int32) {
	pairs := map[Link]bool{}
	for _, l := range links {
		pairs[Link{min(l.From, l.To), max(l.From, l.To)}] = true
	}
	for len(pairs) > 0 {
		degree := map[int32]int{}
		for l := range pairs {
			degree[l.From]++
			degree[l.To]++
		}
		worst := slices.MaxFunc(slices.Collect(maps.Keys(degree)), func(a, b int32) int {
			return cmp.Or(cmp.Compare(degree[a], degree[b]), cmp.Compare(a, b))
		})
		brokers = append(brokers, worst)
		maps.DeleteFunc(pairs, func(l Link, _ bool) bool { return l.From == worst || l.To == worst })
	}
	return brokers
}

// bestConnected returns the in-sync replica, not one of bypassed, that most of the ISR can reach; or the current leader.
func (c *change) bestConnected(at meta.Replicas, bypassed []int32, links []Link) int32 {
	best, fewest := at.Leader, len(at.ISR)
	for _, b := range at.Brokers {
		if !slices.Contains(at.ISR, b) || !c.alive(b) || c.fitness(b) != healthy || slices.Contains(bypassed, b) {
			continue
		}
		cut := 0
		for _, follower := range at.ISR {
			if slices.Contains(links, Link{follower, b}) || slices.Contains(links, Link{b, follower}) {
				cut++
			}
		}
		if cut < fewest {
			best, fewest = b, cut
		}
	}
	return best
}
