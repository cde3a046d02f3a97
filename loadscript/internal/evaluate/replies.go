package evaluate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/plan"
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
	case "reply.wrong":
		return float64(c.Wrong)
	case "reply.wrong_rate":
		return float64(c.Wrong) / float64(max(c.Received, 1))
	case "reply.diverted_rate":
		// A sum would let the replies of other flows dilute the fraction.
		var highest float64
		for _, flow := range ev.outcome.Replies.Flows {
			c := reply.Sum(flow.Slots[lo:hi])
			highest = max(highest, float64(c.Diverted)/float64(max(c.Received, 1)))
		}
		return highest
	}
	return float64(c.Missing) / float64(max(c.Answered+c.Missing, 1))
}

// replyExamples returns the first failures that a metric counts, if it is a counter of replies.
func (ev *Evaluator) replyExamples(metric string) []string {
	e := &ev.outcome.Replies.Examples
	return map[string][]string{"reply.missing": e.Missing, "reply.repeated": e.Repeated, "reply.wrong": e.Wrong}[strings.TrimSuffix(metric, "_rate")]
}

// addCount adds a sentence about n things to a list, unless n is 0.
func addCount(list *[]string, n int64, noun, format string, a ...any) {
	if n > 0 {
		*list = append(*list, text.Plural(int(n), noun)+" "+fmt.Sprintf(format, a...))
	}
}

// replies adds the totals, implied thresholds, validity findings and notes of a scenario with replies(…).
func (ev *Evaluator) replies(r *report.Scenario) {
	got := &ev.outcome.Replies
	if ev.plan.Replies == nil {
		return
	}
	all := reply.Sum(got.Slots)
	r.Replies = &report.Replies{Answered: all.Answered, Missing: all.Missing, Repeated: all.Repeated, Wrong: all.Wrong,
		Filtered: got.Filtered, Unmatched: got.Unmatched + got.Anonymous, Pending: got.Pending, Received: all.Received}
	w := reply.Sum(got.Slots[:min(len(got.Slots), 1)])
	r.Replies.Warmup = report.WarmupReplies{Answered: w.Answered, Missing: w.Missing, Repeated: w.Repeated, Wrong: w.Wrong, Received: w.Received}
	r.Thresholds = append(r.Thresholds, ev.impliedReplies()...)
	ev.outcome.Findings = append(ev.outcome.Findings, ev.replyFindings()...)

	for i, got := range got.Flows {
		flow := ev.plan.AllReplies()[i]
		for _, topic := range flow.Topics() {
			r.Replies.Topics = append(r.Replies.Topics, report.ReplyTopic{Topic: topic, Replies: got.ByTopic[topic]})
		}
		addCount(&r.Notes, got.Unmatched, "record",
			"in %s matched no request of the last %s: late replies, or replies to other clients", flow.Name(), plan.FormatDuration(flow.Timeout))
		addCount(&r.Notes, got.Skipped, "request", "had the ID of an unanswered probe: not counted as answered or missing")
		addCount(&r.Notes, got.Undecodable, "record", "could not be decoded: %s", got.DecodeError)
	}
	addCount(&r.Notes, got.Pending, "request", "still awaited a reply when the run stopped")
}

// neverExpected reports whether a flow's when or count excluded every request, as a misspelled path does.
func neverExpected(flow *plan.Replies, got *reply.Result) bool {
	all := reply.Sum(got.Slots)
	return !flow.ExpectsNone() && got.Filtered > 0 && all.Answered+all.Missing+got.Pending == 0
}

// replyFindings checks that the counts of replies describe the application.
func (ev *Evaluator) replyFindings() (list []report.Finding) {
	flows := ev.plan.AllReplies()
	for i, got := range ev.outcome.Replies.Flows {
		for _, f := range ev.flowFindings(flows[i], &got) {
			if len(flows) > 1 {
				f.Name += " for " + flows[i].Name()
			}
			list = append(list, f)
		}
	}
	return list
}

