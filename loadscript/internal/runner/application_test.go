package runner

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/script"
	"github.com/streambus/streambus/tools/testenv"
)

// service simulates an application that copies orders to invoices, and commits as group billing. Like librdkafka, it
// commits the offset after its last record, and not after the transaction marker that follows.
type service struct {
	capacity                  int
	commitEvery, stopsCommits time.Duration
	// answer returns the outputs for the nth record. If it is nil, the output is the record's value.
	answer  func(n int, value string) []string
	hookErr error
}

const serviceDowntime = 4 * time.Second

// run tests the service with a scenario. produce and rest are arguments of produce(…) and scenario(…).
func (s service) run(t *testing.T, produce, rest string) (res *report.Results) {
	t.Helper()
	source := fmt.Sprintf(`scenario("app", produce("orders", key = gen.uuid(), value = {"amount": gen.int(1, 9)}, %s), %s)`, produce, rest)
	loaded, err := script.Load(t.Context(), script.Options{Path: "app.star", Source: []byte(source)})
	if err != nil {
		t.Fatal(err)
	}
	bubble(t, func(t *testing.T) {
		b := fake(t, kfake.SeedTopics(2, "orders", "invoices"))
		client := b.client(t, kgo.ConsumeTopics("orders"), kgo.DefaultProduceTopic("invoices"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		var positions [2]atomic.Int64
		var downtime atomic.Int64
		wg.Go(func() { s.commit(ctx, kadm.NewClient(client), positions[:]) })
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; {
				client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
					_ = pace.Sleep(ctx, time.Second/time.Duration(cmp.Or(s.capacity, 1000))+time.Duration(downtime.Swap(0)))
					n++
					outputs := []string{string(r.Value)}
					if s.answer != nil {
						outputs = s.answer(n, outputs[0])
					}
					for _, value := range outputs {
						client.Produce(ctx, &kgo.Record{Key: r.Key, Value: []byte(value)}, nil)
					}
					positions[r.Partition].Store(r.Offset + 1)
				})
			}
		})
		res = Run(t.Context(), loaded.Plan, options(b, Options{RestartApplication: func(string) error {
			downtime.Store(int64(serviceDowntime))
			return s.hookErr
		}}))
	})
	return res
}

func (s service) commit(ctx context.Context, admin *kadm.Client, positions []atomic.Int64) {
	for began := time.Now(); ctx.Err() == nil && time.Since(began) < cmp.Or(s.stopsCommits, time.Hour); {
		offsets := kadm.Offsets{}
		for p := range positions {
			offsets.AddOffset("orders", int32(p), positions[p].Load(), -1)
		}
		_, _ = admin.CommitOffsets(ctx, "billing", offsets)
		_ = pace.Sleep(ctx, cmp.Or(s.commitEvery, 500*time.Millisecond))
	}
}

