package maxrate

import (
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// A quota allows a burst of about one window of its rate, and each run spends one. A throttled run has exceeded the
// quota, but a shorter or slower one may exceed it too and end before the cluster throttles it. What a throttled run
// achieved after its burst is therefore the limit for all runs.

// QuotaWindow is how long a broker remembers a client's traffic: Kafka's default of 11 samples of a second. Within a
// window, Kafka alternates between bursts and pauses, so a shorter throttle does not show the rate that it allows.
const QuotaWindow = 11 * time.Second

// Throttle is what a run achieved from the end of its first throttled second to the end of its last.
type Throttle struct {
	lasted time.Duration // 0 if the run was not throttled
	rate   float64       // in produced records per second
}

// Cooldown returns how long to wait before the next run, so that the quota does not count this one against it.
func (t Throttle) Cooldown() time.Duration {
	if t.lasted == 0 {
		return 0
	}
	return QuotaWindow
}

// Longer returns the throttle that measures the quota better.
func (t Throttle) Longer(other Throttle) Throttle {
	if other.lasted > t.lasted {
		return other
	}
	return t
}

// Brief reports whether the run was throttled, but not long enough to show what the quota allows.
func (t Throttle) Brief() bool { return t.lasted > 0 && t.lasted < QuotaWindow }

// Excess explains why the quota does not sustain a rate that has passed. It returns "" if it may.
func (t Throttle) Excess(rate float64) string {
	if t.lasted < QuotaWindow || rate <= t.rate {
		return ""
	}
	return "it passed only on the burst of a quota that allows about " + t.shown()
}

// Note describes the throttle, or returns "" if there was none. length names the setting that makes a run longer.
func (t Throttle) Note(length string) string {
	switch {
	case t.lasted == 0:
		return ""
	case t.Brief():
		return "a quota throttled the load too briefly to measure, so the rate may include its burst: raise " + length
	}
	return "a quota throttled the load to about " + t.shown()
}

func (t Throttle) shown() string { return plan.WithUnit(report.FormatRate(t.rate), "records") }

// ThrottleOf returns the throttle of the producers or the consumers, whichever lasted longer.
func ThrottleOf(s *report.Scenario) Throttle {
	produce := throttled(s.Series, func(r report.Second) (int64, int64) { return r.ProduceThrottleNs, r.Acked })
	consume := throttled(s.Series, func(r report.Second) (int64, int64) { return r.ConsumeThrottleNs, r.Delivered })
	consume.rate *= float64(s.Totals.Acked) / float64(max(s.Totals.Delivered, 1)) // several groups may read each record
	return produce.Longer(consume)
}

func throttled(rows []report.Second, read func(report.Second) (throttleNs, records int64)) (t Throttle) {
	first := slices.IndexFunc(rows, func(r report.Second) bool { ns, _ := read(r); return ns > 0 })
	if first < 0 {
		return t
	}
	t.lasted = time.Duration(rows[first].WidthNs)
	var sum int64
	for i, row := range rows[first+1:] { // the first row has the end of the burst
		ns, records := read(row)
		sum += records
		// A broker accepts records first and throttles afterwards, so the last throttle counts to its end.
		if ns > 0 && row.TNs > rows[first].TNs {
			t.lasted = time.Duration(row.TNs - rows[first].TNs)
			took := t.lasted
			if first+1+i == len(rows)-1 { // the series ends before the throttle does
				took += time.Duration(ns)
			}
			t.rate = float64(sum) / took.Seconds()
		}
	}
	return t
}
