package diskmodel

import (
	"math"
	"time"
)

// Limits is what a disk sustains. 0 means unknown.
type Limits struct {
	Throughput int64 // bytes per second
	IOPS       int64
}

// Group describes a flushed group commit.
type Group struct {
	Began, Ended time.Time
	Bytes        int64 // batch bytes
	Large        int64 // the part of Bytes in batches that are placed under any load (Model.Large)
	Placed       int64 // the part of Bytes that was placed
	Portions     int   // the number of placed portions
	Queued       int64 // bytes that wait for later groups
	Absorbed     bool  // It belongs to a burst that the commit log absorbs.
}

// Status is what the model knew at the end of its last window.
type Status struct {
	At time.Time
	Limits
	Estimated bool // The throughput is an estimate, and not a configured limit.

	Interval time.Duration // between groups; 0: there is no plan
	Load     int64         // bytes per second that are appended
	Needed   int64         // the throughput at which that load would not wait; 0 unless the disk has been the limit for a while
}

// AsOf returns the status at a later time, by which the load may have ended.
func (s Status) AsOf(now time.Time) Status {
	if now.Sub(s.At) > noticeAfter {
		s.Interval, s.Load, s.Needed = 0, 0, 0
	}
	return s
}

// With returns the status with limits that were configured since.
func (s Status) With(l Limits) Status {
	if l.Throughput > 0 || !s.Estimated {
		s.Throughput, s.Estimated = l.Throughput, false
	}
	if l.IOPS > 0 || s.Throughput == 0 {
		s.IOPS = l.IOPS
	}
	return s
}

// TwiceLimit returns the load in bytes per second that the disk can write twice, or 0 if that is unknown.
func (l Limits) TwiceLimit() int64 { return int64(planAbove * float64(l.Throughput) / 2) }

// Model belongs to one goroutine.
type Model struct {
	writeOnce  int64 // see New
	configured Limits

	// began is when the current window began, and ended is when its last group ended.
	began, ended time.Time
	queued       int64         // bytes in the queue when the window began
	fastest      time.Duration // the shortest duration of any group
	absorbing    bool          // The last group was Absorbed.
	window       usage
	estimate     estimate
	syncCost     syncCost

	recent, lasting demand // moving averages over loadTime and shareTime
	plan            plan
	limited         time.Duration // rises while the disk is the limit and falls otherwise, between 0 and noticeAfter
	status          Status
}

// demand is a load in bytes per second, and the part of it that is written twice unless there is a plan.
type demand struct{ load, small float64 }

func (d demand) throughput() float64 { return d.load + d.small }

func (d *demand) follow(sample demand, took, over time.Duration) {
	weight := 1 - Decay(took, over)
	d.load += weight * (sample.load - d.load)
	d.small += weight * (sample.small - d.small)
}

// Decay returns how much of a moving average with the time constant over remains after took.
func Decay(took, over time.Duration) float64 { return math.Exp(-took.Seconds() / over.Seconds()) }

// New returns a model in which portions of writeOnce bytes are always placed. If that is negative, none ever is.
func New(writeOnce int64) *Model {
	return &Model{writeOnce: writeOnce, fastest: time.Hour, plan: plan{logs: map[uint64]*logLoad{}}}
}

// Configure states the limits. They apply from the next window on.
func (m *Model) Configure(l Limits) { m.configured = l }

// Status returns the result of the last window.
func (m *Model) Status() Status { return m.status }

// Fastest returns the shortest time that a group has taken, or an hour before the first.
func (m *Model) Fastest() time.Duration { return m.fastest }

// Local reports whether the disk seems to be a local SSD, given the bytes per second that it takes in large groups. Unlike a
// throttled volume, it writes to one file much faster than it writes and syncs many.
func (m *Model) Local(speed float64) bool {
	return m.configured.Throughput == 0 && (speed > fastestVolume || (speed > fastDisk && m.fastest < fastestVolumeFlush))
}

// Large reports whether a batch of n bytes is placed under any load.
func (m *Model) Large(n int) bool { return m.writeOnce >= 0 && int64(n) >= m.writeOnce }

// LeastBatch is the smallest mean size of placed batches. Each takes 109 bytes in the frame and an index entry in the
// seal's draft.
func LeastBatch(writeOnce int64) int64 { return min(writeOnce/leastBatchDivisor, leastBatchBytes) }

// Threshold is the smallest portion that is placed. Switching between the two ways costs extra I/O on the segment's last
// page, so after a placed portion a smaller one will do. That is for steady loads near the threshold, such as 10,000
// records of 10 KiB per second. Its gain there is within the noise.
type Threshold struct{ Begin, Continued int64 }

// Streak remembers when a log's portion last reached Threshold.Begin. Without it, one stall would leave a log of
// medium-sized batches placed for good.
type Streak struct{ reached time.Time }

// Places reports whether a portion is large enough. continues says that the log's previous portion was placed.
func (s *Streak) Places(t Threshold, bytes int64, continues bool, now time.Time) bool {
	if bytes >= t.Begin {
		s.reached = now
		return true
	}
	return continues && bytes >= t.Continued && now.Sub(s.reached) < continuedTime
}