func TestApplicationVerdicts(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const (
		brief   = `rate = "20/s", duration = "5s", `
		restart = `rate = "20/s", duration = "25s", faults = [fault.restart_application(at = "12s")], `
		checked = `replies("invoices", expect = "value.amount == request.value.amount"), `
		large   = `replies("invoices", when = "value.amount >= 5"), `
	)
	at50 := func(outputs func(value string) []string) service {
		return service{answer: func(n int, value string) []string {
			if n == 50 {
				return outputs(value)
			}
			return []string{value}
		}}
	}
	wrong := at50(func(string) []string { return []string{`{"amount":"<b>"}`} })
	drops := at50(func(string) []string { return nil })
	filters := service{answer: func(_ int, value string) []string {
		if strings.ContainsAny(value, "56789") {
			return []string{value}
		}
		return nil
	}}
	for name, c := range map[string]struct {
		service
		produce, scenario string
		code              plan.ExitCode
		says              string
	}{
		"rare commits": {service{commitEvery: 5 * time.Second}, "", `watch("billing"), rate = "20/s", duration = "17s", thresholds = [
			"consume.rate > 19/s", "consume.rate < 21/s", "consume.rate.min >= 18/s", "consume.lag_time.max > 4.8s",
			"consume.lag_time.max < 5.2s", "consume.drain_time < 3.3s", "consume.catch_up <= 0s"]`, plan.ExitPass, "output was not checked"},
		"too slow": {service{capacity: 10}, "", `watch("billing"), ` + brief + `thresholds = ["consume.rate > 9/s", "consume.rate < 11/s",
			"consume.drain_time > 5s", "consume.drain_time < 6s", "consume.lag_time.max > 4.9s"]`, plan.ExitPass, "a slow application: group billing"},
		"a spike": {service{capacity: 40}, "", `watch("billing"), stages = [hold("3s", "20/s"), hold("2s", "80/s"), hold("9s", "20/s")],
			thresholds = ["consume.catch_up > 5s", "consume.catch_up < 7s"]`, plan.ExitPass, "output was not checked"},
		"a burst": {service{stopsCommits: 1}, "", `watch("billing", drain = False), executor = records(300), rate = "6k/s",
			thresholds = ["consume.lag.max < 300"]`, plan.ExitThreshold, "consume.lag.max < 300"},
		"transactions": {service{}, `transaction = txn(records = 2, abort = "30%")`, `watch("billing"), ` + checked + brief +
			`thresholds = ["consume.rate < 17/s"]`, plan.ExitPass, "and 0 at the end"},
		"stops committing": {service{stopsCommits: 2 * time.Second}, "", `watch("billing"), drain = "8s", ` + brief,
			plan.ExitThreshold, "group billing stopped committing"},

		"wrong":     {wrong, "", checked + brief, plan.ExitThreshold, `got "<b>", and the request has "`},
		"tolerated": {wrong, "", checked + brief + `thresholds = ["reply.wrong_rate <= 1%"]`, plan.ExitPass, "every threshold"},
		"drops":     {drops, "", checked + brief, plan.ExitThreshold, "got no reply within 10s"},
		"duplicates": {at50(func(v string) []string { return []string{v, v} }), "", checked + brief,
			plan.ExitThreshold, "is a duplicate"},
		"other events": {at50(func(v string) []string { return []string{"{}", v} }), "",
			`replies("invoices", reply_when = "value.amount exists"), ` + brief, plan.ExitPass, "every threshold"},
		"filters":         {filters, "", large + brief, plan.ExitPass, "every threshold"},
		"does not filter": {service{}, "", large + brief, plan.ExitThreshold, "expected no reply"},
		"nothing to check": {service{answer: func(int, string) []string { return nil }}, "",
			`replies("invoices", when = "value.amount < -1"), ` + brief, plan.ExitInvalid, "requests that meet when"},
		"no registry": {service{answer: func(int, string) []string { return []string{"\x00\x00\x00\x00\x01a"} }}, "",
			checked + brief, plan.ExitInvalid, "pass --schema-registry"},

		"recovery of the lag": {service{commitEvery: 5 * time.Second}, "", `watch("billing"), ` + restart +
			`thresholds = ["recovery.time >= 4s", "recovery.time < 10s"]`, plan.ExitPass, "restart_application"},
		"recovery of replies": {service{}, "", checked + restart + `thresholds = ["recovery.time >= 4s", "recovery.time < 6s"]`,
			plan.ExitPass, "restart_application"},
		"the hook fails": {service{hookErr: errors.New("exit status 3")}, "", restart, plan.ExitInvalid, "exit status 3"},
		"the hook does nothing": {service{}, "", brief + `faults = [fault.restart_application("billing", at = "1s")]`,
			plan.ExitInvalid, "no new member joined"},

		"a search finds a loss": {drops, "", checked + `executor = find_max_rate("reply.latency.p50 < 1s", start = "10/s", hold = "3s")`,
			plan.ExitThreshold, "ended at 20/s without a result"},
		"a search is too brief": {service{capacity: 10, commitEvery: 3 * time.Second}, "",
			`watch("billing"), executor = find_max_rate("consume.lag.max < 50", start = "10/s", hold = "4s", tolerance = "50%")`,
			plan.ExitInvalid, "3 commits of group billing"},
	} {
		t.Run(name, func(t *testing.T) {
			res := c.run(t, c.produce, c.scenario)
			var summary, page strings.Builder
			if err := errors.Join(output.WriteVerdict(&summary, res, nil, false), output.WritePage(&page, res)); err != nil {
				t.Fatal(err)
			}
			if res.Verdict.ExitCode != int(c.code) || !strings.Contains(summary.String(), c.says) {
				t.Errorf("want exit code %d and %q:\n%s", c.code, c.says, &summary)
			} else if !strings.Contains(html.UnescapeString(page.String()), c.says) {
				t.Errorf("the page lacks %q", c.says)
			}
		})
	}
}

func TestReusedIDsDoNotBlameTheApplication(t *testing.T) {
	t.Parallel()
	res := service{}.run(t, "", `replies("invoices", match = "value.amount"), rate = "20/s", duration = "2s"`)
	expect(t, res, plan.ExitInvalid)
	if s := &res.Scenarios[0]; s.Fails("reply.repeated") || s.Bottleneck != nil {
		t.Errorf("thresholds %+v, bottleneck %+v", s.Thresholds, s.Bottleneck)
	}
}

func TestApplicationCapacity(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const capacity = 30
	for flow, slo := range map[string]string{`watch("billing")`: "consume.lag.max < 1M", `replies("invoices", timeout = "4s")`: "reply.latency.p50 < 1m"} {
		res := service{capacity: capacity, commitEvery: 3 * time.Second}.run(t, `linger = "50ms"`,
			fmt.Sprintf(`%s, drain = "5s", executor = find_max_rate(%q, start = "47/s", hold = "12s")`, flow, slo))
		expect(t, res, plan.ExitPass)
		if s := &res.Scenarios[0]; math.Abs(s.MaxRate/capacity-1) > 0.1 {
			t.Errorf("%s: %.1f/s, want %d/s: %+v", flow, s.MaxRate, capacity, s.Probes)
		}
	}
}
