package evaluate

import (
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// submetricTotals returns the totals of each topic and group that has a submetric.
func (ev *Evaluator) submetricTotals(r *report.Scenario) (list []report.Part) {
	w := ev.schedule.Clip(ev.schedule.Measured())
	length := (w.To - w.From).Seconds()
	m := ev.metrics
	for i, p := range m.Submetrics {
		out := report.Part{Topic: p.Topic, Group: p.Group}
		if p.Produced() {
			all, measured := m.Sum(0, m.SlotCount(), p.Topic), m.Sum(1, m.SlotCount(), p.Topic)
			out.Acked, out.Failed, out.Unknown, out.Dropped, out.Bytes = all.Acked, all.Failed, all.Unknown, all.Dropped, all.Bytes
			if all.Sent > 0 {
				out.ErrorsRate = float64(all.Failed+all.Unknown) / float64(all.Sent)
			}
			if rate, ok := ev.exactRate(r, "produce.rate", i+1, w); ok {
				out.AckedRate = rate
				out.BytesRate, _ = ev.exactRate(r, "produce.bytes", i+1, w)
			} else if acked, bytes, known := topicRates(r.Series, w, p.Topic); known {
				out.AckedRate, out.BytesRate = acked, bytes
			} else if length > 0 {
				out.AckedRate, out.BytesRate = float64(measured.Acked)/length, float64(measured.Bytes)/length
			}
			out.OfferedRate = ev.schedule.TopicRate(p.Topic, w)
			produce := report.NewLatency(p.Latency.Whole())
			out.Produce = &produce
		}
		for _, f := range ev.outcome.Consumers {
			if p.Includes(f.Plan) {
				out.Delivered, out.ReadBytes = out.Delivered+f.Delivered, out.ReadBytes+f.Bytes
			}
		}
		out.ConsumeRate, _ = ev.exactRate(r, "consume.rate", i+1, w)
		for _, row := range r.Series {
			out.Lag = max(out.Lag, row.Lags[p.Group])
		}
		if p.E2E != nil && ev.measuresEndToEnd() {
			e2e := report.NewLatency(p.E2E.Whole())
			out.E2E = &e2e
		}
		list = append(list, out)
	}
	return list
}

// topicRates returns a topic's mean rates by acknowledgement time, like the overall rates: a record acknowledged after
// the load ended does not count. known is false if the rows do not list the topic.
func topicRates(rows []report.Second, w workload.Window, topic string) (acked, bytes float64, known bool) {
	of := func(count func(report.PartSecond) int64) float64 {
		return meanRate(rows, w, func(row report.Second) float64 {
			line, ok := row.Topics[topic]
			known = known || ok
			return float64(count(line))
		})
	}
	acked = of(func(p report.PartSecond) int64 { return p.Records })
	bytes = of(func(p report.PartSecond) int64 { return p.Bytes })
	return acked, bytes, known
}

// stalls returns the stalls of all partitions, by topic in script order.
func (ev *Evaluator) stalls() (list []report.Silence) {
	for _, f := range ev.outcome.Topics {
		for p := range f.Stalls {
			stalls := f.Stalls[p].Stalls()
			if ev.running {
				stalls = append(stalls, f.Stalls[p].Ongoing(ev.schedule.StoppedAt)...)
			}
			for _, q := range stalls {
				q.Topic, q.Partition = f.Name, int32(p)
				list = append(list, q)
			}
		}
	}
	return list
}

// meanRate returns the mean of count per second over the window. A row that crosses an edge is weighted by its overlap.
func meanRate(rows []report.Second, w workload.Window, count func(report.Second) float64) float64 {
	sum, width := 0.0, 0.0
	for _, row := range rows {
		lo, hi := time.Duration(row.TNs-row.WidthNs), time.Duration(row.TNs)
		inside := min(hi, w.To) - max(lo, w.From)
		if inside <= 0 || row.WidthNs <= 0 {
			continue
		}
		sum += count(row) * float64(inside) / float64(row.WidthNs)
		width += inside.Seconds()
	}
	if width == 0 {
		return 0
	}
	return sum / width
}

// exactRate returns the mean of a throughput metric over a window, for an index of measure.Boundary.Traffic. ok is false
// if the load stopped within the window.
//
// A load that ends by its count may take only milliseconds, so the consumers' rates then cover the drain too.
func (ev *Evaluator) exactRate(r *report.Scenario, metric string, index int, w workload.Window) (rate float64, ok bool) {
	counts, ok := ev.monitor.totals.Between(w, index)
	if ev.plan.EndsByCount() && w.To > w.From && len(r.Series) > 0 {
		counts, ok = ev.monitor.totals.Since(w.From, index)
		if !aboutProducers(metric) {
			w.To = max(w.To, time.Duration(r.Series[len(r.Series)-1].TNs))
		}
	}
	if !ok {
		return 0, false
	}
	n, _ := counts.Count(metric)
	return float64(n) / (w.To - w.From).Seconds(), true
}

// rate returns the scenario's mean of a throughput metric over a window. The totals and the thresholds share it.
func (ev *Evaluator) rate(r *report.Scenario, metric string, w workload.Window) float64 {
	if rate, ok := ev.exactRate(r, metric, 0, w); ok {
		return rate
	}
	return meanRate(r.Series, w, func(row report.Second) float64 {
		n, _ := measure.TrafficOf(row).Count(metric)
		return float64(n)
	})
}

// meanThroughput returns the value of a threshold on a mean rate, as the totals have it. ok is false for any other
// threshold, and if only the threshold's tracker can tell.
func (ev *Evaluator) meanThroughput(r *report.Scenario, t plan.Threshold) (rate float64, ok bool) {
	w := ev.schedule.Clip(period(ev.schedule, t))
	if !isThroughput(t.Metric) || (t.Stat != "" && t.Stat != "mean") || t.OutsideFaults || w.To <= w.From || len(r.Series) == 0 {
		return 0, false
	}
	if t.Topic == "" && t.Group == "" {
		return ev.rate(r, t.Metric, w), true
	}
	i := slices.IndexFunc(ev.metrics.Submetrics, func(p *measure.Submetric) bool { return p.Topic == t.Topic && p.Group == t.Group })
	if i < 0 {
		return 0, false
	}
	return ev.exactRate(r, t.Metric, i+1, w)
}

func sent(t measure.Traffic) int64 { return t.Sent }

// Totals fills in the counts and rates. r.Series must be set.
func (ev *Evaluator) Totals(r *report.Scenario) {
	t := &r.Totals
	t.Offered, t.Handed, t.Dropped, t.Pressed = ev.outcome.Counts.Offered, ev.outcome.Counts.Sent,
		ev.outcome.Counts.Dropped, ev.outcome.Counts.Backpressured
	t.Entities = ev.outcome.Entities
	all := ev.metrics.Sum(0, ev.metrics.SlotCount(), "")
	t.Acked, t.Failed, t.Unknown, t.Late, t.Aborted = all.Acked, all.Failed, all.Unknown, all.Late, all.Aborted
	t.Bytes, t.Unconfirmed, t.ProbeRecords = all.Bytes, all.Unconfirmed, ev.outcome.ProbeRecords
	warmup := ev.metrics.Sum(0, 1, "")
	t.Warmup = report.WarmupTotals{Handed: warmup.Sent, Failed: warmup.Failed, Unknown: warmup.Unknown, Dropped: warmup.Dropped}
	for i := range r.Stages {
		c := ev.metrics.Sum(i+1, i+2, "")
		r.Stages[i].Records, r.Stages[i].Errors = c.Acked, c.Failed+c.Unknown
	}
	for _, f := range ev.outcome.Consumers {
		if ev.schedule.ConsumeOnly() { // the ledger does not count records from other producers
			t.Delivered += f.Delivered
			continue
		}
		t.Delivered += f.Verified
		t.Processed += f.Processed
	}
	if t.Handed > 0 {
		t.ErrorsRate = float64(t.Failed+t.Unknown) / float64(t.Handed)
	}
	w := ev.schedule.Clip(ev.schedule.Measured())
	t.OfferedRate, t.HandedRate = ev.offeredRate(r, w), ev.rate(r, measure.SentRate, w)
	t.AckedRate, t.ConsumeRate = ev.rate(r, "produce.rate", w), ev.rate(r, "consume.rate", w)
	if ev.metrics.Process != nil {
		t.ProcessRate = ev.rate(r, "process.rate", w)
	}
	for i := range r.Stages {
		w, st := ev.schedule.Clip(ev.schedule.Stage(i)), &r.Stages[i]
		whole := ev.schedule.Clip(workload.Window{From: time.Duration(st.StartNs), To: time.Duration(st.EndNs)})
		st.StartNs, st.EndNs = int64(whole.From), int64(whole.To)
		st.OfferedRate, st.AckedRate = ev.offeredRate(r, w), ev.rate(r, "produce.rate", w)
		st.ConsumeRate = ev.rate(r, "consume.rate", w)
	}
	ev.watchedTotals(r)
	r.Peaks = map[string]float64{}
	for _, row := range r.Series {
		r.Peaks["in_flight"] = max(r.Peaks["in_flight"], float64(row.InFlight))
		r.Peaks["lag"] = max(r.Peaks["lag"], float64(row.Lag))
	}
	for _, f := range ev.outcome.Topics {
		for i := range f.Stalls {
			r.Peaks["unavailable_ns"] = max(r.Peaks["unavailable_ns"], float64(f.Stalls[i].Longest()))
		}
	}
}

// measuresEndToEnd reports whether the scenario's consumers can have samples of e2e.latency.
func (ev *Evaluator) measuresEndToEnd() bool {
	return !ev.schedule.ConsumeOnly() || ev.plan.MeasuresByTimestamp()
}

// latencies fills in the latency metrics and their percentile curves.
func (ev *Evaluator) latencies(r *report.Scenario) {
	for _, m := range []struct {
		name   string
		series *hist.Series
		have   bool
	}{
		{"reply.latency", ev.metrics.Reply, ev.metrics.Reply != nil},
		{"produce.latency", ev.metrics.Latency, len(ev.plan.Produce) > 0},
		{"produce.service_time", ev.metrics.Service, len(ev.plan.Produce) > 0},
		// a closed model has no intended times
		{"produce.delay", ev.metrics.Delay, len(ev.plan.Produce) > 0 && !ev.schedule.Closed()},
		{"process.latency", ev.metrics.Process, ev.metrics.Process != nil},
		{"e2e.latency", ev.metrics.E2E, len(ev.plan.Consume) > 0 && ev.measuresEndToEnd()},
	} {
		if !m.have {
			continue
		}
		n := len(ev.plan.Stages)
		metric := report.Metric{Name: m.name, Whole: report.NewLatency(m.series.Merged(1, n+1))}
		for i := range n {
			metric.Stages = append(metric.Stages, report.NewLatency(m.series.Slot(i+1)))
			if m.name == "produce.latency" || m.name == "e2e.latency" || m.name == "reply.latency" {
				r.Curves = append(r.Curves, curve(m.name, ev.plan.Stages[i].Name, m.series.Slot(i+1)))
			}
		}
		r.Metrics = append(r.Metrics, metric)
	}
}

func curve(metric, stage string, h *hist.Histogram) report.Curve {
	c := report.Curve{Metric: metric, Stage: stage}
	for _, p := range h.Curve(4) {
		if p.Quantile >= 1 {
			c.Points = append(c.Points, report.CurvePoint{Inverse: float64(h.Count()) * 2, ValueNs: int64(p.Value)})
			break
		}
		c.Points = append(c.Points, report.CurvePoint{Inverse: 1 / (1 - p.Quantile), ValueNs: int64(p.Value)})
	}
	return c
}

// offeredRate returns the mean planned rate over the part of w that the run reached.
func (ev *Evaluator) offeredRate(r *report.Scenario, w workload.Window) float64 {
	if n := len(r.Series); n > 0 {
		w.To = min(w.To, time.Duration(r.Series[n-1].TNs))
	}
	if w.To <= w.From {
		return 0
	}
	c := ev.schedule
	return (c.Plan.Due(w.To) - c.Plan.Due(w.From)) / (w.To - w.From).Seconds() * c.Segment.Fraction()
}
