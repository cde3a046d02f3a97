package evaluate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/plan"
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
func (ev *Evaluator) uncheckedOutputs(r *report.Scenario) (list []report.Warning) {
	warn := func(check, format string, a ...any) {
		list = append(list, report.Warning{Kind: report.NotChecked, Check: check, Text: fmt.Sprintf(format, a...)})
	}
	expectsReplies := ev.plan.Replies != nil && !ev.plan.ForbidsAllReplies()
	if ev.plan.TestsApplication() && len(ev.plan.Produce) > 0 && !expectsReplies && ev.outcome.Hook == nil {
		because := ""
		if ev.plan.Replies != nil {
			because = ", because count = 0 also holds for an application that discards its input"
		}
		warn(report.CheckOutput, "the application's output was not checked%s: add replies(…) for a topic, "+
			"or --hook verify=COMMAND for a database or an aggregate", because)
	}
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
				`name the part that tells them apart, as in distinct = "value.line"`, in)
		}
		if all.Answered > 0 && got.ByTopic[flow.Topic] == 0 {
			warn(report.CheckRepliesIn+flow.Topic, "no reply came in %s: the application sent them all to its alternatives", flow.Topic)
		} else if n := ev.unlimitedDiverted(&got); n > 0 {
			var ofLoad int64
			for _, replies := range got.ByTopic {
				ofLoad += replies
			}
			warn(report.CheckRepliesIn+flow.Topic, "%s of %s replies came in %s instead of %s: %s", humanize.Count(n),
				humanize.Count(ofLoad), strings.Join(flow.Topics()[1:], " or "), flow.Topic, limitDiverted)
		}
		if n := got.Slots[0].Missing - got.Slots[0].Late; n > 0 {
			list = append(list, report.Warning{Kind: report.AllowedViolation, Check: "warm-up answered" + in,
				Text: fmt.Sprintf("%s of the warm-up never got all replies%s", text.Plural(int(n), "request"), in)})
		}
	}
	// A search keeps the counts of one trial, so the warnings above miss the replies that only other trials diverted.
	kept := reply.Sum(ev.outcome.Replies.Slots).Diverted
	if i := slices.IndexFunc(r.Probes, func(p report.Probe) bool { return p.Diverted > 0 }); i >= 0 && kept == 0 && !ev.limitsDiverted("") {
		warn(report.CheckRepliesIn+"other trials", "the trial at %s had diverted replies: %s", r.LabelRate(r.Probes[i].Rate), limitDiverted)
	}
	return list
}

const limitDiverted = `set a limit, such as "reply.diverted_rate < 1%"`

// limitsDiverted reports whether a threshold limits the diverted replies of a stage, or of the whole run if stage is empty.
func (ev *Evaluator) limitsDiverted(stage string) bool {
	return slices.ContainsFunc(ev.plan.Thresholds, func(t plan.Threshold) bool {
		return t.Metric == "reply.diverted_rate" && (t.During == "" || t.During == stage)
	})
}

// unlimitedDiverted counts a flow's diverted replies that no threshold covers. They may be ordinary routing, so they
// cannot fail the run.
func (ev *Evaluator) unlimitedDiverted(got *reply.Result) (n int64) {
	for slot, c := range got.Slots {
		stage := ""
		if slot > 0 && slot <= len(ev.plan.Stages) {
			stage = ev.plan.Stages[slot-1].Name
		}
		if !ev.limitsDiverted(stage) {
			n += c.Diverted
		}
	}
	return n
}
