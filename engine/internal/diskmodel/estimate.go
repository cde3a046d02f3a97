package diskmodel

import "time"

// usage is what some groups have asked of the disk.
type usage struct {
	took, busy time.Duration // in all, and with a group in flight
	bytes      int64         // of batches
	large      int64         // of bytes: see Group
	twice      int64         // of bytes: not placed
	queued     int64         // of bytes: in groups that a queue has formed
	portions   int64
}

func usageOf(g Group, queued bool) usage {
	u := usage{busy: g.Ended.Sub(g.Began), bytes: g.Bytes, large: g.Large, twice: g.Bytes - g.Placed, portions: int64(g.Portions)}
	if queued {
		u.queued = g.Bytes
	}
	return u
}

func (u *usage) add(v usage) {
	*u = usage{u.took + v.took, u.busy + v.busy, u.bytes + v.bytes, u.large + v.large, u.twice + v.twice, u.queued + v.queued,
		u.portions + v.portions}
}

func (u usage) rate(bytes int64) float64 { return float64(bytes) / u.took.Seconds() }

// written returns the bytes that the disk has to write, now or at write-back.
func (u usage) written() int64 { return u.bytes + u.twice + u.portions*portionOverhead }

// congested reports whether a queue stood in front of a busy disk.
func (u usage) congested() bool { return u.queued > 0 && 3*u.queued >= u.bytes && 4*u.busy >= 3*u.took }

// history holds the last windows.
type history struct {
	windows [historyWindows]usage
	n       int // ever pushed
	judged  int // the windows before this one do not count for the estimate any more
}

func (h *history) push(u usage) {
	h.windows[h.n%historyWindows] = u
	h.n++
}

// sum adds up the newest windows for which is holds, among at most the given number.
func (h *history) sum(newest int, is func(usage) bool) (sum usage, n int) {
	for i := h.n - min(newest, h.n, historyWindows); i < h.n; i++ {
		if u := h.windows[i%historyWindows]; is(u) {
			sum.add(u)
			n++
		}
	}
	return sum, n
}

func (h *history) congested() (usage, int) { return h.sum(historyWindows, usage.congested) }

// estimate finds the throughput of a disk for which none is configured. Only congestion reveals it, and a plan prevents
// congestion, so the estimate stands while the load does. It rises if the disk sustains more, and falls if the queue returns.
//
// Another program may have caused the congestion. So the estimate is suspended for a test, soon if the disk seems much
// faster than that, and otherwise rarely. Each test that confirms it postpones the next by holdGrowth.
type estimate struct {
	throughput float64       // bytes per second; 0: unknown
	suspended  float64       // the throughput that is being tested
	hold       time.Duration // how long it is applied before a test
	age        time.Duration // how long it has been applied, or suspended
	applied    bool          // in the last window
}

// update is called after each window. applied says that the load was above the estimate's limit.
func (e *estimate) update(h *history, applied bool) {
	if applied && !e.applied {
		h.judged = h.n + onsetWindows
	}
	e.applied = applied
	queue, n := h.sum(h.n-h.judged, usage.congested)
	all, windows := h.sum(historyWindows, func(usage) bool { return true })
	if applied || e.suspended > 0 {
		e.age += h.windows[(h.n-1)%historyWindows].took
	}
	switch {
	case e.suspended > 0 && n >= confirmingWindows:
		*e, h.judged = estimate{throughput: e.suspended, hold: min(holdGrowth*e.hold, maxHold)}, h.n
	case e.suspended > 0:
		if e.age >= minHold {
			*e = estimate{}
		}
	case n >= congestedWindows && applied:
		e.throughput, e.age, h.judged = max(queue.rate(queue.written()), backoff*e.throughput), 0, h.n
	case n >= congestedWindows && twiceDivisor*all.twice >= all.bytes: // otherwise a plan could save nothing
		wanted := queue.rate(2*queue.bytes - queue.large)
		*e, h.judged = estimate{throughput: max(queue.rate(queue.written()), firstShare*wanted), hold: max(e.hold, minHold)}, h.n
	case e.throughput == 0 || windows < historyWindows:
	case applied && n == 0 && e.due(all):
		*e, h.judged = estimate{suspended: e.throughput, hold: e.hold}, h.n
	default:
		e.throughput = max(e.throughput, all.rate(all.written()))
	}
}

func (e *estimate) due(recent usage) bool {
	seemsFaster := float64(recent.written()) >= fasterFactor*e.throughput*recent.busy.Seconds()
	return seemsFaster && e.age >= e.hold || e.age >= rarely*e.hold
}

// syncCost measures what a placed portion costs the disk, in bytes that it could write twice instead. That is a few KiB
// on a disk with cheap syncs, and MiB on one that seeks.
//
// It compares whole heavy groups, because a disk with a volatile cache spends most of a write's time in the sync that
// follows. Groups with few syncs give the cost of a byte. What the others take beyond that is the cost of their portions.
type syncCost struct {
	perByte  float64   // nanoseconds; moving average
	samples  int       // of perByte, up to averaged
	average  float64   // the result; moving average
	measured time.Time // when average was
}

func (c *syncCost) observe(g Group) {
	took, bytes := float64(max(g.Ended.Sub(g.Began), 1)), float64(g.Bytes)
	if g.Bytes >= int64(g.Portions)*bytesPerSync {
		c.samples = min(c.samples+1, averaged)
		c.perByte += (took/bytes - c.perByte) / float64(c.samples)
		return
	}
	if old, ok := c.bytes(g.Ended); ok {
		sample := (took/c.perByte - bytes) / float64(g.Portions) / secondWrite
		c.average, c.measured = max(float64(old)+(min(sample, bytesPerSync)-float64(old))/averaged, 0), g.Ended
	}
}

// bytes returns the cost; ok is false until the cost of a byte is known.
func (c *syncCost) bytes(now time.Time) (bytes int64, ok bool) {
	return int64(c.average) >> min(max(now.Sub(c.measured)/forgetAfter, 0), 63), c.samples > 0
}
