package runner

import (
	"context"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

// under replaces the stages by an executor.
func under(e plan.Executor) func(*plan.Scenario) {
	return func(sc *plan.Scenario) { sc.Stages, sc.Executor = nil, &e }
}

func TestRecordsAreCounted(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, n := range []int64{1, 3, 10_007} {
		res := run(t, loopback(t), load(under(plan.Executor{Kind: "records", Records: n}), withGroup(1)))
		expect(t, res, plan.ExitPass)
		sc := res.Scenarios[0]
		if sc.Totals.Acked != n || sc.Totals.Offered != n || sc.Ledger[0].Views[0].Seen != n {
			t.Errorf("totals %+v, want %d records", sc.Totals, n)
		}
		st := sc.Stages
		if len(st) != 1 || st[0].Name != "records" || st[0].EndNs <= 0 || st[0].Records != n {
			t.Errorf("stages %+v, want one named records, as long as it took", st)
		}
		if rate := float64(n) / time.Duration(st[0].EndNs).Seconds(); math.Abs(sc.Totals.OfferedRate-rate) > 0.01*rate {
			t.Errorf("offered %v/s, want the %v/s that came out", sc.Totals.OfferedRate, rate)
		}
	}
}

// Twenty clients with 50 ms of think time send at most 400 records a second, and have no schedule to be late for.
func TestClientsWaitForResponses(t *testing.T) {
	t.Parallel()
	res := runVirtual(t, load(under(plan.Executor{Kind: "clients", Clients: 20, Think: 50 * time.Millisecond,
		Duration: time.Second}), withGroup(1), newProtocol))
	expect(t, res, plan.ExitPass)
	sc := res.Scenarios[0]
	if n := sc.Totals.Acked; n < 20 || n > 400 {
		t.Errorf("%d records in a second, want 20 to 400", n)
	}
	if sc.Peaks["in_flight"] > 20 {
		t.Errorf("%v records in flight, want at most 20", sc.Peaks["in_flight"])
	}
	for _, m := range sc.Metrics {
		if m.Name == "produce.delay" && m.Whole.MaxNs > int64(time.Microsecond) {
			t.Errorf("delay %+v, want none: a closed model has no intended times", m.Whole)
		}
	}
	if !strings.Contains(strings.Join(sc.Notes, "\n"), "closed model") {
		t.Errorf("notes %q do not say what the latencies are", sc.Notes)
	}
}

func TestFullSpeedKeepsItsWindow(t *testing.T) {
	t.Parallel()
	// The run ends once a second after the warm-up has acknowledged records.
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	res := Run(ctx, load(under(plan.Executor{Kind: "full_speed", InFlight: 300, Duration: time.Hour}), func(sc *plan.Scenario) {
		sc.Warmup = 200 * time.Millisecond
	}), options(loopback(t), Options{Note: t.Logf, Grace: time.Minute, Sink: &recoverySink{since: int64(time.Second), recovered: cancel}}))
	expect(t, res, plan.ExitSignal)
	sc := res.Scenarios[0]
	if sc.Totals.Acked < 300 || sc.Peaks["in_flight"] > 300 {
		t.Errorf("%d records, %v in flight; want at least 300 records and at most 300 in flight", sc.Totals.Acked, sc.Peaks["in_flight"])
	}
	if n := sc.Metrics[0].Whole.Count; n == 0 || n >= sc.Totals.Acked {
		t.Errorf("%d of %d records measured, want those after the warm-up", n, sc.Totals.Acked)
	}
}

// In a closed model each client waits for the commit, so a transaction cannot have more records than there are clients.
func TestClientsInTransactions(t *testing.T) {
	t.Parallel()
	res := run(t, loopback(t), load(under(plan.Executor{Kind: "clients", Clients: 10, Duration: 500 * time.Millisecond}),
		transactional(0.2)))
	expect(t, res, plan.ExitPass)
	counted(t, res.Scenarios[0], res.Scenarios[0].Totals.Handed)
	if res.Scenarios[0].Totals.Acked < 10 {
		t.Errorf("totals %+v", res.Scenarios[0].Totals)
	}
}

func TestStartPauses(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		begun := time.Now()
		res := run(t, fake(t), load(func(sc *plan.Scenario) { sc.Start = 300 * time.Millisecond }))
		expect(t, res, plan.ExitPass)
		if d := res.Scenarios[0].Started.Sub(begun); d < 300*time.Millisecond {
			t.Errorf("the first record was due %v after the beginning, want 300 ms or more", d)
		}
	})
}

