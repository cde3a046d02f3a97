package commit

import (
	"cmp"
	"slices"
	"time"
)

const (
	// groupTime is how long the flush of a group should take at most while light logs are written, because each of their
	// batches waits for the group in flight and then for its own. bulkGroupTime applies after mixedGroups groups without
	// one: a larger group spreads the cost of its syncs over more bytes.
	groupTime     = 5 * time.Millisecond
	bulkGroupTime = 60 * time.Millisecond
	mixedGroups   = 16
	// minBudget is the floor of a group's size under load. Smaller groups would not make a disk with slow syncs any
	// faster.
	minBudget = 4 << 20
	// lightBytes is how much a log may have queued to count as light: one batch of the Java client's default size.
	lightBytes = 16 << 10
	// tinyBatch is the size up to which a batch may use the whole queue.
	tinyBatch = 4 << 10
)

// queueLimit returns the queue size limit for a new batch of n bytes. Parts of the queue are reserved for smaller batches.
func queueLimit(queueBytes int64, n int) int64 {
	switch {
	case n > lightBytes:
		return queueBytes - queueBytes/16
	case n > tinyBatch:
		return queueBytes - queueBytes/32
	}
	return queueBytes
}

// grouper decides which entries form the next group. It is pure.
type grouper struct {
	maxBytes int64 // maximum size of a frame that holds all of a group's batches
	budget   int64 // estimated bytes that the disk flushes in the target time
	ceiling  int64 // of the budget
	allowed  int64 // of the budget that a group may use, in 256ths; see setPressure
	taken    int64 // bytes of the last group
	bulk     int   // groups since the last light log
	cramped  bool  // the last group was limited by maxBytes, and left a backlog

	backlogs []backlog      // scratch
	index    map[uint64]int // of each log's backlog
}

// backlog is what one log has in the queue behind the front of a group.
type backlog struct {
	log       uint64
	bytes     int64
	entries   int
	overtakes bool
}

func newGrouper(maxBytes int64) grouper {
	return grouper{maxBytes: maxBytes, ceiling: maxBytes, budget: min(maxBytes, minBudget), allowed: 256, index: map[uint64]int{}}
}

// setPressure shrinks the groups as the commit log fills beyond half, to an eighth when it is full. The disk then gives
// more of its time to the checkpoint that frees the log, so producers slow down gradually instead of stopping.
func (g *grouper) setPressure(used, capacity int64) {
	g.allowed = min(max(512*(capacity-used)/capacity, 32), 256)
}

func sizeInFrame(e *Entry) int64 { return entrySize + int64(len(e.Batch)) }

// take moves a group from the queue to dst: at least one entry, and those at the front that fit the budget. The logs
// with the least in the queue then overtake the others, each with all its entries, so the order within a log is kept.
func (g *grouper) take(dst, queue []Entry) (group, rest []Entry) {
	budget := min(g.budget*g.allowed/256, g.maxBytes)
	front := 0
	for g.taken = frameHeader; front < min(len(queue), maxEntries); front++ {
		size := g.taken + sizeInFrame(&queue[front])
		if front > 0 && size > budget-budget/16 {
			break
		}
		g.taken = size
	}
	dst, rest = append(dst, queue[:front]...), queue[:0]
	if g.bulk++; g.taken < minBudget/16 || g.hasLightLog(queue) { // a small group is not worth the search
		g.bulk = 0
	}
	g.cramped = front < len(queue) && g.budget > g.maxBytes
	if front < len(queue) {
		g.chooseOvertakers(queue[front:], min(max(budget-g.taken, budget/16), g.maxBytes-g.taken), maxEntries-front)
	}
	for _, e := range queue[front:] {
		if g.backlogs[g.index[e.Log]].overtakes {
			dst, g.taken = append(dst, e), g.taken+sizeInFrame(&e)
		} else {
			rest = append(rest, e)
		}
	}
	clear(queue[len(rest):])
	return dst, rest
}

// hasLightLog reports whether some log has little in the queue, or only tiny batches, which pile up behind a long group.
func (g *grouper) hasLightLog(queue []Entry) bool {
	g.count(queue)
	return slices.ContainsFunc(g.backlogs, func(b backlog) bool {
		return b.bytes <= max(entrySize+lightBytes, int64(b.entries)*(entrySize+tinyBatch))
	})
}

// count fills backlogs and index.
func (g *grouper) count(entries []Entry) {
	clear(g.index)
	g.backlogs = g.backlogs[:0]
	for i := range entries {
		n, known := g.index[entries[i].Log]
		if !known {
			n = len(g.backlogs)
			g.index[entries[i].Log], g.backlogs = n, append(g.backlogs, backlog{log: entries[i].Log})
		}
		g.backlogs[n].bytes += sizeInFrame(&entries[i])
		g.backlogs[n].entries++
	}
}

// chooseOvertakers marks the smallest backlogs that together fit into the room.
func (g *grouper) chooseOvertakers(behind []Entry, room int64, entries int) {
	g.count(behind)
	slices.SortStableFunc(g.backlogs, func(a, b backlog) int { return cmp.Compare(a.bytes, b.bytes) })
	for i := range g.backlogs {
		b := &g.backlogs[i]
		room, entries = room-b.bytes, entries-b.entries
		g.index[b.log], b.overtakes = i, room >= 0 && entries >= 0
	}
}

// observe adjusts the budget to the duration of the last group. It ignores groups that are much smaller than they could
// have been.
func (g *grouper) observe(took time.Duration) {
	if g.taken < min(g.budget*g.allowed/256, g.maxBytes)/2 {
		return
	}
	target := groupTime
	if g.bulk > mixedGroups {
		target = bulkGroupTime
	}
	fits := int64(float64(g.taken) * float64(target) / float64(max(took, time.Microsecond)))
	g.budget = min(max((3*g.budget+min(fits, 2*g.budget))/4, minBudget), g.ceiling)
}
