package evaluate

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// evaluator returns an evaluator of a scenario with one producer and one stage, as modified by change.
func evaluator(change func(*plan.Scenario)) *Evaluator {
	sc := plan.Scenario{
		Produce: []plan.Produce{{Topic: plan.Topic{Name: "orders"}}},
		Stages:  []plan.Stage{{Kind: "hold", Name: "steady", Duration: time.Second, From: 1000, To: 1000}},
	}
	change(&sc)
	schedule := workload.NewSchedule(&sc, workload.Segment{})
	monitor := NewMonitor(schedule, measure.NewTimeline(nil, measure.NewClocks(), nil), Limits{Cores: 2})
	return New(monitor, measure.NewMetrics(schedule), &Outcome{Cores: 2})
}

// measured returns an evaluator with the given p99 latency, generator lag, counts and rows.
func measured(latency, lag time.Duration, counts pace.Counts, rows []report.Second, thresholds ...bool) (*Evaluator, *report.Scenario) {
	s := evaluator(func(*plan.Scenario) {})
	s.outcome.Counts = counts
	for i, row := range rows {
		row.TNs = int64(i+1) * int64(time.Second)
		s.monitor.Observe(measure.Sample{Second: row}, "running")
	}
	l, g := s.metrics.Latency.Recorder(), s.metrics.Lag.Recorder()
	for range 1000 {
		l.Record(1, latency)
		g.Record(1, lag)
	}
	s.metrics.Latency.Fold()
	s.metrics.Lag.Fold()
	r := &report.Scenario{Series: rows, Totals: report.Totals{Acked: 1000}}
	for _, pass := range thresholds {
		s.plan.Thresholds = append(s.plan.Thresholds, plan.Threshold{Metric: "produce.latency", Stat: "p99", Op: "<"})
		r.Thresholds = append(r.Thresholds, report.Threshold{Pass: pass})
	}
	return s, r
}

func seconds(n int, cores float64) (rows []report.Second) {
	for range n {
		rows = append(rows, report.Second{WidthNs: int64(time.Second), GenCPU: cores})
	}
	return rows
}

func TestSlowGeneratorPointsAtItsSchema(t *testing.T) {
	t.Parallel()
	for _, lag := range []time.Duration{time.Millisecond, time.Second} {
		ev, r := measured(time.Second, lag, pace.Counts{}, nil)
		ev.plan.Produce = []plan.Produce{{Value: plan.Value{Kind: "bytes"}}, {Value: plan.Value{Kind: "encoded"}}}
		if notes := ev.encodingNotes(ev.validity(r, false)); len(notes) != int(lag/time.Second) {
			t.Errorf("with a lag of %v: %q", lag, notes)
		}
	}
}

func TestValidity(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	full := pace.Counts{Offered: 1000, Sent: 1000}
	for name, c := range map[string]struct {
		latency, lag time.Duration
		counts       pace.Counts
		rows         []report.Second
		thresholds   []bool
		valid        bool
	}{
		"a quiet generator":                         {50 * ms, 2 * ms, full, nil, nil, true},
		"lag below the floor, large beside the p99": {20 * ms, 15 * ms, full, nil, nil, true},
		"lag above the floor, small beside the p99": {800 * ms, 60 * ms, full, nil, nil, true},
		"lag above both, no latency threshold":      {100 * ms, 60 * ms, full, nil, nil, true},
		"schedule not kept, no latency threshold":   {900 * ms, 600 * ms, full, nil, nil, false},
		"lag above both, thresholds still pass":     {100 * ms, 60 * ms, full, nil, []bool{true}, true},
		"lag above both, a threshold failed":        {100 * ms, 60 * ms, full, nil, []bool{true, false}, false},
		"generator takes the machine":               {50 * ms, 2 * ms, full, seconds(100, 1e6), nil, false},
		"generator took the machine for one second": {50 * ms, 2 * ms, full, append(seconds(9, 0.1), seconds(1, 1e6)...), nil, true},
		"not sent, no backpressure":                 {50 * ms, 2 * ms, pace.Counts{Offered: 1000, Sent: 900}, nil, nil, false},
		"not sent because of backpressure": {50 * ms, 2 * ms,
			pace.Counts{Offered: 1000, Sent: 900, Backpressured: 10}, nil, nil, true},
	} {
		s, r := measured(c.latency, c.lag, c.counts, c.rows, c.thresholds...)
		if v := s.validity(r, false); v.Valid != c.valid {
			t.Errorf("%s: valid %t, want %t: %+v", name, v.Valid, c.valid, v.Findings)
		}
	}
	s, r := measured(50*ms, ms, full, nil)
	r.Totals.Acked = 0
	if s.validity(r, false).Valid {
		t.Error("a run without one acknowledged record was called valid")
	}
}

