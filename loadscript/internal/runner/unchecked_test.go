package runner

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// shipping returns a lifecycle of 40 orders in 2 s, whose payment has the given successors.
func shipping(t *testing.T, next, delay, more string) *plan.Plan {
	t.Helper()
	return scripted(t, fmt.Sprintf(`lifecycle(step("paid", "t", value = "p", next = %s), step("shipped", "t", value = "s", after = %q), `+
		`key = gen.entity(gen.uuid())), %s rate = "20/s", duration = "2s"`, next, delay, more), plan.Defaults{})
}

func TestAnUnsentStepDoesNotPass(t *testing.T) {
	t.Parallel()
	const (
		always, often, rarely = `"shipped"`, `{"shipped": 1, None: 1}`, `{"shipped": 1, None: 999999}`
		replies               = `replies("out", count = 0, timeout = "1s"),`
		late                  = "because it is due 1m or more after its entity begins, and the load lasts 2s"
	)
	for name, c := range map[string]struct {
		next, delay, more     string
		hook, swept, inspects bool
		code                  plan.ExitCode
		says                  string
	}{
		"replies":           {next: always, delay: "1m", more: replies, code: plan.ExitInvalid, says: late},
		"an output":         {next: always, delay: "1m", inspects: true, code: plan.ExitInvalid, says: late},
		"a verify hook":     {next: always, delay: "1m", hook: true, code: plan.ExitInvalid, says: late},
		"a sweep":           {next: always, delay: "1m", swept: true, code: plan.ExitInvalid, says: late},
		"a frequent branch": {next: often, delay: "1m", hook: true, code: plan.ExitInvalid, says: late},
		"a rare branch":     {next: rarely, delay: "1ms", hook: true, says: "of the 40 entities take it"},
		"only load":         {next: always, delay: "1m", says: "sent no record, " + late},
		"all steps":         {next: often, delay: "1s", hook: true, swept: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := shipping(t, c.next, c.delay, c.more)
			p.Scenarios[0].RequiresSteps = c.swept
			if c.inspects {
				reader := scripted(t, `consume("out", expect = "key missing"), duration = "1s", thresholds = ["consume.records <= 0"]`, plan.Defaults{})
				reader.Scenarios[0].Name = "output"
				p.Scenarios = append(p.Scenarios, reader.Scenarios...)
			}
			if notes := p.Notes(); (len(notes) == 1) != (c.says != "") || (c.says != "" && !strings.Contains(notes[0].Message, `"shipped"`)) {
				t.Errorf("the plan has the notes %v", notes)
			}
			bubble(t, func(t *testing.T) {
				var opts Options
				if c.hook {
					opts.Verify = func(context.Context, string, flow.InputFiles) error { return nil }
				}
				b := fake(t, kfake.SeedTopics(1, "out"))
				expectVerdict(t, Run(t.Context(), p, options(b, opts)), c.code, c.says)
			})
		})
	}
}

func TestAMergeFindsAnUnsentStep(t *testing.T) {
	t.Parallel()
	for delay, warnings := range map[string]int{"1m": 1, "1s": 0} {
		p := shipping(t, `"shipped"`, delay, "")
		bubble(t, func(t *testing.T) {
			var partial bytes.Buffer
			Run(t.Context(), p, options(fake(t), Options{RunID: 4713, Segment: workload.Segment{Index: 1, Of: 1, Partial: &partial}}))
			if sc := mergeOne(t, partial.Bytes()); len(sc.Warnings) != warnings {
				t.Errorf("after %s: warnings %v", delay, sc.Warnings)
			}
		})
	}
}

