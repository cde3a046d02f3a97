package evaluate

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/reply"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// hookCheck names the check of the verify hook.
const hookCheck = "verify hook exits with 0"

// HookResult is the result of the verify hook.
type HookResult struct {
	// Inputs counts the acknowledged records of the load.
	Inputs int64
	// NotRun says why the hook gave no verdict, and Failure how it failed. Both are empty if it exited with 0.
	NotRun, Failure string
}

// verifyHook adds the check of the verify hook, if the run has one.
func (ev *Evaluator) verifyHook(r *report.Scenario) {
	h := ev.outcome.Hook
	if h == nil {
		return
	}
	t := report.Threshold{Expr: hookCheck}
	switch {
	case h.NotRun != "":
		t.Skipped, t.Shown, t.Detail = true, notMeasured, h.NotRun
		if !ev.outcome.Interrupted {
			ev.outcome.Findings = append(ev.outcome.Findings, report.Finding{Name: "inputs of the verify hook", Required: "all", Measured: h.NotRun})
		}
	case h.Failure != "":
		t.Value, t.Shown = 1, h.Failure
		if !slices.ContainsFunc(ev.plan.Watch, func(w plan.Watch) bool { return !w.NoDrain }) {
			t.Detail = "to run it only after the application has committed its input, add watch(…)"
		}
	default:
		t.Pass, t.Shown = true, text.Plural(int(h.Inputs), "input")
	}
	r.Thresholds = append(r.Thresholds, t)
}

// uncheckedOutputs states what the run cannot say about the output of the application under test.
func (ev *Evaluator) uncheckedOutputs() (list []report.Warning) {
	warn := func(check, format string, a ...any) {
		list = append(list, report.Warning{Kind: report.NotChecked, Check: check, Text: fmt.Sprintf(format, a...)})
	}
	if ev.plan.TestsApplication() && len(ev.plan.Produce) > 0 && ev.plan.Replies == nil && ev.outcome.Hook == nil {
		warn(report.CheckOutput, "the application's output was not checked: add replies(…) for a topic, "+
			"or --hook verify=COMMAND for a database or an aggregate")
	}
	limitsDiverted := slices.ContainsFunc(ev.plan.Thresholds, func(t plan.Threshold) bool { return t.Metric == "reply.diverted_rate" })
	for i, got := range ev.outcome.Replies.Flows {
		flow := ev.plan.AllReplies()[i]
		in, all := " in "+flow.Name(), reply.Sum(got.Slots)
		if got.Anonymous > 0 {
			warn("replies identified"+in, "%s%s had no %s, and could not be checked: correct match and reply_match, or exclude them with reply_when",
				text.Plural(int(got.Anonymous), "record"), in, flow.ReplyIDs())
		}
		if got.Unchecked > 0 {
			warn("late replies checked"+in, "%s%s may answer requests that loadscript no longer holds, and could not be checked: "+
				"raise timeout, or exclude other clients' replies with reply_when", text.Plural(int(got.Unchecked), "record"), in)
		}
		if flow.FansOut() && flow.Distinct.Kind == "" {
			warn("replies distinct"+in, `the replies%s were only counted, so a duplicate can hide a missing one: `+
				`name the part that tells them apart, as in distinct = "field:line"`, in)
		}
		if all.Answered > 0 && got.ByTopic[flow.Topic] == 0 {
			warn("replies in "+flow.Topic, "no reply came in %s: the application sent them all to its alternatives", flow.Topic)
		} else if 2*all.Diverted > all.Received && !limitsDiverted {
			warn("replies in "+flow.Topic, `most replies came in an alternative to %s: set a limit, such as "reply.diverted_rate < 5%%"`, flow.Topic)
		}
		if neverExpected(flow, &got) && ev.expectedReplies() {
			warn("replies expected"+in, "no request expected a reply%s: check when and count, or send more requests", in)
		}
		if n := got.Slots[0].Missing - got.Slots[0].Late; n > 0 {
			list = append(list, report.Warning{Kind: report.AllowedViolation, Check: "warm-up answered" + in,
				Text: fmt.Sprintf("%s of the warm-up never got all replies%s", text.Plural(int(n), "request"), in)})
		}
	}
	return list
}
