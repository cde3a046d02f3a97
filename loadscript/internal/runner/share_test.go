package runner

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// queue is a scenario of 300 records for a share group of two.
func queue(share plan.Share, change ...func(*plan.Scenario)) *plan.Plan {
	return load(append([]func(*plan.Scenario){withGroup(2), func(sc *plan.Scenario) {
		for i := range sc.Stages {
			sc.Stages[i].From, sc.Stages[i].To = 200, 200
		}
		share.MaxRecords, share.DeliveryLimit = 10, 5 // kfake ignores the group's limit
		sc.Drain = time.Minute
		f := &sc.Consume[0]
		f.Share, f.Commit, f.Fetch.MaxWait = &share, plan.Commit{Kind: "none"}, 100*time.Millisecond
		sc.Verify = slices.Concat(all, []plan.Invariant{plan.AllFinished, plan.NoRedeliveryAfterAck})
	}}, change...)...)
}

// runQueue runs a plan in a bubble. If bug is not nil, it is applied to the broker half a second into the load.
func runQueue(t *testing.T, p *plan.Plan, bug func(fakeBroker)) (res *report.Results) {
	bubble(t, func(t *testing.T) {
		b := fake(t)
		res = runDuring(t, options(b, Options{Note: t.Errorf}), p, 500*time.Millisecond, func() {
			if bug != nil {
				bug(b)
			}
		})
	})
	return res
}

// misread makes the broker take one acknowledgement of a single record for another type.
func misread(sent, taken kgo.AckStatus) func(fakeBroker) {
	done := false
	change := func(first, last int64, types []int8) {
		if !done && first == last && types[0] == int8(sent) {
			types[0], done = int8(taken), true
		}
	}
	return func(b fakeBroker) {
		b.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
			switch req := req.(type) {
			case *kmsg.ShareAcknowledgeRequest:
				for _, topic := range req.Topics {
					for _, p := range topic.Partitions {
						for _, a := range p.AcknowledgementBatches {
							change(a.FirstOffset, a.LastOffset, a.AcknowledgeTypes)
						}
					}
				}
			case *kmsg.ShareFetchRequest:
				for _, topic := range req.Topics {
					for _, p := range topic.Partitions {
						for _, a := range p.AcknowledgementBatches {
							change(a.FirstOffset, a.LastOffset, a.AcknowledgeTypes)
						}
					}
				}
			}
			return nil, nil, false
		})
	}
}

func TestShareGroupFinishesEveryRecord(t *testing.T) {
	t.Parallel()
	for _, acquire := range plan.AcquireChoices {
		res := runQueue(t, queue(plan.Share{Acquire: acquire, Release: .2, Reject: .05, Poison: .05, Crash: .01}, func(sc *plan.Scenario) {
			sc.Thresholds = []plan.Threshold{{Expr: "share.redeliveries < 1", Metric: "share.redeliveries", Op: "<", Value: 1}}
		}), nil)
		expect(t, res, plan.ExitThreshold)
		s := &res.Scenarios[0]
		v := s.ShareGroups[0]
		if v.Finished() != 300 || min(v.Accepted, v.Rejected, v.Exhausted, v.Crashes) == 0 || len(s.Reasons) != 1 ||
			s.Thresholds[0].Value != float64(v.Redeliveries) {
			t.Errorf("%s: %+v, %+v, %q", acquire, v, s.Thresholds, s.Reasons)
		}
		if !slices.ContainsFunc(s.Metrics, func(m report.Metric) bool { return m.Name == "e2e.latency" && m.Whole.Count == s.Totals.Delivered }) {
			t.Errorf("%s: no latency for each of %d records: %+v", acquire, s.Totals.Delivered, s.Metrics)
		}
	}
}

