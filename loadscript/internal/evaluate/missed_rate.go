package evaluate

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// missedRates returns a finding for each threshold on throughput that would have passed if the generator had kept its
// schedule. One short stall is enough to fail a minimum, and does not show in the p99 of the generator's lag.
func (ev *Evaluator) missedRates(r *report.Scenario) (list []report.Finding) {
	for i, t := range ev.plan.Thresholds[:min(len(ev.plan.Thresholds), len(r.Thresholds))] {
		got := r.Thresholds[i]
		if !got.Failed() || !isThroughput(t.Metric) || isUpper(t.Op) {
			continue
		}
		if part := ev.sentOnTime(r, t); part < sentFraction && got.Value >= part*t.Value {
			list = append(list, report.Finding{Name: "records sent on time", Required: "enough for " + got.Label(),
				Measured: fmt.Sprintf("%.0f %% of the plan, without backpressure", 100*part)})
		}
	}
	return list
}

// sentOnTime returns the fraction of the planned rate that the generator sent, by the statistic and over the period of
// a threshold. It counts only as much of a shortfall as the generator's own lag explains: backpressure is the cluster's
// doing, and random arrivals are part of the plan.
func (ev *Evaluator) sentOnTime(r *report.Scenario, t plan.Threshold) float64 {
	lag := ev.metrics.Lag.Merged(ev.slots(t)).Max()
	if lag <= ev.monitor.limits.LagFloor || ev.outcome.Counts.Backpressured > 0 || ev.schedule.Closed() {
		return 1
	}
	rate := plan.Threshold{Metric: "produce.rate", Op: ">", Stat: t.Stat, During: t.During, Window: t.Window}
	actual, planned := newTracker(ev.schedule, rate), newTracker(ev.schedule, rate)
	for _, row := range r.Series {
		row.Acked = row.Handed
		actual.observe(measure.Sample{Second: row})
		row.Acked = int64(math.Round(row.Offered))
		planned.observe(measure.Sample{Second: row})
	}
	period := cmp.Or(t.Window, actual.w.To-actual.w.From)
	if t.Stat == "min" {
		period = time.Second
	}
	want := ev.result(r, planned).Value
	if want <= 0 {
		return 1
	}
	return max(ev.result(r, actual).Value/want, 1-lag.Seconds()/period.Seconds())
}

// compressing returns the fraction of the time that the producers' connections spent compressing. A connection
// compresses one batch at a time, so it can be the limit while cores are idle, and its queue counts as service time.
func (ev *Evaluator) compressing() float64 {
	b := &ev.metrics.Breakdown
	leaders := map[string][]int32{}
	for _, p := range b.Totals(b.Partitions, workload.Window{To: workload.Never}) {
		if p.Written > 0 && !slices.Contains(leaders[p.Topic], p.Leader) {
			leaders[p.Topic] = append(leaders[p.Topic], p.Leader)
		}
	}
	connections := 0
	for i := range ev.plan.Produce {
		if f := &ev.plan.Produce[i]; f.Compression != "none" {
			connections += max(ev.schedule.Segment.Count(f.Producers), 1) * len(leaders[f.Topic.Name])
		}
	}
	if connections == 0 || b.End <= 0 {
		return 0
	}
	return min(float64(ev.metrics.Wire.Totals().CompressNs)/float64(b.End)/float64(connections), 1)
}
