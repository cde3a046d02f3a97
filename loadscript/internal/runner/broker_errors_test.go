package runner

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// nonIdempotent disables idempotence, because kfake rejects the sequence gaps that some injected bugs cause.
func nonIdempotent(sc *plan.Scenario) { sc.Produce[0].Idempotent = false }

// smallBatches forces at least 50 produce requests, even on a busy machine. The mock broker misbehaves at the fortieth.
func smallBatches(sc *plan.Scenario) { sc.Produce[0].BatchBytes = 2000 }

// broken lists the invariants that a scenario violated.
func broken(sc report.Scenario) (names []string) {
	for _, v := range sc.Invariants {
		if v.Judged && v.Count > 0 {
			names = append(names, v.Name)
		}
	}
	return names
}

func expectBroken(t *testing.T, res *report.Results, want ...string) {
	t.Helper()
	expect(t, res, plan.ExitInvariant)
	if got := broken(res.Scenarios[0]); !slices.Equal(got, want) {
		t.Errorf("broken %v, want %v\n%v", got, want, res.Verdict.Reasons)
	}
	for _, v := range res.Scenarios[0].Invariants {
		if v.Count > 0 && len(v.Examples) == 0 {
			t.Errorf("%s: the violation has no example", v.Name)
		}
	}
}

// Each bug of the mock broker violates exactly the expected invariants. `loadscript selftest` checks the same.
func TestBrokerBugsAreDetected(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		bug    mock.Bug
		change func(*plan.Scenario)
		broken []string
	}{
		{mock.Lose, nil, []string{"no_loss"}},
		{mock.Lose, withGroup(2), []string{"no_loss"}},
		{mock.Rollback, nil, []string{"no_loss", "consistent_offsets"}},
		{mock.Repeat, withGroup(2), []string{"no_duplicates"}},
		{mock.Reorder, nil, []string{"in_order"}},
		{mock.Corrupt, withGroup(1), []string{"no_corruption"}},
		{mock.Garble, withGroup(1), []string{"no_corruption"}},
		{mock.KeepRefused, nil, []string{"no_phantoms"}},
		{mock.Misplace, withGroup(2), []string{"consistent_offsets"}},
	} {
		name, change := string(c.bug)+", read back", c.change
		if change != nil {
			name = string(c.bug) + ", read by a group"
		} else {
			change = func(*plan.Scenario) {}
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := load(nonIdempotent, smallBatches, change)
			p.Scenarios[0].Drain = 2 * time.Second
			expectBroken(t, runMocked(t, mock.Options{Bug: c.bug}, p), c.broken...)
		})
	}
}

// With acks=1 acknowledged records may be lost. The report shows the loss, but the run passes and does not wait for the
// lost records.
func TestLossThatIsAllowed(t *testing.T) {
	t.Parallel()
	p := load(nonIdempotent, smallBatches, withGroup(2), func(sc *plan.Scenario) {
		sc.Produce[0].Acks = "1"
		sc.Verify = []plan.Invariant{plan.NoCorruption}
		sc.Drain = 15 * time.Second
	})
	res := runMocked(t, mock.Options{Bug: mock.Lose}, p)
	expect(t, res, plan.ExitPass)
	sc := res.Scenarios[0]
	if v := sc.Invariants[0]; v.Name != "no_loss" || v.Judged || v.Count == 0 || len(v.Examples) == 0 {
		t.Errorf("%+v: want a loss that is reported but not evaluated", v)
	}
	if !sc.Drain.Converged {
		t.Errorf("drain %+v", sc.Drain)
	}
}

// A rejected record is an error. It is neither lost nor a phantom.
func TestRefusedRecordsAreFailed(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		var seen atomic.Int32
		c.Fault(kfake.Fault{
			Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.InvalidRecord, Count: 3,
			When: func(kmsg.Request) bool { return seen.Add(1) > 40 },
		})
		p := load(nonIdempotent, smallBatches)
		p.Scenarios[0].Thresholds = []plan.Threshold{{Expr: "errors.rate < 0.01%", Metric: "errors.rate", Op: "<", Value: 0.0001}}
		res := run(t, c, p)
		expect(t, res, plan.ExitThreshold)
		if n := len(res.Scenarios[0].Thresholds); n != 1 {
			t.Errorf("%d thresholds, want the script's alone", n)
		}
		tot := res.Scenarios[0].Totals
		if tot.Failed == 0 || tot.Unknown != 0 || tot.Acked+tot.Failed != 1500 || len(broken(res.Scenarios[0])) > 0 {
			t.Errorf("totals %+v, broken %v: want some failed, none unknown", tot, broken(res.Scenarios[0]))
		}
	})
}