// The members' first fetch comes after the load, and the group still receives all of it, and no older record.
func TestRowsThatAreSentOnceReachAShareGroupOnce(t *testing.T) {
	t.Parallel()
	for _, older := range []int64{0, 3} {
		bubble(t, func(t *testing.T) {
			b := fake(t, kfake.SeedTopics(1, "orders"))
			for client := b.client(t); b.PartitionInfo("orders", 0).HighWatermark < older; {
				if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("old")}).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
			b.ControlKey(kmsg.ShareFetch.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
				b.DropControl()
				b.SleepControl(func() { time.Sleep(3 * time.Second) })
				return nil, nil, false
			})
			res := run(t, b, queue(plan.Share{}, func(sc *plan.Scenario) {
				f := &sc.Produce[0]
				f.Topic.Partitions, f.Value = 1, plan.Value{Kind: "pool", Size: 1, Pool: bytes.Split([]byte("a b c d e"), []byte(" "))}
				sc.Consume[0].Topic, sc.Consume[0].Members = f.Topic, 1
				sc.Stages, sc.Executor = nil, &plan.Executor{Kind: plan.ExecutorRecords, Records: 5}
			}))
			expect(t, res, plan.ExitPass)
			s := &res.Scenarios[0]
			if end := b.PartitionInfo("orders", 0).HighWatermark; end != older+5 || s.ShareGroups[0].Finished() != 5 {
				t.Errorf("after %d older records, the log ends at %d; %+v", older, end, s.ShareGroups)
			}
		})
	}
}

func TestShareGroupViolations(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for want, types := range map[string][2]kgo.AckStatus{
		"all_finished: 299 finished, 1 skipped":      {kgo.AckRelease, kgo.AckAccept},
		"no_redelivery_after_ack: 1 delivered again": {kgo.AckAccept, kgo.AckRelease},
	} {
		res := runQueue(t, queue(plan.Share{Acquire: "record_limit", Release: .1}, func(sc *plan.Scenario) {
			sc.Consume[0].Members, sc.Consume[0].Share.MaxRecords = 1, 1 // each record has its own acknowledgement
		}), misread(types[0], types[1]))
		if s := &res.Scenarios[0]; s.ExitCode != int(plan.ExitInvariant) || len(s.Reasons) != 1 || !strings.Contains(s.Reasons[0], want) {
			t.Errorf("exit code %d, %q, want %q; %+v", s.ExitCode, s.Reasons, want, s.ShareGroups)
		}
	}
}

// kfake does not order by key, which the run must find.
func TestShareGroupOutOfKeyOrder(t *testing.T) {
	t.Parallel()
	res := runQueue(t, queue(plan.Share{Acquire: "record_limit", Release: .1}, func(sc *plan.Scenario) {
		sc.Produce[0].Key, sc.Verify = plan.Key{Kind: "round_robin", N: 2}, append(sc.Verify, plan.InKeyOrder)
	}), nil)
	if s := &res.Scenarios[0]; s.ExitCode != int(plan.ExitInvariant) || len(s.Reasons) != 1 || !strings.Contains(s.Reasons[0], "in_key_order") {
		t.Errorf("exit code %d, %q; %+v", s.ExitCode, s.Reasons, s.ShareGroups)
	}
}

func TestShareGroupThatReceivesNothing(t *testing.T) {
	t.Parallel()
	var res *report.Results
	bubble(t, func(t *testing.T) {
		b := fake(t)
		p := queue(plan.Share{}, func(sc *plan.Scenario) { sc.Drain, sc.Verify = time.Second, nil })
		p.Scenarios[0].Stages = slices.Insert(p.Scenarios[0].Stages, 0, plan.Stage{Kind: "hold", Name: "idle", Duration: 2 * time.Second})
		res = runDuring(t, options(b, Options{}), p, 500*time.Millisecond, func() {
			b.ControlKey(kmsg.ShareFetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
				b.KeepControl()
				b.SleepControl(func() { time.Sleep(100 * time.Millisecond) })
				return req.ResponseKind(), nil, true
			})
		})
	})
	expect(t, res, plan.ExitThreshold)
	if s := &res.Scenarios[0]; !strings.Contains(strings.Join(s.Reasons, "\n"), "share group billing receives records") || s.ShareGroups[0].Pending != 300 {
		t.Errorf("%q, %+v", s.Reasons, s.ShareGroups)
	}
}

func TestClusterWithoutShareGroups(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		res := run(t, fake(t, kfake.MaxVersions(kversion.V3_9_0())), queue(plan.Share{DeadLetter: &plan.Topic{Name: "dlq.orders"}}))
		expect(t, res, plan.ExitConfig)
		if got := res.Scenarios[0].Error; !strings.Contains(got, "does not support share groups") {
			t.Error(got)
		}
	})
}
