// Package groupwatch measures another application's consumer group from polls of its committed offsets. It does no I/O
// and reads no clock.
//
// The lag of such a group is a sawtooth, because records count until they are committed:
//
//	lag    /|  /|  /|             /| / |/
//	      / | / | / |         /| / |/
//	     /  |/  |/  |        / |/
//	     it keeps up        it falls behind
//
// The backlog is the lag that a commit leaves. Unlike the peaks, it does not depend on the commit interval.
package groupwatch

import (
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

const (
	// PollInterval is the shortest time between two polls, and so the best resolution.
	PollInterval = 100 * time.Millisecond
	// defaultCommitInterval is that of Kafka's clients. It applies until the group has committed minIntervals times, because
	// the load begins in the middle of an interval.
	defaultCommitInterval = 5 * time.Second
	minIntervals          = 5
	// caughtUpBacklog is the backlog, in time of traffic, at which a group has caught up.
	caughtUpBacklog = 250 * time.Millisecond
	// keptIntervals is how many of the latest commit intervals decide the resolution.
	keptIntervals = 255
)

// Key identifies a partition.
type Key struct {
	Topic     string
	Partition int32
}

// Offsets is what one poll found in a partition. Committed is negative if the group has no offset there.
type Offsets struct{ Start, Committed, End int64 }

// Result is what a Group has measured.
type Result struct {
	report.Consumer
	Progress Curve `json:"progress"`
}

// Group follows one consumer group. Times count from the start of the load. It is not safe for concurrent use.
type Group struct {
	partitions map[Key]*partition
	// reads holds the topics in which the group has an offset. Only their partitions count.
	reads map[string]bool

	now, lastWrite time.Duration
	// waitingSince is the time of the last commit, or of the last poll without lag.
	waitingSince time.Duration
	caughtUpAt   time.Duration
	behind       bool
	intervals    []time.Duration

	result Result
	// latest describes the last poll, and peak and peakLag all polls since the last call of Sample.
	latest, peak report.WatchedSecond
	peakLag      int64
}

// NewGroup returns a group that has not been polled yet.
func NewGroup(name string) *Group {
	return &Group{
		partitions: map[Key]*partition{}, reads: map[string]bool{},
		result: Result{report.Consumer{Group: name, Watched: true}, Curve{{}}},
	}
}

// Reads reports whether the group has committed an offset in the topic.
func (g *Group) Reads(topic string) bool { return g.reads[topic] }

// Observe consumes a poll. It may include topics in which the group has yet to commit.
func (g *Group) Observe(now time.Duration, poll map[Key]Offsets) {
	var waited time.Duration
	committed := false
	for key, o := range poll {
		p := g.partitions[key]
		if p == nil {
			p = newPartition(now, o)
			g.partitions[key] = p
		}
		g.reads[key.Topic] = g.reads[key.Topic] || o.Committed >= 0
		if o.End > p.end {
			g.lastWrite = now
		}
		since := p.waitingSince
		if p.observe(g.now, now, o) {
			committed, waited = true, max(waited, now-since)
		}
	}
	g.now = now
	if committed {
		// Members commit at different times, and a quiet partition waits less than an interval. Each of the two waits can
		// therefore only understate the interval.
		g.addInterval(max(waited, now-g.waitingSince))
	}
	consumed := g.sum(poll)
	if r := &g.result; consumed > r.Consumed {
		g.peak.Committed += consumed - r.Consumed
		r.Consumed = consumed
		g.addProgress()
	}
	g.trackCatchUp(committed)
}

// addInterval updates the resolution. It is a median, so that a restart does not change it.
func (g *Group) addInterval(d time.Duration) {
	g.intervals = append(g.intervals[max(len(g.intervals)+1-keptIntervals, 0):], d)
	g.result.ResolutionNs = int64(max(slices.Sorted(slices.Values(g.intervals))[len(g.intervals)/2], PollInterval))
}

// overdue returns the wait after which the group has missed a commit.
func (g *Group) overdue() time.Duration {
	interval := time.Duration(g.result.ResolutionNs)
	if n := len(g.intervals); n < minIntervals {
		interval = max(interval, defaultCommitInterval)
	} else {
		// The median follows a growing interval slowly. A single long one was a stall.
		interval = max(interval, min(g.intervals[n-1], g.intervals[n-2]))
	}
	return interval + max(interval/2, time.Second)
}

// sum adds up the polled partitions, and returns how many records the group has consumed.
func (g *Group) sum(poll map[Key]Offsets) (consumed int64) {
	r := &g.result
	r.LastLag, r.Written, g.latest = 0, 0, report.WatchedSecond{}
	for key, p := range g.partitions {
		if _, exists := poll[key]; !exists {
			p.lag, p.target = 0, 0
		}
		if !g.reads[key.Topic] {
			continue
		}
		if g.now-p.waitingSince > g.overdue() {
			p.backlog = p.lag
		}
		consumed += p.consumed
		r.Written += p.written
		r.LastLag += p.lag
		g.latest.Backlog += min(p.backlog, p.lag)
		g.latest.LagNs = max(g.latest.LagNs, int64(p.age(g.now)))
	}
	r.MaxLag, r.MaxLagNs = max(r.MaxLag, r.LastLag), max(r.MaxLagNs, g.latest.LagNs)
	g.peakLag, g.peak.LagNs = max(g.peakLag, r.LastLag), max(g.peak.LagNs, g.latest.LagNs)
	return consumed
}

// addProgress estimates when the group consumed the records that it has just committed.
func (g *Group) addProgress() {
	r := &g.result
	last, at := r.Progress[len(r.Progress)-1], g.now
	if g.now-last.At > g.overdue() { // The group was idle or stalled until its last interval.
		last.At = g.now - time.Duration(r.ResolutionNs)
		r.Progress = append(r.Progress, last)
	}
	if r.LastLag == 0 && last.At < g.lastWrite {
		// The group ran out of records before it committed. It is assumed to have kept its pace until then.
		if rate := r.Progress.lastRate(); rate > 0 {
			needed := time.Duration(float64(r.Consumed-last.Records) / rate * float64(time.Second))
			at = min(at, max(g.lastWrite, last.At+needed))
		}
	}
	r.Progress = r.Progress.add(Point{at, r.Consumed})
}

// trackCatchUp measures the longest time from one moment at which the group was up to date until the next.
func (g *Group) trackCatchUp(committed bool) {
	r := &g.result
	allowed := max(float64(r.Written)*caughtUpBacklog.Seconds()/max(g.now, time.Second).Seconds(), float64(len(g.partitions)))
	current := committed || r.LastLag == 0
	if current {
		g.waitingSince = g.now
	}
	switch {
	case float64(g.latest.Backlog) > allowed:
		g.behind = true
	case current:
		if g.behind {
			r.CatchUpNs = max(r.CatchUpNs, int64(g.now-g.caughtUpAt))
		}
		g.behind, g.caughtUpAt = false, g.now
	}
}

// Skip records that the offsets [from, to) hold no records for the group: they are transaction markers, or were aborted
// or compacted. Ranges must be reported in order, and may be reported again.
func (g *Group) Skip(key Key, from, to int64) {
	if p := g.partitions[key]; p != nil {
		p.skip(from, to)
	}
}

// Positions returns the next offset that the group has to commit in each partition of a topic.
func (g *Group) Positions(topic string) map[int32]int64 {
	positions := map[int32]int64{}
	for key, p := range g.partitions {
		if key.Topic == topic {
			positions[key.Partition] = p.position
		}
	}
	return positions
}

// Sample returns the peaks since its last call, and passes the current lag and lag time of each partition to observe.
func (g *Group) Sample(observe func(Key, int64, time.Duration)) (lag int64, s report.WatchedSecond) {
	for key, p := range g.partitions {
		if g.reads[key.Topic] {
			observe(key, p.lag, p.age(g.now))
		}
	}
	lag, s = max(g.peakLag, g.result.LastLag), g.peak
	s.LagNs, s.Backlog = max(s.LagNs, g.latest.LagNs), g.latest.Backlog
	g.peakLag, g.peak = 0, report.WatchedSecond{}
	return lag, s
}

// BeginDrain makes the current log ends of the included topics the offsets that the group must reach. Later records from
// other producers thus cannot prolong the drain.
func (g *Group) BeginDrain(include func(topic string) bool) {
	for key, p := range g.partitions {
		// A consumer that starts at the log end may never commit in a partition that gets no records.
		if include(key.Topic) && (p.hasCommit || p.written > 0) {
			p.target = p.end
		}
	}
}

// Result returns the measurements so far. Its Progress is valid until the next call of Observe.
func (g *Group) Result() Result {
	r := g.result
	for key, p := range g.partitions {
		if g.reads[key.Topic] {
			r.Undrained += p.records(p.position, min(p.target, p.end))
		}
	}
	if g.behind {
		r.CatchUpNs = -1
	}
	if wait := g.now - g.waitingSince; wait > g.overdue() {
		r.StalledNs = int64(wait)
	}
	return r
}
