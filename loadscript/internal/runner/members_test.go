package runner

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate/distributed"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// runWithHook runs a plan's first scenario like Run, and calls during in a new goroutine once the load has started.
func runWithHook(t *testing.T, opts Options, p *plan.Plan, during func(s *scenario)) report.Scenario {
	t.Helper()
	started := make(chan struct{})
	var once atomic.Bool
	opts.Progress = func(snap report.Snapshot) {
		if snap.Phase == "running" && snap.Elapsed > 0 && once.CompareAndSwap(false, true) {
			close(started)
		}
	}
	opts.defaults()
	client, err := kgo.NewClient(opts.client().Opts("admin")...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	h := setup.Open(t.Context(), client, admin, opts.setup(t.Context()), 1)
	defer h.Close(t.Context())
	s := newScenario(p, 0, client, admin, h, &distributed.Writer{}, opts)
	done, over := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		select {
		case <-started:
			during(s)
		case <-over:
			t.Error("the load was over before it was seen to flow")
		}
	}()
	results, err := round{s}.run(t.Context())
	if err != nil {
		t.Errorf("%v", err)
	}
	close(over)
	<-done
	return results[0]
}

// commits counts the OffsetCommit requests of group members.
func commits(c *kfake.Cluster) *atomic.Int32 {
	var n atomic.Int32
	c.ControlKey(int16(kmsg.OffsetCommit), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		if req.(*kmsg.OffsetCommitRequest).MemberID != "" { // the run list commits without a member ID
			n.Add(1)
		}
		return nil, nil, false
	})
	return &n
}

func TestCommit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		commit      plan.Commit
		least, most int32
	}{
		"none":        {plan.Commit{Kind: "none"}, 0, 0},
		"every 100ms": {plan.Commit{Kind: "every", Every: 100 * time.Millisecond}, 4, 100},
		"auto":        {plan.Commit{Kind: "auto"}, 1, 4}, // only at the end, because the run is shorter than the interval
	} {
		t.Run(name, func(t *testing.T) {
			virtual(t, mock.Options{}, func(t *testing.T, b *mock.Broker, opts Options) {
				n := commits(b.Cluster)
				res := Run(t.Context(), load(withGroup(2), func(sc *plan.Scenario) {
					sc.Consume[0].Commit = c.commit
					sc.Verify = append(slices.Clone(sc.Verify), plan.CommittedOffsets)
				}), opts)
				expect(t, res, plan.ExitPass)
				if got := n.Load(); got < c.least || got > c.most {
					t.Errorf("%d commits, want %d to %d", got, c.least, c.most)
				}
			})
		})
	}
}

// A broker that acknowledges commits but drops them violates only committed_offsets.
func TestForgottenCommits(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		c.ControlKey(int16(kmsg.OffsetCommit), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			req := kreq.(*kmsg.OffsetCommitRequest)
			resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
			for _, rt := range req.Topics {
				st := kmsg.NewOffsetCommitResponseTopic()
				st.Topic, st.TopicID = rt.Topic, rt.TopicID
				for _, rp := range rt.Partitions {
					sp := kmsg.NewOffsetCommitResponseTopicPartition()
					sp.Partition = rp.Partition
					st.Partitions = append(st.Partitions, sp)
				}
				resp.Topics = append(resp.Topics, st)
			}
			return resp, nil, true
		})
		expectBroken(t, run(t, c, load(withGroup(1), func(sc *plan.Scenario) {
			sc.Verify = append(slices.Clone(sc.Verify), plan.CommittedOffsets)
		})), "committed_offsets")
	})
}

// A broker that rejects commits violates no invariant.
func TestRefusedCommits(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.OffsetCommit}, Err: kerr.UnknownServerError})
		expect(t, run(t, c, load(withGroup(1), func(sc *plan.Scenario) {
			sc.Verify = append(slices.Clone(sc.Verify), plan.CommittedOffsets)
		})), plan.ExitPass)
	})
}

// Of two groups on a topic, one is rate-limited. Each has its own lag; the limited one stays within its rate, and the
// run does not wait for it.
func TestRateOfAGroup(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
		const limit = 200
		var s *scenario
		sc := runWithHook(t, opts, load(withGroup(2), func(sc *plan.Scenario) {
			sc.Consume = append(sc.Consume, plan.Consume{
				Topic: sc.Produce[0].Topic, Group: "audit", Members: 2, Start: "earliest", Isolation: "read_uncommitted", Rate: limit,
			})
			sc.Stages[0].Duration = 10 * time.Second
		}), func(running *scenario) { s = running })
		if sc.ExitCode != int(plan.ExitPass) || !sc.Drain.Converged {
			t.Fatalf("exit code %d: %v, drain %+v", sc.ExitCode, sc.Reasons, sc.Drain)
		}
		end := sc.Series[len(sc.Series)-1]
		slow, elapsed := s.Outcome.Consumers[1], s.Clocks.Epoch.Now()
		const burst = 100 * time.Millisecond
		if got, most := slow.Delivered, int64(limit*(elapsed+burst).Seconds())+1; got > most || got < limit*10 {
			t.Errorf("the slow group got %d records, want %d to %d", got, limit*10, most)
		}
		if end.Lags["billing"] != 0 || end.Lags["audit"] < 8000 || end.Lag != end.Lags["audit"] {
			t.Errorf("lags at the end %v: want none of billing, and a long one of audit", end.Lags)
		}
		if e2e := sc.Metrics[3]; e2e.Name != "e2e.latency" || e2e.Whole.Count != 10_500 {
			t.Errorf("%s of %d records: want those of billing alone", e2e.Name, e2e.Whole.Count)
		}
	})
}