// The warm-up ends when the rate is steady. Only the stages after it are measured.
func TestSteadyWarmUp(t *testing.T) {
	t.Parallel()
	res := runVirtual(t, load(withGroup(1), func(sc *plan.Scenario) {
		sc.Steady = &plan.Steady{Metric: "produce.rate", Within: 0.5, Over: 3 * time.Second, Timeout: 30 * time.Second}
	}, newProtocol))
	expect(t, res, plan.ExitPass)
	sc := res.Scenarios[0]
	if sc.WarmupNs < int64(3*time.Second) || sc.Stages[0].Name != "warm-up" || sc.Stages[0].EndNs != sc.WarmupNs ||
		sc.Stages[1].StartNs != sc.WarmupNs {
		t.Errorf("warm-up %d ns, stages %+v; want the cut at the end of a stage of its own", sc.WarmupNs, sc.Stages)
	}
	if n := sc.Metrics[0].Whole.Count; n != 1500 || sc.Totals.Acked <= 1500+2000 {
		t.Errorf("%d records measured of %d, want 1,500 and those of three seconds before", n, sc.Totals.Acked)
	}
	if f := sc.Validity.Findings[0]; f.Name != "steady before the first stage" || !f.Pass {
		t.Errorf("findings %+v", sc.Validity.Findings)
	}
}

func TestNeverSteadyIsInvalid(t *testing.T) {
	t.Parallel()
	res := runVirtual(t, load(func(sc *plan.Scenario) {
		sc.Steady = &plan.Steady{Metric: "produce.latency", Stat: "p50", Within: 1e-9, Over: time.Second, Timeout: 2 * time.Second}
	}))
	expect(t, res, plan.ExitInvalid)
	if n := res.Scenarios[0].Metrics[0].Whole.Count; n != 1500 {
		t.Errorf("%d records measured, want the 1,500 of the stages", n)
	}
}

// The SLO imposes an artificial limit of 400 records a second.
func TestFindMaxRate(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
		slo := plan.Threshold{Expr: "produce.rate < 400", Metric: "produce.rate", Op: "<", Value: 400}
		res := Run(t.Context(), load(under(plan.Executor{Kind: "find_max_rate", SLO: []plan.Threshold{slo},
			StartRate: 150, Hold: time.Second, Tolerance: 0.3}), withGroup(1),
			func(sc *plan.Scenario) { sc.Warmup = 200 * time.Millisecond }), opts)
		expect(t, res, plan.ExitPass)
		sc := res.Scenarios[0]
		var held []bool
		for _, p := range sc.Probes {
			held = append(held, p.Pass)
		}
		// Doubling tries 150, 300 and 600; bisection tries 450 and 375, which are within the tolerance, and confirms both.
		if want := []bool{true, true, false, false, true, false, true}; sc.MaxRate != 375 || !slices.Equal(held, want) {
			t.Errorf("found %v/s; probes %+v; want 375/s, after %v", sc.MaxRate, sc.Probes, want)
		}
		if sc.Totals.Acked != int64(math.Ceil(sc.MaxRate)) || len(sc.Stages) != 1 || sc.Stages[0].From != sc.MaxRate ||
			len(sc.Thresholds) != 1 || !sc.Thresholds[0].Pass {
			t.Errorf("totals %+v, stages %+v, thresholds %+v: want those of the highest rate that held", sc.Totals,
				sc.Stages, sc.Thresholds)
		}
		if sc.Ledger[0].Acked <= sc.Totals.Acked {
			t.Errorf("%d records verified, want those of all probes", sc.Ledger[0].Acked)
		}
		if sc.WarmupNs != 0 || sc.Series[0].TNs <= 0 || sc.Series[0].TNs > int64(1100*time.Millisecond) {
			t.Errorf("the series does not begin with the probe: %+v", sc.Series[0])
		}
	})
}

func TestFindMaxRateThatDoesNotExist(t *testing.T) {
	t.Parallel()
	slo := plan.Threshold{Expr: "produce.latency.p50 < 1ns", Metric: "produce.latency", Stat: "p50", Op: "<", Value: 1}
	res := runVirtual(t, load(under(plan.Executor{Kind: "find_max_rate", SLO: []plan.Threshold{slo}, StartRate: 6,
		Hold: 300 * time.Millisecond, Tolerance: 0.1})))
	expect(t, res, plan.ExitThreshold)
	sc := res.Scenarios[0]
	if sc.MaxRate != 0 || len(sc.Probes) != 4 || strings.Contains(sc.Probes[2].Detail, "p50 < 1ns does not hold") == false {
		t.Errorf("found %v, probes %+v; want none after 6, 3 and twice 1.5", sc.MaxRate, sc.Probes)
	}
}
