package groupwatch

import (
	"time"

	"github.com/streambus/streambus/internal/lag"
)

const (
	// maxArrivals limits the history of a partition's log end. Beyond it, entries are merged.
	maxArrivals = 256
	// maxGaps limits a partition's uncommitted gaps. Further ones are merged, which keeps their sum exact.
	maxGaps = 4096
)

// arrival says that the offsets [from, to) were appended between two times.
type arrival struct {
	from, to     int64
	after, until time.Duration
}

// gap is the range of offsets [from, to), which holds no records.
type gap struct{ from, to int64 }

// partition is a group's state in one partition.
type partition struct {
	// position is the committed offset, or the log start if that is higher.
	position, end int64
	hasCommit     bool
	// firstEnd is the log end at the first poll, and origin the offset from which consumed counts.
	firstEnd, origin int64
	// target is the offset at which the partition is drained.
	target int64

	// arrivals and gaps cover the offsets from position on. All gaps below scanned have been reported.
	arrivals []arrival
	gaps     []gap
	scanned  int64

	written, consumed, lag, backlog int64
	// waitingSince is the time of the last commit, or of the last poll without lag.
	waitingSince time.Duration
}

func newPartition(now time.Duration, o Offsets) *partition {
	position := max(o.Start, o.Committed)
	p := &partition{
		position: position, origin: position, end: o.End, firstEnd: o.End, hasCommit: o.Committed >= 0,
		arrivals: []arrival{{o.Start, o.End, now, now}}, waitingSince: now,
	}
	p.backlog = p.records(position, o.End)
	return p
}

// observe consumes a poll, and reports whether the group has committed since the one before.
func (p *partition) observe(before, now time.Duration, o Offsets) (committed bool) {
	if o.End > p.end {
		p.written += o.End - p.end
		p.addArrival(arrival{p.end, o.End, before, now})
	}
	if !p.hasCommit && o.Committed >= p.firstEnd { // The group may have started at the log end.
		p.position, p.origin = max(p.position, p.firstEnd), p.firstEnd
	}
	committed = o.Committed > p.position
	if committed {
		p.consumed += p.records(p.position, o.Committed)
	}
	position := max(o.Start, o.Committed)
	if position < p.position { // The group's offsets were reset, or the topic was re-created.
		p.gaps, p.scanned, p.arrivals = nil, 0, []arrival{{position, o.End, now, now}}
	}
	earlierEnd := p.end
	p.position, p.end, p.hasCommit = position, o.End, o.Committed >= 0
	for len(p.gaps) > 0 && p.gaps[0].to <= position {
		p.gaps = p.gaps[1:]
	}
	for len(p.arrivals) > 0 && p.arrivals[0].to <= p.nextRecord() {
		p.arrivals = p.arrivals[1:]
	}
	p.lag = p.records(position, p.end)
	if committed || p.lag == 0 {
		// Records since the last poll may have arrived after the commit, so a slow poll would look like a backlog.
		p.backlog, p.waitingSince = p.records(position, earlierEnd), now
	}
	return committed
}

func (p *partition) addArrival(a arrival) {
	p.arrivals = append(p.arrivals, a)
	if len(p.arrivals) <= maxArrivals {
		return
	}
	// Merging the neighbours that span the least time keeps the error even, and keeps pauses visible.
	span := func(i int) time.Duration { return p.arrivals[i+1].until - p.arrivals[i].after }
	best := 0
	for i := range maxArrivals {
		if span(i) < span(best) {
			best = i
		}
	}
	p.arrivals[best].to, p.arrivals[best].until = p.arrivals[best+1].to, p.arrivals[best+1].until
	p.arrivals = append(p.arrivals[:best+1], p.arrivals[best+2:]...)
}

func (p *partition) skip(from, to int64) {
	from = max(from, p.scanned)
	if from >= to {
		return
	}
	p.scanned = to
	// The offsets may already have been counted as records.
	p.written -= max(to-max(from, p.firstEnd), 0)
	p.consumed -= max(min(to, p.position)-max(from, p.origin), 0)
	n := len(p.gaps)
	if n > 0 && p.gaps[n-1].to == from {
		p.gaps[n-1].to = to
		return
	}
	if n == maxGaps {
		// The last gap moves back to join its neighbour. That can overstate the lag for a while, but never hides a record.
		p.gaps[n-2].to += p.gaps[n-1].to - p.gaps[n-1].from
		p.gaps = p.gaps[:n-1]
	}
	p.gaps = append(p.gaps, gap{from, to})
}

// records returns the number of records at the offsets [from, to).
func (p *partition) records(from, to int64) int64 {
	n := lag.Position{Committed: from, End: to}.Offsets()
	for _, g := range p.gaps {
		n -= max(min(g.to, to)-max(g.from, from), 0)
	}
	return n
}

// nextRecord returns the offset of the first uncommitted record.
func (p *partition) nextRecord() int64 {
	if len(p.gaps) > 0 && p.gaps[0].from <= p.position {
		return p.gaps[0].to
	}
	return p.position
}

// age returns how long the first uncommitted record has been in the log. Record timestamps cannot tell, because
// producers choose them.
func (p *partition) age(now time.Duration) time.Duration {
	if p.lag == 0 || len(p.arrivals) == 0 {
		return 0
	}
	a := p.arrivals[0]
	fraction := float64(max(p.nextRecord()-a.from, 0)) / float64(max(a.to-a.from, 1))
	return now - a.after - time.Duration(fraction*float64(a.until-a.after))
}