// Members join and leave under load. New owners resume from the commits, nothing is lost, and each rebalance is timed.
// The classic protocol runs in real time, because its client waits on a mutex during a rebalance, which stops a virtual
// clock.
func TestMembersComeAndGo(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("classic", func(t *testing.T) {
		t.Parallel()
		membersComeAndGo(t, options(loopback(t), Options{Note: t.Logf}), "classic", 12*time.Second, 500*time.Millisecond)
	})
	t.Run("consumer", func(t *testing.T) {
		virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
			membersComeAndGo(t, opts, "consumer", time.Minute, 20*time.Second)
		})
	})
}

func membersComeAndGo(t *testing.T, opts Options, protocol string, length, between time.Duration) {
	const rate = 50
	var errs []error
	sc := runWithHook(t, opts, load(withGroup(2), func(sc *plan.Scenario) {
		sc.Consume[0].Protocol = protocol
		sc.Consume[0].Commit = plan.Commit{Kind: "every", Every: 50 * time.Millisecond}
		sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: length, From: rate, To: rate}}
		sc.Verify = append(slices.Clone(sc.Verify), plan.CommittedOffsets)
		sc.Thresholds = []plan.Threshold{{Expr: "rebalance.duration.max < 1m", Metric: "rebalance.duration", Stat: "max",
			Op: "<", Value: 60e9}}
	}), func(s *scenario) {
		resize := s.Groups["billing"].Resize
		errs = append(errs, resize(0, 1), resize(2, 0))
		_ = pace.Sleep(t.Context(), between)
		errs = append(errs, resize(0, 1))
		if resize(0, 7) == nil {
			t.Error("seven members left a group of two")
		}
	})
	for _, err := range errs {
		if err != nil {
			t.Error(err)
		}
	}
	if sc.ExitCode != int(plan.ExitPass) {
		t.Fatalf("exit code %d: %v", sc.ExitCode, sc.Reasons)
	}
	over := 0
	for _, e := range sc.Events {
		if e.Kind == "rebalance" && e.Name == "group billing" && e.EndNs >= e.TNs && e.Detail != "" {
			over++
		}
	}
	if over == 0 || sc.Thresholds[0].Value <= 0 {
		t.Errorf("%d rebalances that ended, threshold %+v; events %+v", over, sc.Thresholds[0], sc.Events)
	}
	if v, want := sc.Ledger[0].Views[0], int64(rate*length.Seconds()); v.Seen != want || v.Lost != 0 {
		t.Errorf("view %+v, want all %d records", v, want)
	}
}

// Uncommitted records are redelivered after a rebalance. The report notes that, and does not count them as duplicates.
func TestDeliveredAgain(t *testing.T) {
	t.Parallel()
	res := runVirtual(t, load(withGroup(2), func(sc *plan.Scenario) {
		sc.Consume[0].Commit = plan.Commit{Kind: "none"}
		sc.Faults = []plan.Fault{{Kind: "rebalance", Group: "billing", Leave: 1, At: 700 * time.Millisecond}}
	}, newProtocol))
	expect(t, res, plan.ExitPass)
	if v := res.Scenarios[0].Ledger[0].Views[0]; v.Redelivered == 0 || !noted(res, "group billing got", "again") {
		t.Errorf("%d records were delivered again; notes %q", v.Redelivered, res.Scenarios[0].Notes)
	}
	var inRates int64
	for _, row := range res.Scenarios[0].Series {
		inRates += row.Delivered
	}
	if total := res.Scenarios[0].Totals.Delivered; inRates != total {
		t.Errorf("the rates count %d records, and the total %d", inRates, total)
	}
}

