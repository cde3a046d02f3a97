package distributed

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// merger reassembles one scenario from the segments' lines. Concurrent scenarios interleave their lines differently in
// each segment, so each has its own merger, which aligns the samples by second.
type merger struct {
	plan     *plan.Scenario // the same as schedule.Plan
	schedule *workload.Schedule
	metrics  *measure.Metrics
	timeline *measure.Timeline
	monitor  *evaluate.Monitor
	begun    bool // the sink knows of the scenario

	queues  [][]secondLine // by segment; not yet replayed
	at      int64          // the pending second
	waiting []secondLine   // its samples so far
	ends    []endLine      // by segment
}

func newMerger(sc *plan.Scenario, segments int, opts MergeOptions) *merger {
	schedule := workload.NewSchedule(sc, workload.Segment{})
	timeline := measure.NewTimeline(opts.Sink, measure.NewClocks(), nil)
	return &merger{
		plan: schedule.Plan, schedule: schedule, metrics: measure.NewMetrics(schedule), timeline: timeline,
		monitor: evaluate.NewMonitor(schedule, timeline, opts.Limits),
		queues:  make([][]secondLine, segments), ends: make([]endLine, segments),
	}
}

// advance replays the seconds that every unfinished segment has reported.
func (g *merger) advance(done []bool) error {
	for {
		next, ready := int64(math.MaxInt64), true
		for n, q := range g.queues {
			if len(q) > 0 {
				next = min(next, secondOf(q[0].Row))
			} else {
				ready = ready && done[n]
			}
		}
		if !ready || next == math.MaxInt64 {
			return nil
		}
		if next != g.at {
			if err := g.flush(); err != nil {
				return err
			}
			g.at = next
		}
		for n := range g.queues {
			for len(g.queues[n]) > 0 && secondOf(g.queues[n][0].Row) == next {
				g.waiting = append(g.waiting, g.queues[n][0])
				g.queues[n] = g.queues[n][1:]
			}
		}
	}
}

// flush replays the pending second.
func (g *merger) flush() error {
	if len(g.waiting) == 0 {
		return nil
	}
	err := g.replay(g.waiting)
	g.waiting = nil
	return err
}

// secondOf returns which second of the run a row belongs to. A short final row counts as a second of its own, because
// the load may have ended before it.
func secondOf(row report.Second) int64 {
	near := func(ns int64) int64 { return (ns + int64(time.Second)/2) / int64(time.Second) }
	n := near(row.TNs)
	if near(row.TNs-row.WidthNs) == n {
		n++
	}
	return n
}

