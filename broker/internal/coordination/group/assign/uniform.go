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
		if len(u.assignment[i]) > 0 {
			slices.SortFunc(u.assignment[i], Compare)
			out[m.ID] = u.assignment[i]
		}
	}
	return out
}

// uniform is an assignment in progress. Members are identified by their index in members, which is sorted by ID.
type uniform struct {
	members     []Member
	partitions  map[ID]int32
	subscribers map[ID][]int
	assignment  [][]TopicPartition
	taken       map[TopicPartition]bool
	previous    map[TopicPartition]int // previous owner, if it is still eligible
	total       int
	cursors     map[ID]cursor // of leastLoaded; valid while no member loses a partition
}

func newUniform(members []Member, partitions map[ID]int32) *uniform {
	u := &uniform{
		members: slices.Clone(members), partitions: partitions, assignment: make([][]TopicPartition, len(members)),
		taken: map[TopicPartition]bool{}, previous: map[TopicPartition]int{}, cursors: map[ID]cursor{},
	}
	slices.SortFunc(u.members, func(a, b Member) int { return strings.Compare(a.ID, b.ID) })
	u.subscribers = subscribers(u.members, partitions)
	for t := range u.subscribers {
		u.total += int(partitions[t])
	}
	return u
}

// keep gives each member the current partitions that it is still eligible for.
func (u *uniform) keep() {
	for i, m := range u.members {
		for _, tp := range m.Current {
			_, subscribes := slices.BinarySearch(u.subscribers[tp.Topic], i)
			if subscribes && tp.Partition >= 0 && tp.Partition < u.partitions[tp.Topic] && !u.taken[tp] {
				u.taken[tp] = true
				u.previous[tp] = i
				u.assignment[i] = append(u.assignment[i], tp)
			}
		}
	}
}

func (u *uniform) homogeneous() bool {
	for _, of := range u.subscribers {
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
	quota, extra := u.total/len(u.members), u.total%len(u.members)
	for i, has := range u.assignment {
		limit := quota
		if len(has) > quota && extra > 0 {
			limit++
			extra--
		}
		for len(has) > limit {
			delete(u.taken, has[len(has)-1])
			has = has[:len(has)-1]
		}
		u.assignment[i] = has
	}
}

// fill assigns each unassigned partition to its least loaded subscriber, starting with the topics that have the fewest
// subscribers.
func (u *uniform) fill() {
	topics := sortedTopics(u.subscribers)
	slices.SortStableFunc(topics, func(a, b ID) int { return cmp.Compare(len(u.subscribers[a]), len(u.subscribers[b])) })
	for _, t := range topics {
		for p := range u.partitions[t] {
			tp := TopicPartition{t, p}
			if u.taken[tp] {
				continue
			}
			u.taken[tp] = true
			to := u.leastLoaded(t)
			u.assignment[to] = append(u.assignment[to], tp)
		}
	}
}

// cursor is a position among a topic's subscribers. None has fewer partitions than least, and those before at have more.
type cursor struct{ least, at int }

// leastLoaded returns the topic's first subscriber with the fewest partitions. It resumes its last search.
func (u *uniform) leastLoaded(t ID) int {
	all, load := u.subscribers[t], func(member int) int { return len(u.assignment[member]) }
	c := u.cursors[t]
	for c.at < len(all) && load(all[c.at]) > c.least {
		c.at++
	}
	if c.at == len(all) {
		first := slices.MinFunc(all, func(a, b int) int { return cmp.Compare(load(a), load(b)) })
		c = cursor{load(first), slices.Index(all, first)}
	}
	u.cursors[t] = c
	return all[c.at]
}

// balance moves single partitions, most recently assigned first, until A2 and A4 hold. It terminates because each move
// either lowers the sum of the squared counts, or keeps that sum and returns a partition to its previous owner.
func (u *uniform) balance() {
	for moved := true; moved; {
		moved = false
		for i := range u.assignment {
			for at := len(u.assignment[i]) - 1; at >= 0; at-- {
				tp := u.assignment[i][at]
				if to, ok := u.betterOwner(i, tp); ok {
					u.assignment[i] = slices.Delete(u.assignment[i], at, at+1)
					u.assignment[to] = append(u.assignment[to], tp)
					moved = true
					clear(u.cursors)
				}
			}
		}
	}
}

// betterOwner returns the member that should take tp from member i: its previous owner if that has fewer partitions
// than i, or a subscriber with at least two fewer.
func (u *uniform) betterOwner(i int, tp TopicPartition) (to int, ok bool) {
	if had, ok := u.previous[tp]; ok && len(u.assignment[had]) < len(u.assignment[i]) {
		return had, true
	}
	to = u.leastLoaded(tp.Topic)
	return to, len(u.assignment[to])+1 < len(u.assignment[i])
}