// Rejected records fail the run even without a threshold, and only acknowledged bytes count.
func TestRefusedLoadIsNoPass(t *testing.T) {
	t.Parallel()
	p := load(nonIdempotent, func(sc *plan.Scenario) {
		sc.Produce[0].Topic.Config = []plan.Config{{Name: "max.message.bytes", Value: "3000"}}
		sc.Produce[0].Value = plan.Value{Kind: "bytes", Size: 1000,
			Sizes: &plan.Sizes{Kind: "mix", Values: []int{100, 8000}, Weights: []float64{3, 1}}}
	})
	res := runVirtual(t, p)
	expect(t, res, plan.ExitThreshold)
	sc := res.Scenarios[0]
	if th := sc.Thresholds[0]; th.Pass || !strings.HasPrefix(th.Expr, "errors.rate") || sc.Totals.Failed < 200 {
		t.Errorf("threshold %+v, totals %+v", th, sc.Totals)
	}
	if n := sc.Totals; n.Bytes != 100*n.Acked {
		t.Errorf("%d bytes of %d acknowledged records of 100 bytes", n.Bytes, n.Acked)
	}
}

// After NOT_ENOUGH_REPLICAS_AFTER_APPEND the record is in the log and the client retries it. That creates a duplicate
// only without idempotence.
func TestRetriesWithoutIdempotenceDuplicate(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		for _, idempotent := range []bool{false, true} {
			c := fake(t)
			var seen atomic.Int32
			c.Fault(kfake.Fault{
				Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicasAfterAppend, Count: 1,
				When: func(kmsg.Request) bool { return seen.Add(1) > 40 },
			})
			res := run(t, c, load(smallBatches, func(sc *plan.Scenario) { sc.Produce[0].Idempotent = idempotent }))
			dups := res.Scenarios[0].Ledger[0].Duplicates
			if idempotent && dups != 0 || !idempotent && dups == 0 {
				t.Errorf("idempotent=%t: %d duplicates", idempotent, dups)
			}
			if res.Scenarios[0].Ledger[0].Lost != 0 {
				t.Errorf("idempotent=%t: lost records: %v", idempotent, res.Verdict.Reasons)
			}
		}
	})
}

// A one-second broker freeze must show in the latency from the intended time. With an in-flight limit of 8, measuring
// from the actual send would hide it from all but eight records.
func TestCoordinatedOmission(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{Bug: mock.Freeze, Pause: time.Second}, func(t *testing.T, _ *mock.Broker, opts Options) {
		p := load(func(sc *plan.Scenario) {
			sc.MaxInFlight = 8
			sc.Produce[0].Producers = 1
			sc.Produce[0].Topic.Partitions = 1
			sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: 3 * time.Second, From: 400, To: 400}}
		})
		res := Run(t.Context(), p, opts)
		sc := res.Scenarios[0]
		if sc.Totals.Acked != 1200 || sc.Totals.Dropped != 0 {
			t.Fatalf("totals %+v, want all 1,200 records", sc.Totals)
		}
		latency, service := sc.Metrics[0].Whole, sc.Metrics[1].Whole
		// A third of all records were due during the freeze and waited between 0 and 1 s, so p90 is about 700 ms. A
		// much lower bound is enough to show that more than the eight in flight were affected.
		if latency.P90Ns < int64(70*time.Millisecond)*3 {
			t.Errorf("p90 from the intended time is %s: the freeze is hidden", humanize.Latency(latency.P90Ns))
		}
		if service.P90Ns > latency.P90Ns/2 {
			t.Errorf("p90 of the service time is %s, of the latency %s: the in-flight limit did not hold",
				humanize.Latency(service.P90Ns), humanize.Latency(latency.P90Ns))
		}
		if sc.Totals.Pressed == 0 || sc.Peaks["unavailable_ns"] < float64(500*time.Millisecond) {
			t.Errorf("pressed %d, unavailable %v: want the freeze in both", sc.Totals.Pressed, time.Duration(sc.Peaks["unavailable_ns"]))
		}
		for _, f := range sc.Validity.Findings {
			if !f.Pass && f.Name == "records sent" {
				t.Errorf("the broker pushed back, and the generator is blamed: %+v", f)
			}
		}
	})
}

