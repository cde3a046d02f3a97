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

// grouper decides which entries form the next group. It is pure.
type grouper struct {
	maxBytes int64 // maximum size of a frame that holds all of a group's batches
	budget   int64 // estimated bytes that the disk flushes in the target time
	ceiling  int64 // of the budget
	taken    int64 // size of a frame that holds all of the last group's batches
	bulk     int   // groups since the last light log
	cramped  bool  // the last group was limited by maxBytes, and left a backlog

	plan    *diskmodel.Model // nil while it has no plan
	turns   int              // how many of the logs that it writes once the next group may take
	granted time.Time        // when turns was set

	last     map[uint64]int64 // each log's bytes in its latest group, while the load is heavy
	index    map[uint64]int   // scratch: of each log's backlog
	backlogs []backlog        // scratch: in the order of their oldest entries
	owners   []int            // scratch: the backlog of each queued entry
	light    []*backlog       // scratch
}

// backlog is what one log has in the queue.
type backlog struct {
	log     uint64
	bytes   int64
	entries int
	load    int64 // bytes, plus those in its latest group: a busy log has little queued just after its turn
	quota   int64 // bytes that the next group takes at most
	taken   int64
	held    bool // it is not the log's turn in the plan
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
		if all += n; group[i].Placed {
			placed += n
		}
	}
	return all, placed
}

// limit returns the size of a full group.
func (g *grouper) limit() int64 { return min(g.budget, g.maxBytes) }

// follow applies the disk model's plan to the next group.
func (g *grouper) follow(m *diskmodel.Model, clock func() time.Time) {
	if g.plan = nil; m.Interval() > 0 {
		now := clock()
		g.plan, g.turns, g.granted = m, m.Turns(now.Sub(g.granted)), now
	}
}

// take moves a group from the queue to dst: at least the oldest entry, and each log's entries in order.
//
// If the queue does not fit, the logs take turns, oldest first, each with all that it has queued. A small group then
// still has large portions, which are cheaper to write. The lightest logs need not wait for their turn. With
// default batches on 200 partitions, turns give a fifth more throughput than the order of arrival.
func (g *grouper) take(dst, queue []Entry) (group, rest []Entry) {
	g.taken, g.cramped = frameHeader, false
	for i := 0; i < len(queue) && g.taken < smallGroup; i++ {
		g.taken += sizeInFrame(&queue[i])
	}
	if g.plan == nil && g.taken < min(smallGroup, g.limit()) { // not worth a search
		g.endBulk()
		clear(g.last)
		dst = append(dst, queue...)
		clear(queue)
		return dst, queue[:0]
	}
	g.count(queue)
	g.hold()
	first := sizeInFrame(&queue[0])
	room := g.limit() - frameHeader
	overtaken := g.overtake(min(room/16, g.maxBytes-frameHeader-first))
	g.takeTurns(max(room-overtaken, first))

	g.taken, rest = frameHeader, queue[:0]
	for i := range queue {
		b, size := &g.backlogs[g.owners[i]], sizeInFrame(&queue[i])
		if b.taken+size > b.quota || len(dst) == maxEntries {
			b.quota, rest = 0, append(rest, queue[i])
			continue
		}
		dst, b.taken, g.taken = append(dst, queue[i]), b.taken+size, g.taken+size
	}
	for _, b := range g.backlogs {
		if b.taken > 0 {
			g.last[b.log] = b.taken
		}
	}
	g.cramped = len(rest) > 0 && g.budget > g.maxBytes && (g.plan == nil || g.turns >= 0)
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
			g.index[queue[i].Log], g.backlogs = n, append(g.backlogs, backlog{log: queue[i].Log})
		}
		g.owners = append(g.owners, n)
		g.backlogs[n].bytes += sizeInFrame(&queue[i])
		g.backlogs[n].entries++
	}
	g.bulk++
	for i := range g.backlogs {
		b := &g.backlogs[i]
		if b.load = b.bytes; !b.tiny() {
			b.load += g.last[b.log]
		}
		if b.tiny() || b.load <= 2*(entrySize+lightBytes) {
			g.endBulk()
		}
	}
}

// hold marks the logs that the plan writes once, beyond the oldest that have their turns.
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

// overtake grants the room to the lightest logs, and returns how much they use. Logs of similar load do not overtake
// each other. Without it, a small producer beside a bulk load waits 3.5 times as long.
func (g *grouper) overtake(room int64) (used int64) {
	heaviest := slices.MaxFunc(g.backlogs, func(a, b backlog) int { return cmp.Compare(a.load, b.load) }).load
	g.light = g.light[:0]
	for i := range g.backlogs {
		if b := &g.backlogs[i]; !b.held && (b.tiny() || b.load <= heaviest/8) {
			g.light = append(g.light, b)
		}
	}
	slices.SortStableFunc(g.light, func(a, b *backlog) int { return cmp.Compare(a.load, b.load) })
	for _, b := range g.light {
		if used+b.bytes <= room {
			b.quota, used = b.bytes, used+b.bytes
		}
	}
	return used
}

// takeTurns grants the room to the other logs, oldest first. It does not split a backlog to fill a small remainder.
func (g *grouper) takeTurns(room int64) {
	for i, least := 0, room/4; i < len(g.backlogs); i++ {
		b := &g.backlogs[i]
		if b.quota > 0 || b.held {
			continue
		}
		if b.bytes > room && room < least {
			return
		}
		b.quota = min(b.bytes, room)
		room -= b.quota
	}
}

// observe adjusts the budget to the duration of the last group. It ignores groups that are much smaller than they could
// have been. With the largest groups instead, a small producer beside a bulk load waits five times as long.
func (g *grouper) observe(took time.Duration) {
	if g.taken < g.limit()/2 {
		return
	}
	target := groupTime
	if g.bulk > mixedGroups {
		target = bulkGroupTime
	}
	fits := int64(float64(g.taken) * float64(target) / float64(max(took, time.Microsecond)))
	g.setBudget((3*g.budget + min(fits, 2*g.budget)) / 4)
}

func (g *grouper) setBudget(bytes int64) { g.budget = min(max(bytes, minBudget), g.ceiling) }
