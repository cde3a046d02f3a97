package commit

import (
	"cmp"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/internal/diskmodel"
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

// grouper decides which entries form the next group. It does no I/O.
type grouper struct {
	// maxBytes is the hard limit of a group: the size of the largest frame that the files can take (fitGroups).
	maxBytes int64
	// budget is the soft limit: an estimate of the bytes that the disk flushes in the target time. It never exceeds
	// ceiling.
	budget, ceiling int64
	// taken is the size of a frame that holds all of the last group's batches.
	taken int64
	// bulk counts the groups since a light log was last queued.
	bulk int
	// capped means that maxBytes limited the last group, and entries remained in the queue.
	capped bool

	// plan is the disk model while that has a plan, and otherwise nil. The plan selects logs whose batches are placed,
	// and so written only once. The next group may take turns of those logs, as computed at the time granted.
	plan    *diskmodel.Model
	turns   int
	granted time.Time

	// last holds each log's bytes in its latest group, while the load is heavy.
	last map[uint64]int64

	// The remaining fields are scratch space for take.
	backlogs []backlog      // in the order of their oldest entries
	index    map[uint64]int // log ID to index in backlogs
	owners   []int          // index in the queue to index in backlogs
	light    []*backlog
}

// backlog is what one log has in the queue.
type backlog struct {
	log     uint64
	bytes   int64
	entries int
	// load is bytes plus the log's bytes in its latest group. Without those, a busy log would look light just after
	// its turn.
	load int64
	// quota is how many bytes the next group may take from this log, and taken is how many it has taken.
	quota, taken int64
	// held means that the disk model's plan makes the log wait for a later group.
	held bool
}

// tiny reports whether the log has only tiny batches, which pile up behind a long group.
func (b *backlog) tiny() bool { return b.bytes <= int64(b.entries)*(entrySize+tinyBatch) }

func newGrouper(maxBytes int64) grouper {
	return grouper{maxBytes: maxBytes, ceiling: maxBytes, budget: min(maxBytes, minBudget),
		last: map[uint64]int64{}, index: map[uint64]int{}}
}

func sizeInFrame(e *Entry) int64 { return entrySize + int64(len(e.Batch)) }

// groupBytes returns the size of a group's batches, and of those that are placed.
func groupBytes(group []Entry) (all, placed int64) {
	for i := range group {
		n := int64(len(group[i].Batch))
		all += n
		if group[i].Placed {
			placed += n
		}
	}
	return all, placed
}

// limit returns the size of a full group.
func (g *grouper) limit() int64 { return min(g.budget, g.maxBytes) }

// follow applies the disk model's plan to the next group.
func (g *grouper) follow(m *diskmodel.Model, clock func() time.Time) {
	g.plan = nil
	if m.Interval() > 0 {
		now := clock()
		g.plan = m
		g.turns = m.Turns(now.Sub(g.granted))
		g.granted = now
	}
}

// take moves a group from the queue to dst: at least the oldest entry, and each log's entries in order.
//
// If the queue does not fit, the logs take turns, oldest first, each with all that it has queued. A small group then
// still has large portions, which are cheaper to write. The lightest logs need not wait for their turn. With
// default batches on 200 partitions, turns give a fifth more throughput than the order of arrival.
func (g *grouper) take(dst, queue []Entry) (group, rest []Entry) {
	// A small queue becomes the group as it is, because choosing among its entries would gain nothing.
	g.taken = frameHeader
	g.capped = false
	for i := 0; i < len(queue) && g.taken < smallGroup; i++ {
		g.taken += sizeInFrame(&queue[i])
	}
	if g.plan == nil && g.taken < min(smallGroup, g.limit()) {
		g.endBulk()
		clear(g.last)
		dst = append(dst, queue...)
		clear(queue)
		return dst, queue[:0]
	}

	// Give each log a quota. Light logs get up to a sixteenth of the group, and the others share the rest. Both
	// steps leave enough space for the oldest entry.
	g.count(queue)
	g.hold()
	first := sizeInFrame(&queue[0])
	available := g.limit() - frameHeader
	overtaken := g.overtake(min(available/16, g.maxBytes-frameHeader-first))
	g.takeTurns(max(available-overtaken, first))

	// Move the entries that fit their log's quota. Once one entry of a log stays behind, its quota drops to zero, so
	// that no later entry of that log passes it.
	g.taken = frameHeader
	rest = queue[:0]
	for i := range queue {
		b, size := &g.backlogs[g.owners[i]], sizeInFrame(&queue[i])
		if b.taken+size > b.quota || len(dst) == maxEntries {
			b.quota = 0
			rest = append(rest, queue[i])
			continue
		}
		dst = append(dst, queue[i])
		b.taken += size
		g.taken += size
	}

	for _, b := range g.backlogs {
		if b.taken > 0 {
			g.last[b.log] = b.taken
		}
	}
	g.capped = len(rest) > 0 && g.budget > g.maxBytes && (g.plan == nil || g.turns >= 0)
	clear(queue[len(rest):])
	return dst, rest
}

// count divides the queue into backlogs, and notes whether a light log has one.
func (g *grouper) count(queue []Entry) {
	clear(g.index)
	g.backlogs, g.owners = g.backlogs[:0], g.owners[:0]
	for i := range queue {
		n, known := g.index[queue[i].Log]
		if !known {
			n = len(g.backlogs)
			g.index[queue[i].Log] = n
			g.backlogs = append(g.backlogs, backlog{log: queue[i].Log})
		}
		g.owners = append(g.owners, n)
		g.backlogs[n].bytes += sizeInFrame(&queue[i])
		g.backlogs[n].entries++
	}

	g.bulk++
	for i := range g.backlogs {
		b := &g.backlogs[i]
		b.load = b.bytes
		if !b.tiny() {
			b.load += g.last[b.log]
		}
		if b.tiny() || b.load <= 2*(entrySize+lightBytes) {
			g.endBulk()
		}
	}
}

// hold applies the plan's turns. Of the logs that the plan writes once, the oldest g.turns may join this group, and
// hold marks the others.
func (g *grouper) hold() {
	for i := 0; g.plan != nil && i < len(g.backlogs); i++ {
		if b := &g.backlogs[i]; g.plan.Once(b.log) {
			b.held = g.turns <= 0
			g.turns--
		}
	}
}

// endBulk notes that a light log is being written. The budget follows the shorter target at once, because each group
// that it took to adapt would delay that log.
func (g *grouper) endBulk() {
	if g.bulk > mixedGroups {
		g.setBudget(g.budget / int64(bulkGroupTime/groupTime))
	}
	g.bulk = 0
}

// overtake gives the lightest logs quotas of at most available bytes in total, and returns that total. Logs of
// similar load do not overtake each other. Without this rule, a small producer beside a bulk load waits 3.5 times as
// long.
func (g *grouper) overtake(available int64) (used int64) {
	heaviest := slices.MaxFunc(g.backlogs, func(a, b backlog) int { return cmp.Compare(a.load, b.load) }).load
	g.light = g.light[:0]
	for i := range g.backlogs {
		if b := &g.backlogs[i]; !b.held && (b.tiny() || b.load <= heaviest/8) {
			g.light = append(g.light, b)
		}
	}

	slices.SortStableFunc(g.light, func(a, b *backlog) int { return cmp.Compare(a.load, b.load) })
	for _, b := range g.light {
		if used+b.bytes <= available {
			b.quota = b.bytes
			used += b.bytes
		}
	}
	return used
}

// takeTurns divides the available bytes among the other logs, oldest first. It does not split a backlog to fill a
// small remainder.
func (g *grouper) takeTurns(available int64) {
	for i, least := 0, available/4; i < len(g.backlogs); i++ {
		b := &g.backlogs[i]
		if b.quota > 0 || b.held {
			continue
		}
		if b.bytes > available && available < least {
			return
		}
		b.quota = min(b.bytes, available)
		available -= b.quota
	}
}

// observe adjusts the budget to the duration of the last group. It ignores groups that are much smaller than they
// could have been. If groups always had the largest size instead, a small producer beside a bulk load would wait
// five times as long.
func (g *grouper) observe(took time.Duration) {
	if g.taken < g.limit()/2 {
		return
	}
	target := groupTime
	if g.bulk > mixedGroups {
		target = bulkGroupTime
	}

	// Move a quarter of the way to the size that would have met the target. One fast flush counts for at most twice
	// the budget.
	fits := int64(float64(g.taken) * float64(target) / float64(max(took, time.Microsecond)))
	g.setBudget((3*g.budget + min(fits, 2*g.budget)) / 4)
}

func (g *grouper) setBudget(bytes int64) { g.budget = min(max(bytes, minBudget), g.ceiling) }
