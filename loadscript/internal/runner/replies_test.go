package runner

import (
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

const replyDelay, replyTimeout = 40 * time.Millisecond, 2 * time.Second

// respond runs an application until stop is called. It answers the nth request of the load once for each delay that
// delays returns, and each probe once. A reply has the request's key and headers, and its value inside an object.
func respond(t *testing.T, b fakeBroker, runID uint64, delays func(n int) []time.Duration) (stop func()) {
	client := b.client(t, kgo.ConsumeTopics("orders"), kgo.DefaultProduceTopic("replies"), kgo.ProducerLinger(0))
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := 0; ctx.Err() == nil; {
			client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				after := []time.Duration{replyDelay}
				if stamp, _ := stamps.Decode(r.Key, r.Value, kclient.StampHeader(r)); stamp.RunID == runID {
					after = delays(n)
					n++
				}
				for _, d := range after {
					wg.Go(func() {
						select {
						case <-time.After(d):
							client.Produce(ctx,
								&kgo.Record{Key: r.Key, Headers: r.Headers, Value: fmt.Appendf(nil, `{"request":%s}`, r.Value)}, nil)
						case <-ctx.Done():
						}
					})
				}
			})
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// runReplies sends 300 requests, 200 of them in the first stage, to an application that behaves as delays says.
func runReplies(t *testing.T, delays func(n int) []time.Duration, change func(*plan.Scenario)) (res *report.Results) {
	bubble(t, func(t *testing.T) {
		const runID = 77
		b := fake(t, kfake.SeedTopics(3, "orders", "replies"))
		defer respond(t, b, runID, delays)()
		res = Run(t.Context(), load(func(sc *plan.Scenario) {
			for i := range sc.Stages {
				sc.Stages[i].From, sc.Stages[i].To = 200, 200
			}
			p, key := &sc.Produce[0], plan.Locator{Kind: "key"}
			p.Linger, p.Key, p.Headers = 0, plan.Key{Kind: "sequential"}, []plan.Header{{Key: "id", Value: plan.Value{Kind: "uuid"}}}
			p.Value = plan.Value{Kind: "json", Fields: []plan.Field{{Name: "id", Value: plan.Value{Kind: "uuid"}}}}
			sc.Replies = &plan.Replies{Topic: "replies", To: "orders", Request: key, Reply: key, Timeout: replyTimeout,
				Isolation: "read_committed"}
			change(sc)
		}), options(b, Options{RunID: runID}))
	})
	return res
}

func prompt(int) []time.Duration { return []time.Duration{replyDelay} }

// faulty drops 6 of 300 replies, repeats 12, sends 3 after the timeout and delays 15 by half a second.
func faulty(n int) []time.Duration {
	switch {
	case n%50 == 1:
		return nil
	case n%25 == 24: // includes the last request
		return []time.Duration{replyDelay, replyTimeout / 2}
	case n%100 == 3:
		return []time.Duration{replyTimeout + replyDelay}
	case n%20 == 5:
		return []time.Duration{500 * time.Millisecond}
	}
	return prompt(n)
}

func TestRepliesAreCounted(t *testing.T) {
	t.Parallel()
	for _, by := range [][2]string{{"key", "key"}, {"header.id", "header.id"}, {"value.id", "value.request.id"}} {
		res := runReplies(t, faulty, func(sc *plan.Scenario) {
			sc.Replies.Request, _ = plan.ParseLocator(by[0])
			sc.Replies.Reply, _ = plan.ParseLocator(by[1])
		})
		expect(t, res, plan.ExitThreshold)
		s := &res.Scenarios[0]
		if want := (report.Replies{Answered: 291, Missing: 9, Repeated: 12, Unmatched: 3, Received: 306,
			Topics: []report.ReplyTopic{{Topic: "replies", Replies: 306}}}); !reflect.DeepEqual(*s.Replies, want) {
			t.Errorf("%s: %+v, want %+v", by, *s.Replies, want)
		}
		if reasons := strings.Join(s.Reasons, "\n"); !strings.Contains(reasons, "reply.missing <= 0: 9") ||
			!strings.Contains(reasons, "reply.repeated <= 0: 12") {
			t.Errorf("%s: reasons: %s", by, reasons)
		}
		var rows report.ReplySecond
		for _, row := range s.Series {
			rows = rows.Plus(row.Replies)
		}
		if want := (report.ReplySecond{Answered: 291, Missing: 9, Repeated: 12}); rows != want {
			t.Errorf("%s: the rows sum to %+v", by, rows)
		}
		m := s.Metrics[0] // in virtual time, only the application's delay and the pacer's tick take time
		if l := m.Whole; m.Name != "reply.latency" || l.Count != 291 || time.Duration(l.P90Ns).Round(10*time.Millisecond) != replyDelay ||
			time.Duration(l.P99Ns).Round(10*time.Millisecond) != 500*time.Millisecond {
			t.Errorf("%s: %s is %+v", by, m.Name, l)
		}
	}
}

func TestReplyThresholds(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	limits := []plan.Threshold{
		{Metric: "reply.missing", Value: 9}, {Metric: "reply.missing", During: "down", Value: 3},
		{Metric: "reply.missing_rate", Value: 0.03},
		{Metric: "reply.repeated", Value: 12}, {Metric: "reply.latency", Stat: "p50", Value: float64(replyDelay + 5*time.Millisecond)},
	}
	for i := range limits {
		limits[i].Op = "<="
	}
	res := runReplies(t, faulty, func(sc *plan.Scenario) { sc.Thresholds = limits })
	expect(t, res, plan.ExitPass)
	for i, got := range res.Scenarios[0].Thresholds[:4] {
		if got.Value != limits[i].Value {
			t.Errorf("%s during %q is %v, want %v", limits[i].Metric, limits[i].During, got.Value, limits[i].Value)
		}
	}
	res = runReplies(t, faulty, func(sc *plan.Scenario) { sc.Thresholds = limits[1:] })
	expect(t, res, plan.ExitPass)
	// A limit for one stage does not allow missing replies in the others.
	res = runReplies(t, faulty, func(sc *plan.Scenario) { sc.Thresholds = []plan.Threshold{limits[1], limits[3]} })
	expect(t, res, plan.ExitThreshold)
}

func TestRepliesThatCannotBeMatched(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for want, c := range map[string]struct {
		code   plan.ExitCode
		change func(*plan.Scenario)
	}{
		"":                            {plan.ExitPass, func(*plan.Scenario) {}},
		"290 requests reused the key": {plan.ExitInvalid, func(sc *plan.Scenario) { sc.Produce[0].Key.N = 10 }},
		"300 requests had no field nowhere": {plan.ExitInvalid,
			func(sc *plan.Scenario) { sc.Replies.Request = plan.Locator{Kind: "field", Name: "nowhere"} }},
		"reply.missing <= 0: 300": {plan.ExitThreshold,
			func(sc *plan.Scenario) { sc.Replies.Reply = plan.Locator{Kind: "header", Name: "other"} }},
		"reply topic typo does not exist": {plan.ExitConfig, func(sc *plan.Scenario) { sc.Replies.Topic = "typo" }},
	} {
		res := runReplies(t, prompt, c.change)
		if reasons := strings.Join(res.Verdict.Reasons, "\n"); res.Verdict.ExitCode != int(c.code) || !strings.Contains(reasons, want) {
			t.Errorf("exit code %d, want %d and %q in: %s", res.Verdict.ExitCode, c.code, want, reasons)
		}
	}
}
