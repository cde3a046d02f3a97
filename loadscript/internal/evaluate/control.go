package evaluate

import (
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// noticeDelay is how long after its start the run may notice an incident.
const noticeDelay = 10 * time.Second

// control is the control group of a diagnosis: it evaluates a threshold on the seconds that no outage disturbed. An
// outage explains a miss only if the threshold held in them.
type control struct {
	tracker *tracker
	// latencies holds the distributions of those seconds, by metric. The controls of one topic and stage share them, and
	// the one without a metric fills them.
	latencies map[string]*aggregate
	// offered and acked count their records.
	offered, acked float64
	// missedSince is the time from which the threshold's running value has missed the limit, or 0 while it holds.
	missedSince time.Duration
	// pending holds the latest samples, without histograms, because an incident may yet turn out to have begun in them.
	// Histograms need no such delay: a stalled record enters one only when the stall ends.
	pending []measure.Sample
}

// observe takes a sample. outage is the start of the outage that disturbs it, or workload.Never.
func (c *control) observe(t measure.Sample, outage time.Duration) {
	t.Disturbed = outage != workload.Never
	if !t.Disturbed && c.tracker.plan.Metric == "" {
		for _, g := range c.latencies {
			g.add(t, c.tracker.w)
		}
	}
	if isLatency(c.tracker.plan.Metric) {
		// A window without a latency may be the start of an incident, so it must look idle instead of failing.
		t.Handed, t.Dropped, t.InFlight = 0, 0, 0
		c.track(t)
		return
	}

	for i := range c.pending {
		c.pending[i].Disturbed = c.pending[i].Disturbed || time.Duration(c.pending[i].TNs) > outage
	}
	t.Latencies, t.Boundaries = nil, slices.Clone(t.Boundaries)
	c.pending = append(c.pending, t)
	c.flush(time.Duration(t.TNs) - noticeDelay)
}

// flush tracks the pending samples up to the given time.
func (c *control) flush(until time.Duration) {
	for len(c.pending) > 0 && time.Duration(c.pending[0].TNs) <= until {
		c.track(c.pending[0])
		c.pending = slices.Delete(c.pending, 0, 1)
	}
}

func (c *control) track(t measure.Sample) {
	if !t.Disturbed && overlap(t, c.tracker.w) > 0 {
		c.offered, c.acked = c.offered+t.Offered, c.acked+float64(t.Acked)
	}
	c.tracker.observe(t)
	if out, measured := c.result(); !measured || out.Pass {
		c.missedSince = 0
	} else if c.missedSince == 0 {
		c.missedSince = time.Duration(t.TNs)
	}
}

// result evaluates the threshold. measured is false if no undisturbed second had a value, as for the metrics that
// samples do not carry.
func (c *control) result() (out report.Threshold, measured bool) {
	w := c.tracker
	switch {
	case w.plan.Metric == "":
		out.Pass = c.acked >= maxrate.MinAchieved*c.offered
		return out, c.offered > 0
	case w.plan.Window > 0:
		w.windowResult(&out)
		return out, w.evaluated > 0
	case w.whole.empty() || !w.whole.value(&out):
		return out, false
	}
	out.Pass, out.Shown = holds(out, w.plan), w.format(out.Value)
	return out, true
}

// controls holds the controls of a scenario, by threshold. The zero threshold stands for the default checks.
type controls map[plan.Threshold]*control

// newControls returns the controls of the default checks and of each threshold. An outage may fill a whole stage, so a
// threshold on a stage also gets a control over the whole run.
func newControls(c *workload.Schedule) controls {
	all := controls{}
	for _, t := range append([]plan.Threshold{{}}, c.Plan.Thresholds...) {
		// Samples do not carry the rate of a watched group.
		if t.Metric == "consume.rate" && c.Plan.Watches(t.Group) {
			continue
		}
		all.add(c, t)
		t.During = ""
		all.add(c, t)
	}
	return all
}

// add returns the control of a threshold, which it creates if necessary.
func (all controls) add(c *workload.Schedule, t plan.Threshold) *control {
	if all[t] != nil {
		return all[t]
	}
	outside := t
	outside.OutsideFaults = true
	out := &control{tracker: newTracker(c, outside)}
	all[t] = out
	if scope := (plan.Threshold{Topic: t.Topic, During: t.During}); t != scope {
		out.latencies = all.add(c, scope).latencies
		return out
	}

	out.latencies = map[string]*aggregate{"generator.lag": newAggregate("generator.lag", "", "", "")}
	for _, metric := range []string{"produce.latency", "produce.service_time", "produce.delay", "e2e.latency", "reply.latency"} {
		out.latencies[metric] = newAggregate(metric, "", t.Topic, "")
	}
	return out
}

// of returns the control that measured a threshold, or nil. Sampling must have stopped.
func (all controls) of(t plan.Threshold) *control {
	wholeRun := t
	wholeRun.During = ""
	for _, c := range []*control{all[t], all[wholeRun]} {
		if c == nil {
			continue
		}
		c.flush(workload.Never)
		if _, measured := c.result(); measured {
			return c
		}
	}
	return nil
}
