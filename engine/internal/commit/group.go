package commit

import "time"

const (
	// groupTime is how long the flush of a group should take at most while there are small batches, because each waits
	// for the group in flight and then for its own. bulkGroupTime applies after mixedGroups groups without one: a
	// larger group spreads the cost of its syncs over more bytes.
	groupTime     = 20 * time.Millisecond
	bulkGroupTime = 60 * time.Millisecond
	mixedGroups   = 16
	// minBudget is the floor of a group's size under load. Smaller groups would not make a disk with slow syncs any
	// faster.
	minBudget = 4 << 20
	// smallBatch is the size up to which a batch overtakes the backlog of other logs.
	smallBatch = 16 << 10
)

// queueLimit returns the queue size limit for a new batch of n bytes. Part of the queue is reserved for small batches.
func queueLimit(queueBytes int64, n int) int64 {
	if n > smallBatch {
		return queueBytes - queueBytes/16
	}
	return queueBytes
}

// grouper decides which entries form the next group. It is pure.
type grouper struct {
	maxBytes int64           // maximum size of a frame that holds all of a group's batches
	budget   int64           // estimated bytes that the disk flushes in the target time; at most maxBytes
	taken    int64           // bytes of the last group
	bulk     int             // groups since the last small batch
	waiting  map[uint64]bool // logs with an entry that stays in the queue
}

func newGrouper(maxBytes int64) grouper {
	return grouper{maxBytes: maxBytes, budget: min(maxBytes, minBudget), waiting: map[uint64]bool{}}
}

// resize changes the maximum size of a frame.
func (g *grouper) resize(maxBytes int64) {
	g.maxBytes, g.budget = maxBytes, min(max(g.budget, minBudget), maxBytes)
}

// take moves a group from the queue to dst: at least one entry, and those at the front that fit the budget. Small
// entries further back join them if no earlier entry of their log stays behind, so the order within each log is kept.
func (g *grouper) take(dst, queue []Entry) (group, rest []Entry) {
	limit := g.budget - g.budget/16
	g.taken, rest = frameHeader, queue[:0]
	clear(g.waiting)
	g.bulk++
	for i := range queue {
		e := &queue[i]
		size := g.taken + entrySize + int64(len(e.Batch))
		small := len(e.Batch) <= smallBatch
		if small {
			g.bulk = 0
		}
		if i > 0 && (len(dst) == maxEntries || small && size > g.budget) {
			rest = append(rest, queue[i:]...)
			break
		}
		if i == 0 || len(rest) == 0 && size <= limit || small && !g.waiting[e.Log] {
			dst, g.taken = append(dst, *e), size
		} else {
			g.waiting[e.Log] = true
			rest = append(rest, *e)
		}
	}
	clear(queue[len(rest):])
	return dst, rest
}

// observe adjusts the budget to the duration of the last group. It ignores groups that are much smaller than the
// budget.
func (g *grouper) observe(took time.Duration) {
	if g.taken < g.budget/2 {
		return
	}
	target := groupTime
	if g.bulk > mixedGroups {
		target = bulkGroupTime
	}
	fits := int64(float64(g.taken) * float64(target) / float64(max(took, time.Microsecond)))
	g.budget = min(max((3*g.budget+min(fits, 2*g.budget))/4, minBudget), g.maxBytes)
}
