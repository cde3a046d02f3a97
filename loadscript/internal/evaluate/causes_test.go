package evaluate

import (
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// disrupted is a minute of load in which the only partition acknowledges nothing from 40 s to 48 s.
type disrupted struct {
	threshold plan.Threshold
	latency   time.Duration // outside the stall
	// event explains the stall, and appears after second noticed. Without a name, the broker throttles instead.
	event   report.Event
	noticed int
}

var kill = report.Event{Kind: "fault", Name: "kill leader", TNs: 40e9, EndNs: 48e9}

// run feeds the first seconds to an evaluator. A second kill at 56 s has no effect.
func (c disrupted) run(t *testing.T, seconds int) *Evaluator {
	ev := minute(t, c.threshold)
	ev.outcome.Drain.Converged = true
	ev.outcome.Topics = []Topic{{Name: "orders", Stalls: make([]measure.StallTracker, 1)}}
	stalls, m := &ev.outcome.Topics[0].Stalls[0], ev.metrics
	latency, service := m.Latency.Recorder(), m.Service.Recorder()
	acked := 0 // seconds of load
	for end := 1; end <= seconds; end++ {
		row := second(end, 1000, 0, 0)
		stalls.Await(time.Duration(end-1) * time.Second)
		if c.event.Name == "" && end > 40 {
			row.ProduceThrottleNs = 8e9
		}
		for ; acked < end && (end <= 40 || end > 48); acked++ {
			due, took := time.Duration(acked)*time.Second, c.latency+time.Duration(end-1-acked)*time.Second
			for range 100 {
				latency.Record(ev.schedule.Slot(due), took)
				service.Record(ev.schedule.Slot(due), took)
			}
			stalls.Acked(due, time.Duration(end-1)*time.Second)
			stalls.Done()
			row.Acked, row.Produce.P99Ns = row.Acked+1000, max(row.Produce.P99Ns, int64(took))
		}
		if c.event.Name != "" && end == max(c.noticed, 40)+1 {
			ev.monitor.timeline.Add(c.event)
		}
		if c.event.Name != "" && end == 57 {
			ev.monitor.timeline.Add(report.Event{Kind: "fault", Name: "kill follower", TNs: 56e9, EndNs: 57e9})
		}
		m.Fold()
		ev.monitor.Observe(m.NewSample(row, 0, nil), "running")
	}
	return ev
}

func (c disrupted) evaluate(t *testing.T) report.Scenario {
	ev := c.run(t, 60)
	r := Describe(ev.schedule, nil)
	ev.Evaluate(&r)
	return r
}

func TestCauseNeedsEvidence(t *testing.T) {
	t.Parallel()
	const fast, slow = 5 * time.Millisecond, 500 * time.Millisecond
	limit := func(stat, during string, window time.Duration) plan.Threshold {
		return plan.Threshold{Metric: "produce.latency", Stat: stat, Op: "<", Value: 200e6, During: during, Window: window}
	}
	rate := func(stat string, least float64) plan.Threshold {
		return plan.Threshold{Metric: "produce.rate", Stat: stat, Op: ">", Value: least}
	}
	hang := report.Event{Kind: report.KindIncident, Name: "broker 2 down", TNs: 40e9, EndNs: 48e9}
	for name, c := range map[string]struct {
		disrupted
		cause, says string
	}{
		"only the kill":             {disrupted{limit("p99", "", 0), fast, kill, 0}, "outage", "the threshold held (5.0"},
		"only the kill, in a stage": {disrupted{limit("max", "peak", 0), fast, kill, 0}, "outage", "the threshold held"},
		"an incident noticed late":  {disrupted{rate("min", 900), fast, hang, 45}, "outage", "the threshold held (1,000/s)"},
		"a slow median":             {disrupted{limit("p50", "", 0), slow, kill, 0}, "cluster", "failed outside outages too (500 ms)"},
		"a slow tail":               {disrupted{limit("p99", "", 0), slow, kill, 0}, "cluster", "broker and network 500 ms"},
		"slow windows":              {disrupted{limit("max", "", 2*time.Second), slow, kill, 0}, "cluster", "failed outside outages too"},
		"only the quota":            {disrupted{limit("p99", "", 0), fast, report.Event{}, 0}, "quota", "throttled"},
		"slow before the quota":     {disrupted{limit("p50", "", 0), slow, report.Event{}, 0}, "cluster", "The time went to"},
		"a rate beyond the plan":    {disrupted{rate("mean", 2000), fast, kill, 0}, "generator", "the plan: it offers only 1,000/s"},
	} {
		if b := c.evaluate(t).Bottleneck; b == nil || b.Cause != c.cause || !strings.Contains(b.Text, c.says) {
			t.Errorf("%s: %+v, want %s with %q", name, b, c.cause, c.says)
		}
	}
}

// An outage at the end of the load leaves a shortfall, which says nothing about the latency before it.
func TestShortfallOfAnOutageIsNoEvidenceOutsideIt(t *testing.T) {
	t.Parallel()
	median := plan.Threshold{Metric: "produce.latency", Stat: "p50", Op: "<", Value: 200e6}
	ev := disrupted{median, 500 * time.Millisecond, kill, 0}.run(t, 60)
	r := Describe(ev.schedule, nil)
	ev.Evaluate(&r)
	last := &r.Stages[len(r.Stages)-1]
	last.Records, last.AckedRate = 30_000, 100
	if (&diagnosis{ev: ev, result: &r}).shortfall() == "" {
		t.Fatal("the run has no shortfall")
	}
	if b := ev.bottleneck(&r); b == nil || strings.Contains(b.Text, "achieved") || !strings.Contains(b.Text, "failed outside outages too") {
		t.Errorf("%+v, want only figures from outside the outage", b)
	}
}

func TestWindowThresholdSaysWhenItFailed(t *testing.T) {
	t.Parallel()
	limit := plan.Threshold{Metric: "produce.latency", Stat: "max", Op: "<", Value: 2e9, Window: 2 * time.Second}
	r := disrupted{threshold: limit, latency: time.Millisecond, event: kill}.evaluate(t)
	got := r.Thresholds[0]
	if want := "20 of 25 windows held, worst 8.00 s, missed between 40s and 50s"; got.Shown != want || got.Value < 8e9 ||
		got.MissedFromNs != 40e9 || got.MissedToNs != 50e9 {
		t.Errorf("%+v, want %q", got, want)
	}
	if b := r.Bottleneck; b.Cause != "outage" || len(b.Faults) != 1 || b.Faults[0] != "fault kill leader" {
		t.Errorf("%+v, want only the fault at the time of the miss", b)
	}
}

// A checkpoint shows an outage that has not ended, and neither it nor an interrupt claims that the cluster never recovered.
func TestRunThatEndsInAnOutage(t *testing.T) {
	t.Parallel()
	c := disrupted{threshold: plan.Threshold{Metric: "recovery.time", Op: "<", Value: 1e9}, latency: time.Millisecond, event: kill}
	c.event.EndNs = 0
	ev := c.run(t, 47)
	r := Checkpoint(ev.monitor, ev.metrics, ev.outcome, nil)
	var page strings.Builder
	if err := output.WriteLivePage(&page, &report.Results{Partial: true, Scenarios: []report.Scenario{r}}); err != nil {
		t.Fatal(err)
	}
	if r.Recoveries[0].UnavailableNs != 7e9 || !strings.Contains(page.String(), "has now been without writes for 7.00") {
		t.Errorf("the live page does not show 7 s without writes: %+v", r.Recoveries)
	}
	if got := r.Thresholds[0].Detail; got != "not measured yet" {
		t.Errorf("a running threshold says %q", got)
	}

	ev.outcome.Interrupted = true
	r = Describe(ev.schedule, nil)
	ev.Evaluate(&r)
	if r.Recoveries[0].Unknown != stoppedBeforeRecovery || !r.Thresholds[0].Skipped {
		t.Errorf("after an interrupt: %+v, %+v", r.Recoveries, r.Thresholds[0])
	}
}