func TestTooLateIsDroppedAndFailsTheRun(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	virtual(t, mock.Options{Bug: mock.Freeze, Pause: time.Second}, func(t *testing.T, _ *mock.Broker, opts Options) {
		p := load(func(sc *plan.Scenario) { sc.MaxInFlight = 8 })
		opts.LateLimit = 300 * time.Millisecond
		res := Run(t.Context(), p, opts)
		tot := res.Scenarios[0].Totals
		if tot.Dropped == 0 || tot.Handed+tot.Dropped != 1500 || tot.Acked != tot.Handed {
			t.Errorf("totals %+v, want some dropped and the others acknowledged", tot)
		}
		expect(t, res, plan.ExitThreshold)
	})
}

func TestInterruptStillVerifies(t *testing.T) { // D4
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		p := load(withGroup(2), func(sc *plan.Scenario) { sc.Stages[0].Duration = time.Hour })
		res := Run(ctx, p, options(c, Options{Progress: func(s report.Snapshot) {
			if s.Elapsed >= time.Second {
				cancel()
			}
		}}))
		expect(t, res, plan.ExitSignal)
		sc := res.Scenarios[0]
		if !res.Interrupted || sc.Totals.Acked == 0 || sc.Totals.Acked != sc.Ledger[0].Acked || sc.Ledger[0].Unseen != 0 {
			t.Errorf("interrupted %t, totals %+v, ledger %+v: want what was sent, verified", res.Interrupted, sc.Totals, sc.Ledger[0])
		}
		if c.TopicInfo("orders") != nil {
			t.Error("the interrupted run left its topic behind")
		}
	})
}

func TestInterruptBeforeTheFirstRecord(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	res := Run(ctx, load(), Options{Brokers: loopback(t).ListenAddrs()})
	expect(t, res, plan.ExitSignal)
}

func TestBrokerDiesUnderLoad(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		dead := make(chan struct{})
		p := load(withGroup(1), func(sc *plan.Scenario) { sc.Stages[0].Duration = time.Hour })
		res := Run(t.Context(), p, options(c, Options{
			Dead: dead, Grace: 300 * time.Millisecond,
			Progress: func(s report.Snapshot) {
				if s.Elapsed >= time.Second && s.Phase == "running" && !flow.Died(dead) {
					c.Close()
					close(dead)
				}
			},
		}))
		expect(t, res, plan.ExitUnreachable)
		if sc := res.Scenarios[0]; sc.Totals.Acked == 0 || len(broken(sc)) != 0 {
			t.Errorf("totals %+v, broken %v: what was acknowledged before counts, and nothing proves a loss", sc.Totals, broken(sc))
		}
	})
}

func TestUnreachable(t *testing.T) {
	t.Parallel()
	res := Run(t.Context(), load(), Options{Brokers: []string{"127.0.0.1:1"}, Prepare: 500 * time.Millisecond})
	expect(t, res, plan.ExitUnreachable)
}

func TestSlowConsumerDoesNotConverge(t *testing.T) {
	t.Parallel()
	p := load(withGroup(1), func(sc *plan.Scenario) {
		sc.Consume[0].ThinkTime = 5 * time.Millisecond
		sc.Drain = 3 * time.Second // records later than this are dropped
	})
	newProtocol(&p.Scenarios[0])
	res := runVirtual(t, p)
	expect(t, res, plan.ExitThreshold)
	sc := res.Scenarios[0]
	if sc.Drain.Converged || len(broken(sc)) != 0 || sc.Ledger[0].Unseen != 0 {
		t.Errorf("drain %+v, broken %v, ledger %+v: want a slow reader, and the log read back in full", sc.Drain, broken(sc), sc.Ledger[0])
	}
}