// A quota of half a core is a limit, however many cores the machine has.
func TestGeneratorLimit(t *testing.T) {
	t.Parallel()
	for cores, want := range map[float64]string{2: "", 0.5: "generator above 85 % of 0.5 cores: 100 % (10 of 10 s)"} {
		s := evaluator(func(*plan.Scenario) {})
		s.monitor.limits.Cores, s.outcome.Cores = cores, cores
		for _, row := range seconds(10, 0.49) {
			s.monitor.Observe(measure.Sample{Second: row}, "running")
		}
		if got := s.GeneratorLimit(&report.Scenario{}); got != want {
			t.Errorf("%v cores: limit %q, want %q", cores, got, want)
		}
	}
}

// A closed model may saturate the generator, but a threshold that then fails is not the cluster's failure.
func TestSaturatedClosedModel(t *testing.T) {
	t.Parallel()
	for _, pass := range []bool{true, false} {
		s, r := measured(time.Millisecond, 0, pace.Counts{}, seconds(10, 2), pass)
		s.plan.Executor = &plan.Executor{Kind: "full_speed"}
		if v := s.validity(r, false); v.Valid != pass {
			t.Errorf("threshold passes: %t; validity %+v", pass, v)
		}
	}
}

func TestMostSevereFailureWins(t *testing.T) {
	t.Parallel()
	bad := report.Invariant{Name: "no_loss", Judged: true, Count: 3}
	unverified := report.Invariant{Name: "no_loss", Judged: true}
	threshold := report.Threshold{Expr: "x"}
	invalid := report.Validity{Findings: []report.Finding{{Name: "lag"}}}
	for name, c := range map[string]struct {
		scenario    report.Scenario
		interrupted bool
		want        plan.ExitCode
	}{
		"nothing":               {report.Scenario{}, false, plan.ExitPass},
		"signal":                {report.Scenario{}, true, plan.ExitSignal},
		"threshold over signal": {report.Scenario{Thresholds: []report.Threshold{threshold}}, true, plan.ExitThreshold},
		"invalid over threshold": {report.Scenario{Thresholds: []report.Threshold{threshold},
			Validity: invalid}, false, plan.ExitInvalid},
		"unverified over invalid": {report.Scenario{Invariants: []report.Invariant{unverified},
			Validity: invalid}, false, plan.ExitUnreachable},
		"invariant over all": {report.Scenario{Invariants: []report.Invariant{unverified, bad},
			Validity: invalid, Thresholds: []report.Threshold{threshold}}, true, plan.ExitInvariant},
		"unrequested invariants are ignored": {report.Scenario{Invariants: []report.Invariant{{Name: "in_order",
			Count: 9}}}, false, plan.ExitPass},
	} {
		code := plan.ExitPass
		for _, f := range failures(&c.scenario, c.interrupted) {
			code = plan.Worse(code, f.code)
		}
		if code != c.want {
			t.Errorf("%s: exit code %d, want %d", name, code, c.want)
		}
	}
}
