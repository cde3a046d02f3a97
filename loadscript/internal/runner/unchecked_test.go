package runner

import (
	"bytes"
	"context"
	"fmt"
	"slices"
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

func lacksEvidence(p plan.Problem) bool { return strings.HasPrefix(p.Message, plan.AddEvidence) }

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
			if notes := slices.DeleteFunc(p.Notes(), lacksEvidence); (len(notes) == 1) != (c.says != "") || (c.says != "" && !strings.Contains(notes[0].Message, `"shipped"`)) {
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
		"no errors":         {during("bills()", "errors.rate < 1%", "idle"), "no record was due; change the load"},
		"no outage":         {during("bills()", "produce.unavailable < 1s", "idle"), "no record was due; change the load"},
		"none missing":      {during("bills()", "reply.missing_rate < 1%", "idle"), "no request expected a reply; change the load"},
		"none wrong":        {during("bills()", "reply.wrong <= 0", "idle"), "no reply came; change the load"},
		"no rebalance":      {during(`bills(), consume("orders", group = "g")`, "rebalance.duration < 1s", "busy"), "there was no rebalance"},
		"errors under load": {during("bills()", "errors.rate < 1%", "busy"), ""},
		"wrong under load":  {during("bills()", "reply.wrong <= 0", "busy"), ""},
	} {
		t.Run(name, func(t *testing.T) { expectVerdict(t, c.test(t, 1), invalidIf(c.says), c.says) })
	}
}

// The plan warns of exactly the runs that are too short for their trends.
func TestATrendThatWasNotJudgedDoesNotPass(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		trend, duration string
		correctnessOnly bool
		code            plan.ExitCode
		says            string
	}{
		"one value":            {trend: `slope = "< 1%/h"`, duration: "1s", code: plan.ExitInvalid, says: "1h of load, 15m between restarts"},
		"too few values":       {trend: `slope = "< 1%/s"`, duration: "20s", code: plan.ExitInvalid, says: "20 values in the second half"},
		"too short":            {trend: `slope = "< 1%/h"`, duration: "1m", code: plan.ExitInvalid, says: plan.TrendAdvice},
		"optional":             {trend: `slope = "< 1%/h", optional = True`, duration: "1m", says: "was not checked"},
		"speed does not count": {trend: `slope = "< 1%/h"`, duration: "1m", correctnessOnly: true, says: "was not checked"},
		"long enough":          {trend: `slope = "< 50%/min"`, duration: "1m"},
	} {
		t.Run(name, func(t *testing.T) {
			p := scripted(t, fmt.Sprintf(`produce("t", value = "v"), rate = "5/s", duration = %q, thresholds = [trend("produce.rate", %s)]`,
				c.duration, c.trend), plan.Defaults{})
			p.Scenarios[0].CorrectnessOnly = c.correctnessOnly
			if notes := p.Notes(); (len(notes) == 1) != (c.code == plan.ExitInvalid) {
				t.Errorf("the plan has the notes %v", notes)
			}
			bubble(t, func(t *testing.T) {
				res := Run(t.Context(), p, options(fake(t), Options{}))
				expectVerdict(t, res, c.code, c.says)
				if v := res.Verdict; len(v.Reasons)+len(v.Warnings) > 1 {
					t.Errorf("the verdict names the trend twice: %q, %q", v.Reasons, v.Warnings)
				}
				if v := res.Scenarios[0].Validity; !v.Valid && !strings.Contains(v.Consequence(), "incomplete") {
					t.Errorf("the load was as planned, but the verdict says that %s", v.Consequence())
				}
			})
		})
	}
}

// invalidIf returns the exit code of a run that is invalid for the given reason, or that passes without one.
func invalidIf(reason string) plan.ExitCode {
	if reason == "" {
		return plan.ExitPass
	}
	return plan.ExitInvalid
}

// then ends the scenario of an outputTest, and begins another.
const then = `rate = "20/s", duration = "2s")
scenario("later", `

// reader returns the arguments of a scenario that checks the application's output.
func reader(condition string) string {
	return fmt.Sprintf(`consume("out", start = "earliest", start_after = "0s", expect = %q), duration = "1s"`, condition)
}