// replay combines the segments' samples of one second and passes the result to the monitor.
func (g *merger) replay(seconds []secondLine) error {
	g.beginOnce()
	m, late := g.metrics, int64(0)
	row, traffic := &report.Second{BrokerCPU: -1, GenCPU: -1}, make([]measure.Traffic, len(m.Submetrics))
	var samples []measure.Sample
	for i, from := range seconds {
		a := from.Row
		for _, old := range slices.Backward(seconds[:i]) {
			// a segment has two rows in the second in which its load ends: count its gauges once
			if old.segment == from.segment {
				g.subtractGauges(row, old.Row)
				break
			}
		}
		row.TNs = max(row.TNs, a.TNs)
		row.Handed, row.Acked, row.Errors, row.Dropped = row.Handed+a.Handed, row.Acked+a.Acked, row.Errors+a.Errors, row.Dropped+a.Dropped
		row.Delivered, row.InFlight = row.Delivered+a.Delivered, row.InFlight+a.InFlight
		row.Bytes, row.ReadBytes = row.Bytes+a.Bytes, row.ReadBytes+a.ReadBytes
		row.GenCPU, row.GenRSS, row.GCPauseNs = max(row.GenCPU, a.GenCPU), max(row.GenRSS, a.GenRSS), max(row.GCPauseNs, a.GCPauseNs)
		row.ProduceThrottleNs, row.ConsumeThrottleNs = max(row.ProduceThrottleNs, a.ProduceThrottleNs),
			max(row.ConsumeThrottleNs, a.ConsumeThrottleNs)
		if len(row.Brokers) == 0 { // all segments that can see the brokers see the same values
			row.Brokers, row.BrokerCPU = a.Brokers, a.BrokerCPU
		}
		if len(row.Watched) == 0 { // Each segment sees the whole of a watched group.
			row.Watched = a.Watched
		}
		for group, n := range a.Lags {
			if row.Lags == nil {
				row.Lags = map[string]int64{}
			}
			if g.schedule.Script.Watches(group) { // each segment sees the group's whole lag
				row.Lags[group] = max(row.Lags[group], n)
			} else {
				row.Lags[group] += n
			}
		}
		late += from.Late
		sample, err := from.counts(m)
		if err != nil {
			return err
		}
		samples = append(samples, sample)
		for i, p := range sample.Submetrics {
			traffic[i] = traffic[i].Plus(p.Traffic)
		}
	}
	for _, n := range row.Lags {
		row.Lag = max(row.Lag, n)
	}
	begin := g.monitor.Last().TNs // segments sample at slightly different times; the latest ends the second
	row.TNs = max(row.TNs, begin+1)
	row.WidthNs = row.TNs - begin
	row.Offered = g.plan.Due(time.Duration(row.TNs)) - g.plan.Due(time.Duration(begin))
	if g.schedule.Closed() {
		row.Offered = float64(row.Handed)
	}
	for name, series := range m.Latencies() {
		var states []hist.SecondState
		for _, from := range seconds {
			if state, ok := from.Latencies[name]; ok {
				states = append(states, state)
			}
		}
		summary, err := series.Replay(states...)
		if err != nil {
			return err
		}
		quantiles := report.NewQuantiles(summary)
		switch name {
		case "produce.latency":
			row.Produce = quantiles
		case "produce.service_time":
			row.Service = quantiles
		case "produce.delay":
			row.Delay = quantiles
		case "e2e.latency":
			row.E2E = quantiles
		}
	}
	sum := m.NewSample(*row, late, traffic)
	sum.Boundaries = measure.JoinBoundaries(samples)
	g.monitor.Observe(sum, "running")
	return nil
}

// counts returns the line as a sample without latencies.
func (l *secondLine) counts(m *measure.Metrics) (measure.Sample, error) {
	sample := measure.Sample{Second: l.Row, Boundaries: l.Boundaries}
	malformed := func(b measure.Boundary) bool { return len(b.Traffic) != 1+len(m.Submetrics) }
	if len(l.Parts) != len(m.Submetrics) || slices.ContainsFunc(l.Boundaries, malformed) {
		return sample, ErrInvalid
	}
	for i, v := range l.Parts {
		t := measure.Traffic{Sent: v[0], Acked: v[1], Errors: v[2], Dropped: v[3], Delivered: v[4], Bytes: v[5], ReadBytes: v[6]}
		sample.Submetrics = append(sample.Submetrics, measure.SubmetricSample{Submetric: m.Submetrics[i], Traffic: t})
	}
	return sample, nil
}

// beginOnce announces the scenario to the sink before its first sample or event.
func (g *merger) beginOnce() {
	if !g.begun {
		g.begun = true
		g.timeline.Begin(g.plan.Name, time.Now())
	}
}

// addFault records a fault or an incident. All segments inject the same faults and observe the same cluster, so the
// first segment's events stand for all. From other segments only failures are added.
func (g *merger) addFault(segment int, e report.Event) {
	g.beginOnce()
	timeline := g.timeline
	if segment > 0 {
		if e.Error == "" {
			return
		}
		e.Name += fmt.Sprintf(" in segment %d", segment+1)
	}
	for i, begun := range timeline.Faults() {
		if e.Replaces(begun) {
			timeline.End(i, e)
			return
		}
	}
	timeline.Add(e)
}

// subtractGauges removes from row the in-flight count and lags of a sample that a newer one from the same segment
// replaces.
func (g *merger) subtractGauges(row *report.Second, old report.Second) {
	row.InFlight -= old.InFlight
	for group, n := range old.Lags {
		if !g.schedule.Script.Watches(group) {
			row.Lags[group] -= n
		}
	}
}
