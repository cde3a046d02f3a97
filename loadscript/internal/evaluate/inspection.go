package evaluate

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Inspection is what a consume flow found in the content and the timestamps of its records.
type Inspection struct {
	Wrong    int64    `json:"wrong,omitempty"`    // records that failed the flow's expect or schema
	Examples []string `json:"examples,omitempty"` // the first of them
	Ahead    int64    `json:"ahead,omitempty"`    // records whose timestamp was later than their delivery
}

const maxWrongExamples = 5

// Add adds other findings.
func (in *Inspection) Add(other Inspection) {
	in.Wrong, in.Ahead = in.Wrong+other.Wrong, in.Ahead+other.Ahead
	in.Examples = append(in.Examples, other.Examples[:min(len(other.Examples), maxWrongExamples-len(in.Examples))]...)
}

// selects reports whether a threshold's label, if it has one, includes a flow.
func selects(t plan.Threshold, f *plan.Consume) bool {
	return (t.Group == "" || t.Group == f.Group) && (t.Topic == "" || t.Topic == f.Topic.Name)
}

// deliveryCount returns the value of a threshold on consume.records or consume.wrong, and examples of the latter.
func (fs Consumers) deliveryCount(t plan.Threshold) (value float64, examples []string) {
	var delivered int64
	var found Inspection
	for _, f := range fs {
		if selects(t, f.Plan) {
			delivered += f.Delivered
			found.Add(f.Inspection)
		}
	}
	if t.Metric == "consume.records" {
		return float64(delivered), nil
	}
	return float64(found.Wrong), found.Examples
}

// impliedContent requires of each flow with checks that it had records and none was wrong, unless the script sets a limit.
func (ev *Evaluator) impliedContent() (list []report.Threshold) {
	for _, f := range ev.outcome.Consumers {
		limited := func(metric string) bool {
			return slices.ContainsFunc(ev.plan.Thresholds, func(t plan.Threshold) bool { return t.Metric == metric && selects(t, f.Plan) })
		}
		switch wrong := f.Inspection.Wrong; {
		case !f.Plan.ChecksContent():
		case f.Delivered > 0 && !limited("consume.wrong"):
			list = append(list, report.Threshold{
				Expr: "consume.wrong <= 0", Value: float64(wrong), Pass: wrong == 0, Examples: f.Inspection.Examples,
				Shown:  fmt.Sprintf("%s of %s in %s", humanize.Count(wrong), humanize.Count(f.Delivered), f.Plan.Topic.Name),
				Detail: "implied: a wrong record fails the run unless the script sets a limit",
			})
		case f.Delivered == 0 && !limited("consume.records") && !ev.outcome.Interrupted:
			list = append(list, report.Threshold{
				Expr: "consume.records > 0", Shown: "0 in " + f.Plan.Topic.Name,
				Detail: "implied: a check without records fails the run unless the script sets a limit",
			})
		}
	}
	return list
}

// clockNotes names the flows whose latencies are too low, because timestamps were in the future.
func (fs Consumers) clockNotes() (notes []string) {
	for _, f := range fs {
		if n := f.Inspection.Ahead; n > 0 {
			notes = append(notes, fmt.Sprintf("%s received %s with a timestamp in the future, which e2e.latency counts as 0: "+
				"synchronize the clocks, or set the topic's message.timestamp.type to LogAppendTime",
				workload.ConsumerName(f.Plan), text.Plural(int(n), "record")))
		}
	}
	return notes
}
