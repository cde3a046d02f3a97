package evaluate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/reply"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// replyStat returns a counter metric of replies over the slots [lo, hi).
func (ev *Evaluator) replyStat(metric string, lo, hi int) float64 {
	c := reply.Sum(ev.outcome.Replies.Slots[lo:hi])
	switch metric {
	case "reply.missing":
		return float64(c.Missing)
	case "reply.repeated":
		return float64(c.Repeated)
	}
	return float64(c.Missing) / float64(max(c.Answered+c.Missing, 1))
}

// replies adds the totals, implied thresholds, validity finding and notes of a scenario with replies(…).
func (ev *Evaluator) replies(r *report.Scenario) {
	flow, got := ev.plan.Replies, &ev.outcome.Replies
	if flow == nil {
		return
	}
	all := reply.Sum(got.Slots)
	r.Replies = &report.Replies{Answered: all.Answered, Missing: all.Missing, Repeated: all.Repeated,
		Unmatched: got.Unmatched + got.Anonymous, Pending: got.Pending}
	ev.impliedReplies(r, "reply.missing", func(c reply.Counts) int64 { return c.Missing })
	ev.impliedReplies(r, "reply.repeated", func(c reply.Counts) int64 { return c.Repeated })

	var untracked []string
	add := func(list *[]string, n int64, noun, format string, a ...any) {
		if n > 0 {
			*list = append(*list, text.Plural(int(n), noun)+" "+fmt.Sprintf(format, a...))
		}
	}
	add(&untracked, got.NoID, "request", "had no %s", flow.Request)
	add(&untracked, got.ReusedID, "request", "reused the %s of another within the timeout", flow.Request)
	add(&untracked, got.Overflow, "request", "exceeded the limit of %s awaiting a reply; lower the timeout",
		plan.FormatCount(reply.MaxTracked))
	f := report.Finding{Name: "requests tracked", Required: "all, each by a unique ID", Measured: "all", Pass: len(untracked) == 0}
	if !f.Pass {
		f.Measured = strings.Join(untracked, "; ")
	}
	ev.outcome.Findings = append(ev.outcome.Findings, f)

	add(&r.Notes, got.Anonymous, "record", "in %s had no %s: check match and reply_match", flow.Topic, flow.Reply)
	add(&r.Notes, got.Unmatched, "record",
		"in %s matched no request of the last %s: late replies, or replies to other clients", flow.Topic, plan.FormatDuration(flow.Timeout))
	add(&r.Notes, got.Skipped, "request", "had the ID of an unanswered probe: not counted as answered or missing")
	add(&r.Notes, got.Pending, "request", "still awaited a reply when the run stopped")
}

// impliedReplies adds a failed threshold if the count is above zero in a stage for which the script sets no limit.
func (ev *Evaluator) impliedReplies(r *report.Scenario, metric string, count func(reply.Counts) int64) {
	var n int64
	for i, st := range ev.plan.Stages {
		if !slices.ContainsFunc(ev.plan.Thresholds, func(t plan.Threshold) bool {
			return strings.HasPrefix(t.Metric, metric) && (t.During == "" || t.During == st.Name)
		}) {
			n += count(ev.outcome.Replies.Slots[i+1])
		}
	}
	if n > 0 {
		r.Thresholds = append(r.Thresholds, report.Threshold{
			Expr: metric + " <= 0", Value: float64(n), Shown: plan.FormatCount(n),
			Detail: "implied: every request gets exactly one reply unless the script sets a limit",
		})
	}
}
