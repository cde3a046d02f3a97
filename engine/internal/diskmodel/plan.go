package diskmodel

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// plan says which logs are written once while the disk cannot write the load twice.
type plan struct {
	over     bool          // the load is above that limit
	below    time.Duration // for how long the load has needed no plan
	interval time.Duration // between groups; 0: no log is written once
	cycle    time.Duration // between two turns of a log
	turns    float64       // portions per second, for all of those logs together

	leastPortion int64 // bytes that a log must gather within longestCycle to take turns

	tracking bool // the load is near enough to the limit for logs to be worth keeping
	logs     map[uint64]*logLoad
	order    []*logLoad // scratch
}

// logLoad holds sums that decay over shareTime.
type logLoad struct {
	id             uint64
	bytes, batches float64
	once           bool
}

// rank prefers the logs that save the most bytes with each operation. It favours those that are written once already,
// because a switch costs I/O.
func (l *logLoad) rank() float64 {
	if l.once {
		return 2 * l.bytes
	}
	return l.bytes
}

// Add accounts for a flushed batch of n bytes.
func (m *Model) Add(log uint64, n int) {
	if m.plan.tracking {
		m.plan.add(log, n)
	}
}

func (p *plan) add(log uint64, n int) {
	l := p.logs[log]
	if l == nil {
		l = &logLoad{id: log}
		p.logs[log] = l
	}
	l.bytes += float64(n)
	l.batches++
}

// Interval returns the time between the starts of groups, or 0 if there is no plan.
func (m *Model) Interval() time.Duration { return m.plan.interval }

// Once reports whether the plan writes a log once.
func (m *Model) Once(log uint64) bool {
	if m.plan.interval == 0 {
		return false
	}
	l := m.plan.logs[log]
	return l != nil && l.once
}

// Turns returns how many of those logs a group may take, at least one, given the time since the previous group began.
func (m *Model) Turns(since time.Duration) int {
	return max(int(math.Round(m.plan.turns*min(since, longestCycle).Seconds())), 1)
}

func (p *plan) end() {
	p.over, p.tracking, p.interval, p.cycle = false, false, 0, 0
	clear(p.logs)
}

// update makes the plan for the next window. ceiling is the demand that the disk cannot meet, or 0 if none is known.
func (p *plan) update(l Limits, ceiling float64, d demand, writeOnce int64, took time.Duration) {
	// A plan begins at once. It ends only after a lasting fall, because producers behind a backlog send in waves.
	p.below += took
	if d.throughput() > plannedShare*ceiling {
		p.below = 0
	}
	begins, continues := d.throughput() > planAbove*ceiling, p.over && p.below < endingTime
	p.over = begins || continues

	// Tracking costs a map lookup for each batch, so it starts only when a plan may soon need each log's share.
	farBelow := !p.over && d.throughput() < trackAbove*ceiling
	if ceiling == 0 || farBelow {
		p.end()
		return
	}
	p.tracking, p.interval, p.cycle = writeOnce >= 0, 0, 0
	total, keep := 0.0, Decay(took, shareTime)
	for id, x := range p.logs {
		x.bytes *= keep
		x.batches *= keep
		x.once = x.once && p.over
		if x.batches < forgottenBatches {
			delete(p.logs, id)
			continue
		}
		total += x.bytes
		p.order = append(p.order, x)
	}
	if p.over && total > 0 {
		slices.SortFunc(p.order, func(a, b *logLoad) int { return cmp.Or(cmp.Compare(b.rank(), a.rank()), cmp.Compare(a.id, b.id)) })
		p.choose(l, d, writeOnce, d.load/total)
	}
	clear(p.order)
	p.order = p.order[:0]
}

// choose marks logs, the busiest first, until the others can be written twice or the IOPS are used up. perSecond turns a
// log's sums into rates.
func (p *plan) choose(l Limits, d demand, writeOnce int64, perSecond float64) {
	// Divide the IOPS. The groups get a small share, which sets their longest interval, and the turns get the rest.
	throughput, iops := float64(l.Throughput), float64(l.IOPS)
	longest := min(groupOps/(groupShare*iops), longestInterval.Seconds())
	p.turns = max(opsShare*iops-groupOps/longest, leastTurnsShare*iops)

	// The chosen logs need leastTurns per second so that none waits beyond longestCycle, and could use mostTurns.
	var chosen, leastTurns, mostTurns float64
	secondWrites, meanRate := d.small, d.load/float64(len(p.order))
	for _, x := range p.order {
		rate, batchRate, batchBytes := x.bytes*perSecond, x.batches*perSecond, x.bytes/x.batches

		// Is the disk still short of throughput? Switching a log back costs I/O, so that requires spare throughput.
		available := plannedShare * throughput
		if x.once {
			available -= spareShare * throughput
		}
		short := d.load+secondWrites+min(mostTurns, p.turns)*portionOverhead > available

		// Would turns save this log's second writes? Small batches and portions are never placed, and large ones always.
		smallBatches := batchBytes < float64(LeastBatch(writeOnce))
		smallPortions := max(batchBytes, rate*longest) < float64(writeOnce/plannedDivisor)
		placedAnyway := batchBytes >= float64(writeOnce)
		saves := !smallBatches && !smallPortions && !placedAnyway

		// Is that worth its wait? The rate alone would overstate the few logs that have had a batch since tracking began.
		light := rate < meanRate/lightDivisor
		gathers := min(x.bytes, rate*longestCycle.Seconds()) >= float64(p.leastPortion)

		// Are there turns left for it?
		needs := min(batchRate, 1/longestCycle.Seconds())
		fits := leastTurns+needs <= p.turns

		x.once = short && saves && !light && gathers && fits
		if x.once {
			chosen++
			leastTurns += needs
			mostTurns += min(batchRate, 1/longest)
			secondWrites -= rate
		}
	}
	if chosen > 0 {
		// Few logs all get a turn in each group. Many would make the other logs wait too long, so they share the groups.
		p.interval = max(time.Duration(min((chosen+groupOps)/(opsShare*iops), longest)*float64(time.Second)), 1)
		p.cycle = max(p.interval, time.Duration(chosen/p.turns*float64(time.Second)))
	}
}
