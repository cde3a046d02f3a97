package assign

import (
	"cmp"
	"slices"
	"strings"
)

// Uniform balances partitions as evenly as the subscriptions allow, and moves as few as that permits.
func Uniform(members []Member, partitions map[ID]int32) map[string][]TopicPartition {
	u := newUniform(members, partitions)
	u.keep()
	if u.homogeneous() {
		u.shed()
	}
	u.fill()
	u.balance()
	out := map[string][]TopicPartition{}
	for i, m := range u.members {
		if len(u.given[i]) > 0 {
			slices.SortFunc(u.given[i], Compare)
			out[m.ID] = u.given[i]
		}
	}
	return out
}

// uniform is an assignment in progress. Members are identified by their index in members, which is sorted by ID.
type uniform struct {
	members    []Member
	partitions map[ID]int32
	readers    map[ID][]int
	given      [][]TopicPartition
	taken      map[TopicPartition]bool
	had        map[TopicPartition]int // previous owner, if it is still eligible
	total      int
}

func newUniform(members []Member, partitions map[ID]int32) *uniform {
	u := &uniform{
		members: slices.Clone(members), partitions: partitions, given: make([][]TopicPartition, len(members)),
		taken: map[TopicPartition]bool{}, had: map[TopicPartition]int{},
	}
	slices.SortFunc(u.members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	u.readers = readers(u.members, partitions)
	for t := range u.readers {
		u.total += int(partitions[t])
	}
	return u
}

// keep gives each member the current partitions that it is still eligible for.
func (u *uniform) keep() {
	for i, m := range u.members {
		for _, tp := range m.Has {
			if tp.Partition >= 0 && tp.Partition < u.partitions[tp.Topic] && !u.taken[tp] && slices.Contains(u.readers[tp.Topic], i) {
				u.taken[tp] = true
				u.had[tp] = i
				u.given[i] = append(u.given[i], tp)
			}
		}
	}
}

func (u *uniform) homogeneous() bool {
	for _, of := range u.readers {
		if len(of) != len(u.members) {
			return false
		}
	}
	return true
}

// shed unassigns partitions above each member's quota. It needs identical subscriptions, where the quota is known.
func (u *uniform) shed() {
	if len(u.members) == 0 {
		return
	}
	share, extra := u.total/len(u.members), u.total%len(u.members)
	for i, has := range u.given {
		limit := share
		if len(has) > share && extra > 0 {
			limit++
			extra--
		}
		for len(has) > limit {
			delete(u.taken, has[len(has)-1])
			has = has[:len(has)-1]
		}
		u.given[i] = has
	}
}

// fill assigns each unassigned partition to its least loaded subscriber, starting with the topics that have the fewest
// subscribers.
func (u *uniform) fill() {
	topics := sortedTopics(u.readers)
	slices.SortStableFunc(topics, func(a, b ID) int { return cmp.Compare(len(u.readers[a]), len(u.readers[b])) })
	for _, t := range topics {
		for p := range u.partitions[t] {
			tp := TopicPartition{t, p}
			if u.taken[tp] {
				continue
			}
			u.taken[tp] = true
			to := u.poorest(t)
			u.given[to] = append(u.given[to], tp)
		}
	}
}

// leastLoaded returns the topic's first subscriber with the fewest partitions.
func (u *uniform) poorest(t ID) int {
	return slices.MinFunc(u.readers[t], func(a, b int) int { return cmp.Compare(len(u.given[a]), len(u.given[b])) })
}

// balance moves single partitions, most recently assigned first, until A2 and A4 hold. It terminates because each move
// either lowers the sum of the squared counts, or keeps that sum and returns a partition to its previous owner.
func (u *uniform) balance() {
	for moved := true; moved; {
		moved = false
		for i := range u.given {
			for at := len(u.given[i]) - 1; at >= 0; at-- {
				tp := u.given[i][at]
				if to, ok := u.better(i, tp); ok {
					u.given[i] = slices.Delete(u.given[i], at, at+1)
					u.given[to] = append(u.given[to], tp)
					moved = true
				}
			}
		}
	}
}

// betterOwner returns the member that should take tp from member i: its previous owner if that has fewer partitions
// than i, or a subscriber with at least two fewer.
func (u *uniform) better(i int, tp TopicPartition) (to int, ok bool) {
	if had, ok := u.had[tp]; ok && len(u.given[had]) < len(u.given[i]) {
		return had, true
	}
	to = u.poorest(tp.Topic)
	return to, len(u.given[to])+1 < len(u.given[i])
}