func TestACheckThatSawNothingDoesNotPass(t *testing.T) {
	t.Parallel()
	during := func(checks, threshold, stage string) outputTest {
		return outputTest{handle: purchase.bill, checks: checks, load: fmt.Sprintf(`stages = [hold("1s", 20, name = "busy"), `+
			`hold("1s", 0, name = "idle")], thresholds = [threshold(%q, during = %q)]`, threshold, stage)}
	}
	for name, c := range map[string]struct {
		outputTest
		says string
	}{
		"a stopped application": {outputTest{handle: purchase.ignore, checks: `out("dead", count = 0)`}, "output was not checked, because count = 0"},
		"no errors":             {during("bills()", "errors.rate < 1%", "idle"), "was not checked: no record was due"},
		"no outage":             {during("bills()", "produce.unavailable < 1s", "idle"), "was not checked: no record was due"},
		"none missing":          {during("bills()", "reply.missing_rate < 1%", "idle"), "was not checked: no request expected a reply"},
		"none wrong":            {during("bills()", "reply.wrong <= 0", "idle"), "was not checked: no reply came"},
		"no rebalance":          {during(`bills(), consume("orders", group = "g")`, "rebalance.duration < 1s", "busy"), "there was no rebalance"},
		"errors under load":     {during("bills()", "errors.rate < 1%", "busy"), ""},
		"wrong under load":      {during("bills()", "reply.wrong <= 0", "busy"), ""},
	} {
		t.Run(name, func(t *testing.T) { expectVerdict(t, c.test(t, 1), plan.ExitPass, c.says) })
	}
}

func TestCatchingUpNeedsABacklog(t *testing.T) {
	t.Parallel()
	for start, says := range map[string]string{"1s": "was not checked: there was no backlog", "3s": ""} {
		// A lifecycle sends no probes, which would be a backlog.
		p := scripted(t, fmt.Sprintf(`lifecycle(step("a", "t", value = "a"), key = gen.entity(gen.uuid())), consume("t", start_after = %q), `+
			`stages = [hold("2s", 0), hold("2s", 20)], thresholds = ["consume.catch_up < 1m"]`, start), plan.Defaults{})
		expectVerdict(t, runVirtual(t, p), plan.ExitPass, says)
	}
}

func TestOnlyASmallExplicitFlowMayBeMalformed(t *testing.T) {
	t.Parallel()
	const good, bad = `value = {"id": 2}`, `value = "text"`
	weights := func(valid, malformed int) string {
		return fmt.Sprintf(`produce("t", %s, weight = %d), produce("t", %s, weight = %d)`, good, valid, bad, malformed)
	}
	for name, c := range map[string]struct {
		flows         string
		skip, refused bool
	}{
		"5 percent":   {flows: weights(95, 5)},
		"6 percent":   {flows: weights(94, 6), refused: true},
		"overridden":  {flows: weights(60, 40), skip: true},
		"a low rate":  {flows: `produce("t", ` + good + `), produce("t", ` + bad + `, rate = "2/s")`},
		"a high rate": {flows: `produce("t", ` + good + `), produce("t", ` + bad + `, rate = "20/s")`, refused: true},
		"no weight":   {flows: strings.Repeat(`produce("t", `+good+`), `, 24) + `produce("t", ` + bad + `)`, refused: true},
		"a rare step": {flows: `lifecycle(step("a", "t", ` + good + `, next = {"b": 1, None: 99}), step("b", "t", ` + bad + `), ` +
			`key = gen.entity(gen.uuid()))`, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			p := scripted(t, c.flows+`, rate = "100/s", duration = "1s"`, plan.Defaults{})
			bubble(t, func(t *testing.T) {
				b := fake(t, kfake.SeedTopics(1, "t"))
				client := b.client(t, kgo.ConsumeTopics("t"))
				if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("{}")}).FirstErr(); err != nil {
					t.Fatal(err)
				}
				res := Run(t.Context(), p, options(b, Options{SkipTopicCheck: c.skip}))
				stored := b.PartitionInfo("t", 0).HighWatermark
				if c.refused {
					expect(t, res, plan.ExitConfig)
					if stored != 1 {
						t.Errorf("the topic has %d records", stored)
					}
					return
				}
				malformed := 0
				for stored > 0 {
					for _, r := range client.PollFetches(t.Context()).Records() {
						stored--
						if r.Value[0] != '{' {
							malformed++
						}
					}
				}
				expectVerdict(t, res, plan.ExitPass, fmt.Sprintf("%d malformed records", malformed))
			})
		})
	}
}
