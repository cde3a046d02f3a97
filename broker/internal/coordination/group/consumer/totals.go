package consumer

import (
	"cmp"
	"container/heap"
	"slices"
	"time"
)

// totals sums up the members, so that a step for one member need not visit the others. A step calls recount after it has
// changed a member.
type totals struct {
	bytes   int64
	topics  map[string]int // subscribers by name
	regexes map[string]int
	stable  map[int32]int // stable members by epoch
	due     dueQueue
}

// contribution is what the totals hold of one member.
type contribution struct {
	bytes  int64
	topics []string
	regex  string
	stable bool
	epoch  int32
	due    time.Time // zero if the member is not in the queue
}

func newTotals() totals {
	return totals{topics: map[string]int{}, regexes: map[string]int{}, stable: map[int32]int{}}
}

func (t *totals) recount(m *Member) {
	now := contribution{bytes: m.bytes(), topics: m.topics, regex: m.regex, stable: m.state == stable, epoch: m.epoch}
	for _, at := range m.deadlines() {
		if !at.IsZero() && (now.due.IsZero() || at.Before(now.due)) {
			now.due = at
		}
	}
	t.replace(m, now)
}

// replace replaces a member's contribution. The zero value is that of a member that has left.
func (t *totals) replace(m *Member, now contribution) {
	was := m.counted
	m.counted = now
	t.bytes += now.bytes - was.bytes
	sameTopics := slices.Equal(was.topics, now.topics)
	for i, c := range []contribution{was, now} {
		delta := 2*i - 1
		for n := 0; !sameTopics && n < len(c.topics); n++ {
			count(t.topics, c.topics[n], delta)
		}
		if c.regex != "" {
			count(t.regexes, c.regex, delta)
		}
		if c.stable {
			count(t.stable, c.epoch, delta)
		}
	}
	switch {
	case was.due.Equal(now.due):
	case was.due.IsZero():
		heap.Push(&t.due, m)
	case now.due.IsZero():
		heap.Remove(&t.due, m.queued)
	default:
		heap.Fix(&t.due, m.queued)
	}
}

// count changes a count, and removes one that reaches zero.
func count[K comparable](counts map[K]int, key K, delta int) {
	if counts[key] += delta; counts[key] == 0 {
		delete(counts, key)
	}
}

// dueQueue is a heap of the members by their first deadline.
type dueQueue []*Member

func (q dueQueue) Len() int { return len(q) }
func (q dueQueue) Less(i, j int) bool {
	return cmp.Or(q[i].counted.due.Compare(q[j].counted.due), cmp.Compare(q[i].id, q[j].id)) < 0
}

func (q dueQueue) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].queued, q[j].queued = i, j
}

func (q *dueQueue) Push(m any) {
	m.(*Member).queued = len(*q)
	*q = append(*q, m.(*Member))
}

func (q *dueQueue) Pop() any {
	last := len(*q) - 1
	m := (*q)[last]
	*q = slices.Delete(*q, last, last+1)
	return m
}