// A broker freeze that is recorded as a fault yields stalls and a recovery time, and thresholds outside faults exclude
// it.
func TestAFaultIsMeasured(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const pause = 3 * time.Second
	virtual(t, mock.Options{Bug: mock.Freeze, At: 2000, Pause: pause}, func(t *testing.T, b *mock.Broker, opts Options) {
		sc := runWithHook(t, opts, load(withGroup(1), func(sc *plan.Scenario) {
			sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: 60 * time.Second, From: 100, To: 100}}
			sc.Thresholds = []plan.Threshold{
				{Expr: "max", Metric: "produce.latency", Stat: "max", Op: "<", Value: 1e9},
				{Expr: "max outside", Metric: "produce.latency", Stat: "max", Op: "<", Value: 1e9, OutsideFaults: true},
				{Expr: "unavailable", Metric: "produce.unavailable", Op: "<", Value: 2.9e9},
				{Expr: "recovery", Metric: "recovery.time", Op: "<", Value: 10e9},
			}
		}), func(s *scenario) {
			for b.Injected() == 0 && t.Context().Err() == nil {
				_ = pace.Sleep(t.Context(), time.Millisecond)
			}
			over := s.Timeline.Start(report.Event{Kind: "fault", Name: "pause the broker", Target: "broker 0"})
			_ = pace.Sleep(t.Context(), pause)
			over("")
		})
		var pass []bool
		for _, th := range sc.Thresholds {
			pass = append(pass, th.Pass)
		}
		if !slices.Equal(pass, []bool{false, true, false, true}) {
			t.Errorf("thresholds %+v", sc.Thresholds)
		}
		if len(sc.Recoveries) != 1 {
			t.Fatalf("recoveries %+v", sc.Recoveries)
		}
		if r := sc.Recoveries[0]; r.Fault != "pause the broker" || r.EndNs-r.BeginNs < int64(pause) ||
			r.UnavailableNs < 2.9e9 || r.UnavailableNs > 4e9 || r.RecoveryNs < 0 || r.RecoveryNs > 5e9 {
			t.Errorf("recovery %+v", r)
		}
		if len(sc.Silences) != 3 {
			t.Errorf("silences %+v: want one of each partition", sc.Silences)
		}
	})
}

// A threshold with abort stops the load once it cannot pass. The records already sent are still verified.
func TestAbortStopsTheLoad(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
		res := Run(t.Context(), load(withGroup(1), func(sc *plan.Scenario) {
			sc.Stages[0].Duration = time.Hour
			sc.Thresholds = []plan.Threshold{{Expr: "consume.rate.min > 1M/s", Metric: "consume.rate", Stat: "min",
				Op: ">", Value: 1e6, Abort: true}}
		}), opts)
		expect(t, res, plan.ExitThreshold)
		sc := res.Scenarios[0]
		if sc.Totals.Acked < 500 || sc.Totals.Acked > 2500 || sc.Ledger[0].Acked != sc.Totals.Acked ||
			sc.Ledger[0].Unseen != 0 || !sc.Drain.Converged {
			t.Errorf("totals %+v, ledger %+v: want the records of the first second or two, all of them seen", sc.Totals, sc.Ledger[0])
		}
		if !slices.ContainsFunc(sc.Events,
			func(e report.Event) bool { return e.Kind == "abort" && strings.Contains(e.Name, "consume.rate.min") }) ||
			sc.Thresholds[0].Detail == "" {
			t.Errorf("events %+v, threshold %+v: the abort is not reported", sc.Events, sc.Thresholds[0])
		}
		if first, second := sc.Stages[0], sc.Stages[1]; first.EndNs > 3e9 || second.StartNs != first.EndNs ||
			second.EndNs != first.EndNs || first.AckedRate < 900 || second.AckedRate != 0 {
			t.Errorf("stages %+v: want what there was of them", sc.Stages)
		}
		for _, f := range sc.Validity.Findings {
			if !f.Pass {
				t.Errorf("%+v", f)
			}
		}
	})
}

// protocol = "consumer" fails on a cluster without KIP-848, where the client would fall back silently.
func TestProtocolThatTheClusterDoesNotKnow(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		c.ControlKey(int16(kmsg.ApiVersions), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			resp := kreq.ResponseKind().(*kmsg.ApiVersionsResponse)
			for key, most := range map[int16]int16{0: 9, 1: 11, 2: 5, 3: 9, 8: 7, 9: 7, 10: 3, 11: 6, 12: 4, 13: 4,
				14: 4, 15: 4, 16: 3, 18: 3, 19: 5, 20: 4, 22: 3, 42: 2} {
				k := kmsg.NewApiVersionsResponseApiKey()
				k.ApiKey, k.MaxVersion = key, most
				resp.ApiKeys = append(resp.ApiKeys, k)
			}
			return resp, nil, true
		})
		res := run(t, c, load(withGroup(1), func(sc *plan.Scenario) { sc.Consume[0].Protocol = "consumer" }))
		expect(t, res, plan.ExitUnreachable)
		if want := `protocol = "classic"`; !slices.ContainsFunc(res.Verdict.Reasons,
			func(r string) bool { return strings.Contains(r, want) }) {
			t.Errorf("reasons %q, want a way out: %s", res.Verdict.Reasons, want)
		}
	})
}

// Consumers that commit after each poll commit often, and never beyond the delivered offset.
func TestCommitsAfterEachPoll(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, b *mock.Broker, opts Options) {
		n := commits(b.Cluster)
		expect(t, Run(t.Context(), load(withGroup(1), func(sc *plan.Scenario) {
			sc.Consume[0].Commit = plan.Commit{Kind: "poll"}
			sc.Verify = append(slices.Clone(all), plan.CommittedOffsets)
		}), opts), plan.ExitPass)
		if got := n.Load(); got < 5 {
			t.Errorf("%d commits in 1.5 s of polls", got)
		}
	})
}
