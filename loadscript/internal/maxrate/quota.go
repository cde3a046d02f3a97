package maxrate

import (
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// A quota allows a burst of about ten seconds of its rate, and each run spends one. A run a little above the quota may
// therefore end before the cluster throttles it. What a throttled run achieved after its burst is the true limit.

// minThrottled is how long a run must be throttled to show the rate that the quota allows.
const minThrottled = 5 * time.Second

// MinAchieved is the fraction of the sent rate that the cluster must acknowledge. In a short run it reveals a backlog
// that drains too quickly for Overload.
const MinAchieved = 0.95

// Throttle is what a run achieved from its first throttled second to its last.
type Throttle struct {
	lasted        time.Duration // 0 if the run was not throttled
	rate, offered float64       // in produced records per second
}

// Longer returns the throttle that measures the quota better.
func (t Throttle) Longer(other Throttle) Throttle {
	if other.lasted > t.lasted {
		return other
	}
	return t
}

// Brief reports whether the run was throttled, but not long enough to show what the quota allows.
func (t Throttle) Brief() bool { return t.lasted > 0 && t.lasted < minThrottled }

// Excess explains why the quota does not sustain a rate that has passed. It returns "" if it may.
func (t Throttle) Excess(rate float64) string {
	if t.lasted < minThrottled || t.rate >= MinAchieved*min(t.offered, rate) {
		return ""
	}
	return "it passed only on the burst of a quota that allows about " + report.FormatRate(t.rate)
}

// Note describes the throttle, or returns "" if there was none. length names the setting that makes a run longer.
func (t Throttle) Note(length string) string {
	switch {
	case t.lasted == 0:
		return ""
	case t.Brief():
		return "a quota throttled the load too briefly to measure, so the rate may include its burst: raise " + length
	}
	return "a quota throttled the load to about " + report.FormatRate(t.rate)
}

// ThrottleOf returns the throttle of the producers or the consumers, whichever lasted longer.
func ThrottleOf(s *report.Scenario, offered float64) Throttle {
	produce := throttled(s.Series, func(r report.Second) (int64, int64) { return r.ProduceThrottleNs, r.Acked })
	consume := throttled(s.Series, func(r report.Second) (int64, int64) { return r.ConsumeThrottleNs, r.Delivered })
	consume.rate *= float64(s.Totals.Acked) / float64(max(s.Totals.Delivered, 1)) // several groups may read each record
	t := produce.Longer(consume)
	t.offered = offered
	return t
}

func throttled(rows []report.Second, read func(report.Second) (throttleNs, records int64)) (t Throttle) {
	first := slices.IndexFunc(rows, func(r report.Second) bool { ns, _ := read(r); return ns > 0 })
	if first < 0 {
		return t
	}
	t.lasted = time.Duration(rows[first].WidthNs)
	var sum int64
	for _, row := range rows[first+1:] { // the first row has the end of the burst
		ns, records := read(row)
		sum += records
		if ns > 0 && records > 0 && row.TNs > rows[first].TNs {
			t.lasted = time.Duration(row.TNs - rows[first].TNs)
			t.rate = float64(sum) / t.lasted.Seconds()
		}
	}
	return t
}