// Thresholds returns the threshold for a group of the given size, and the one for the logs that the plan writes once.
// The lower threshold of a heavy group gives default batches on 200 partitions a tenth more throughput.
func (m *Model) Thresholds(groupBytes int64, now time.Time) (others, once Threshold) {
	others = Threshold{m.writeOnce, m.writeOnce / continuedDivisor}
	if m.absorbing {
		others = Threshold{absorbedFactor * m.writeOnce, absorbedFactor * m.writeOnce}
	} else if even, ok := m.breakEven(now); ok && groupBytes >= HeavyGroup {
		// Small portions can be so slow to place that they sustain the backlog which has formed them (M1).
		floor := m.writeOnce / heavyDivisor
		if m.plan.interval > 0 {
			floor = m.writeOnce / overloadDivisor
		}
		least := min(max(even, floor), m.writeOnce)
		others = Threshold{least, least / 2}
	}
	return others, Threshold{m.writeOnce / plannedDivisor, m.writeOnce / plannedDivisor}
}

// breakEven returns the size from which a portion's operation takes the disk less time than its second write.
func (m *Model) breakEven(now time.Time) (bytes int64, ok bool) {
	if c := m.configured; c.Throughput > 0 && c.IOPS > 0 {
		return c.Throughput / c.IOPS, true
	}
	return m.syncCost.bytes(now)
}

// limits completes the configured limits with the estimated ones.
func (m *Model) limits(now time.Time) Limits {
	l := m.configured
	if l.Throughput == 0 && m.estimate.valid() {
		l.Throughput = int64(m.estimate.throughput)
	}
	if l.IOPS == 0 && l.Throughput > 0 {
		opBytes, _ := m.syncCost.bytes(now)
		if opBytes < seekBytes {
			opBytes = assumedOpBytes
		}
		l.IOPS = max(l.Throughput/opBytes, 1)
	}
	return l
}

// Observe accounts for a group, whose batches were passed to Add. It reports whether a window has ended, and so whether
// the plan and the status are new.
func (m *Model) Observe(g Group) bool {
	if g.Bytes >= HeavyGroup {
		m.syncCost.observe(g)
	}

	// After a pause in the load, the window and the averages start afresh.
	if g.Began.Sub(m.ended) > noticeAfter {
		m.began = g.Began
		m.queued = 0
		m.window, m.estimate.backlog = usage{}, usage{}
		m.limited = 0
		m.recent, m.lasting = demand{}, demand{}
		m.status.Needed = 0
		m.plan.end()
	}

	m.ended = g.Ended
	m.absorbing = g.Absorbed
	m.window.add(m.usageOf(g))
	m.window.took = g.Ended.Sub(m.began)
	if m.window.took < window {
		return false
	}

	m.window.windows = 1
	m.window.growth = g.Queued - m.queued
	m.endWindow(g.Ended)
	m.began = g.Ended
	m.queued = g.Queued
	m.window = usage{}
	return true
}

// usageOf returns what a group has asked of the disk. Its backlog is the time that the disk needs, at the group's speed,
// for the group and the queue behind it. That counts as at least another group, because producers that wait for their
// acknowledgements queue nothing.
func (m *Model) usageOf(g Group) usage {
	took := g.Ended.Sub(g.Began)
	m.fastest = min(m.fastest, took)
	u := usage{bytes: g.Bytes, large: g.Large, written: 2*g.Bytes - g.Placed + int64(g.Portions)*portionOverhead}
	backlog := time.Duration(float64(took) * float64(g.Bytes+max(g.Queued, g.Bytes)) / float64(max(g.Bytes, 1)))
	if g.Bytes+g.Queued >= backlogBytes && backlog >= max(backlogTime, backlogFlushes*m.fastest)+2*m.plan.cycle {
		u.behind = took
	}
	return u
}

func (m *Model) endWindow(now time.Time) {
	w := m.window
	sample := w.demand()
	m.recent.follow(sample, w.took, loadTime)
	m.lasting.follow(sample, w.took, shareTime)

	// While the second writes wait, a backlog says nothing about a disk that has to do them, and neither does its absence.
	if m.configured.Throughput == 0 && !m.absorbing {
		m.estimate.update(w, m.plan.over)
	}
	l := m.limits(now)
	m.replan(l, w)

	s := Status{At: now, Limits: l, Estimated: m.configured.Throughput == 0 && l.Throughput > 0,
		Interval: m.plan.interval, Load: int64(m.lasting.load)}
	if m.plan.over || w.backlogged() {
		m.limited = min(m.limited+w.took, noticeAfter)
	} else {
		m.limited = max(m.limited-w.took, 0)
	}
	if m.limited == noticeAfter || (m.limited > 0 && m.status.Needed > 0) {
		s.Needed = max(int64(m.lasting.throughput()/plannedShare), 1)
		switch {
		case m.plan.over: // the average may lag behind the load that has started the plan
			s.Needed = max(s.Needed, l.Throughput+l.Throughput/20)
		case m.limited < noticeAfter: // the load has fallen, and the notice is about to end
			s.Load, s.Needed = m.status.Load, m.status.Needed
		}
	}
	m.status = s
}

// replan makes the plan for the window after w.
func (m *Model) replan(l Limits, w usage) {
	ceiling := float64(l.Throughput)
	m.plan.leastPortion = 0
	if m.configured.Throughput == 0 && m.estimate.valid() {
		if m.configured.IOPS == 0 && m.estimate.throughput > fastDisk {
			m.plan.leastPortion = m.writeOnce
		}
		ceiling, l.Throughput = m.estimate.ceiling, int64(m.estimate.throughput-m.estimate.margin)
		// The estimate's ceiling lies above the disk's limit, so a backlog would form while the average approaches it.
		if !m.plan.over && w.demand().throughput() > planAbove*ceiling {
			m.recent = w.demand()
		}
	}
	if m.absorbing {
		ceiling = 0
	}
	m.plan.update(l, ceiling, m.recent, m.writeOnce, w.took)
}