func TestNoRepliesNeedAWorkingApplication(t *testing.T) {
	t.Parallel()
	const none = `out("dead", count = 0)`
	hook := func(context.Context, string, flow.InputFiles) error { return nil }
	const later = then + `produce("orders", value = order), bills(), rate = "20/s", duration = "1s"`
	for name, c := range map[string]struct {
		outputTest
		code plan.ExitCode
		says string
	}{
		"nothing else":     {outputTest{handle: purchase.ignore, checks: none}, plan.ExitInvalid, plan.AddEvidence},
		"a watched group":  {outputTest{handle: purchase.ignore, checks: none + `, watch("shop")`}, plan.ExitPass, "output was not checked"},
		"a verify hook":    {outputTest{handle: purchase.ignore, checks: none, verify: hook}, plan.ExitPass, ""},
		"an output":        {outputTest{handle: purchase.bill, checks: none, load: then + reader("value.total > 0")}, plan.ExitPass, "output was not checked"},
		"a later scenario": {outputTest{handle: purchase.bill, checks: none, load: later}, plan.ExitPass, "output was not checked"},
		"missing replies": {outputTest{handle: purchase.ignore, checks: none + `, bills(), thresholds = ["reply.repeated <= 0"]`},
			plan.ExitThreshold, "reply.missing"},
	} {
		t.Run(name, func(t *testing.T) {
			res := c.test(t, 1)
			expectVerdict(t, res, c.code, c.says)
			if s := res.Scenarios[0]; s.Config.ForbidsAllReplies() && !s.ChecksReplies() {
				t.Error("every reply would be wrong, but the results say that wrong replies were not checked")
			}
		})
	}
	for more, warns := range map[string]bool{"": true, `watch("shop"),`: false, `replies("out"),`: false} {
		p := scripted(t, `produce("t", key = gen.uuid()), replies("dead", count = 0), `+more+` rate = 1, duration = "5s"`, plan.Defaults{})
		if slices.ContainsFunc(p.Notes(), lacksEvidence) != warns {
			t.Errorf("with %q, the plan has the notes %v", more, p.Notes())
		}
	}
}

func TestAPathThatNoRecordHasDoesNotPass(t *testing.T) {
	t.Parallel()
	fails := func(o purchase) {
		o.send("out", `{"id": %q, "error_code": 7, "note": null, "lines": [{"a": 1}, {"item_sku": 2}]}`, o.ID)
	}
	for checks, says := range map[string]string{
		`out(expect = "value.errorCode missing")`:                                                "did you mean value.error_code?",
		`out(expect = "value.lines.itemSku missing")`:                                            "did you mean value.lines.item_sku?",
		`out(), out("dead", when = "value.amuont exists")`:                                       "did you mean value.amount?",
		`out(reply_when = "key missing"), out(count = 0, reply_when = "value.source == 'shop'")`: "the fields there are error_code",
		`out(expect = ["value.errorCode missing", "value.error_code == 7"])`:                     "",
		`out(expect = ["value.password missing", "value.note missing"])`:                         "",
		`out(), out("dead", count = 0, reply_when = "value.source == 'shop'")`:                   "",
	} {
		t.Run(checks, func(t *testing.T) {
			expectVerdict(t, outputTest{handle: fails, checks: checks}.test(t, 1), invalidIf(says), says)
		})
	}
}

func TestCatchingUpNeedsABacklog(t *testing.T) {
	t.Parallel()
	for start, says := range map[string]string{"1s": "there was no backlog; change the load", "3s": ""} {
		// A lifecycle sends no probes, which would be a backlog.
		p := scripted(t, fmt.Sprintf(`lifecycle(step("a", "t", value = "a"), key = gen.entity(gen.uuid())), consume("t", start_after = %q), `+
			`stages = [hold("2s", 0), hold("2s", 20)], thresholds = ["consume.catch_up < 1m"]`, start), plan.Defaults{})
		expectVerdict(t, runVirtual(t, p), invalidIf(says), says)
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
