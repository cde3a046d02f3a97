package sweep

import (
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// A quota allows a burst of about ten seconds of its rate, and each run spends one. A run a little above the quota may
// therefore end before the cluster throttles it. What a throttled run achieved after its burst is the true limit.

// minThrottled is how long a run must be throttled to show the rate that the quota allows.
const minThrottled = 5 * time.Second

// throttle is what a run achieved from its first throttled second to its last. It is zero if there was none.
type throttle struct {
	lasted time.Duration
	rate   float64 // in produced records per second
}

// throttleOf returns the throttle of the producers or the consumers, whichever lasted longer.
func throttleOf(s *report.Scenario) throttle {
	produce := throttled(s.Series, func(r report.Second) (int64, int64) { return r.ProduceThrottleNs, r.Acked })
	consume := throttled(s.Series, func(r report.Second) (int64, int64) { return r.ConsumeThrottleNs, r.Delivered })
	if produce.lasted >= consume.lasted {
		return produce
	}
	consume.rate *= float64(s.Totals.Acked) / float64(max(s.Totals.Delivered, 1)) // several groups may read each record
	return consume
}

func throttled(rows []report.Second, read func(report.Second) (throttleNs, records int64)) (t throttle) {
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

// longestThrottle returns the throttle that measures the quota best, and the rate offered in its run.
func (l *line) longestThrottle() (t throttle, offered float64) {
	for _, p := range l.points {
		for _, r := range p.runs {
			if r.throttle.lasted > t.lasted {
				t, offered = r.throttle, p.rate
			}
		}
	}
	return t, offered
}

// applyQuota marks the points above the rate that the quota allows (S4).
func (l *line) applyQuota() {
	t, offered := l.longestThrottle()
	limits := t.lasted >= minThrottled && t.rate < minAchieved*offered
	for _, p := range l.points {
		p.overQuota = ""
		if limits && t.rate < minAchieved*p.rate {
			p.overQuota = fmt.Sprintf("it passed only on the burst of a quota that allows about %s", report.FormatRate(t.rate))
		}
	}
}