func (ev *Evaluator) flowFindings(flow *plan.Replies, got *reply.Result) []report.Finding {
	var untracked []string
	addCount(&untracked, got.NoID, "request", "had no %s", flow.Request)
	addCount(&untracked, got.ReusedID, "request", "reused the %s of another within the timeout", flow.Request)
	replays := slices.ContainsFunc(ev.plan.Produce, func(p plan.Produce) bool { return p.Replay != nil && p.Topic.Name == flow.To })
	if replays && len(untracked) > 0 {
		untracked = append(untracked, "match by a field or header that replay(…) sets to gen.uuid(), or exclude such records with when")
	}
	if flow.Count != nil {
		addCount(&untracked, got.NoCount, "request", "had neither a list nor a number up to %d in %s, which count names", plan.MaxReplyCount, flow.Count.Part)
	}
	addCount(&untracked, got.Overflow, "request", "exceeded the limit of %s or %s awaiting a reply; lower the timeout",
		humanize.Count(reply.MaxTracked), plan.FormatSize(reply.MaxSaved))
	list := []report.Finding{{Name: "requests tracked", Required: "all, each by a unique ID",
		Measured: cmp.Or(strings.Join(untracked, "; "), "all"), Pass: len(untracked) == 0}}
	all := reply.Sum(got.Slots)
	if neverExpected(flow, got) {
		name := "requests that meet when"
		if len(flow.When) == 0 {
			name = "requests with a count above 0"
		}
		list = append(list, report.Finding{Name: name, Required: "> 0",
			Measured: "0 of " + humanize.Count(got.Filtered) + ": correct the condition, send such requests, or write count = 0"})
	}
	// A few undecodable replies are the application's fault, and count as missing or wrong.
	if got.Undecodable > 0 && got.Undecodable >= all.Answered {
		list = append(list, report.Finding{Name: "records decoded", Required: "most",
			Measured: humanize.Count(got.Undecodable) + " failures: " + got.DecodeError})
	}
	return list
}

// impliedReplies returns a failed threshold for each counter that is above zero where the script sets no limit. A cold
// application may be late in the warm-up, but must not send wrong or repeated replies.
func (ev *Evaluator) impliedReplies() (list []report.Threshold) {
	for _, metric := range []string{"reply.missing", "reply.repeated", "reply.wrong"} {
		if metric == "reply.repeated" && ev.outcome.Replies.ReusedID > 0 {
			// The run is invalid: a correct application answers each of the requests that share an ID.
			continue
		}
		limited := func(stage string) bool {
			return slices.ContainsFunc(ev.plan.Thresholds, func(t plan.Threshold) bool {
				return strings.HasPrefix(t.Metric, metric) && (t.During == "" || t.During == stage)
			})
		}
		examples := ev.replyExamples(metric)
		imply := func(n float64, during string) {
			if n > 0 {
				list = append(list, report.Threshold{
					Expr: metric + " <= 0", During: during, Value: n, Shown: humanize.Count(int64(n)), Examples: examples,
					Detail: "implied: every request gets exactly its expected replies unless the script sets a limit",
				})
				examples = nil
			}
		}
		// The script's thresholds exclude the warm-up, so one that tolerates nothing must not hide a failure in it.
		hidden := ev.toleratesNone(metric) && ev.replyStat(metric, 1, len(ev.plan.Stages)+1) == 0
		if metric != "reply.missing" && (!limited("") || hidden) {
			imply(ev.replyStat(metric, 0, 1), "the probes and the warm-up")
		}
		var n float64
		for i, st := range ev.plan.Stages {
			if !limited(st.Name) {
				n += ev.replyStat(metric, i+1, i+2)
			}
		}
		imply(n, "")
	}
	return list
}

// toleratesNone reports whether a threshold on the whole run requires that a counter, or its rate, is 0.
func (ev *Evaluator) toleratesNone(metric string) bool {
	return slices.ContainsFunc(ev.plan.Thresholds, func(t plan.Threshold) bool {
		return strings.HasPrefix(t.Metric, metric) && t.During == "" && isUpper(t.Op) &&
			(t.Value == 0 || (t.Metric == metric && !compare(1, t.Op, t.Value)))
	})
}

// ReplyFailures lists why the replies fail a trial of a search, apart from its SLO. defective is set if overload does not
// explain that.
func (ev *Evaluator) ReplyFailures(r *report.Scenario) (failures []string, defective bool) {
	if ev.plan.Replies == nil {
		return nil, false
	}
	overloaded := len(maxrate.Overload(r, ev.plan.Duration())) > 0 || ev.outcome.Replies.Unmatched > 0
	for _, t := range ev.impliedReplies() {
		failures = append(failures, fmt.Sprintf("%s does not hold: %s", t.Label(), t.Shown))
		defective = defective || !overloaded || !strings.HasPrefix(t.Expr, "reply.missing")
	}
	for _, f := range ev.replyFindings() {
		if !f.Pass {
			failures, defective = append(failures, f.Name+": "+f.Measured), true
		}
	}
	return failures, defective
}
