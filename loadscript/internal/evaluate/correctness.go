package evaluate

import (
	"fmt"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// judgeCorrectnessOnly turns the failures that a slow machine can cause into warnings, and fails any rejected record.
// It runs last, so that the bottleneck is found as in any other run, and r.Validity.Valid still says whether the figures
// describe the cluster.
func (ev *Evaluator) judgeCorrectnessOnly(r *report.Scenario) {
	warn := func(check, text string) {
		r.Warnings = append(r.Warnings, report.Warning{Kind: report.Slow, Check: check, Text: text})
	}
	for i := range r.Thresholds {
		// The script's thresholds come first, and the implied ones follow.
		t := &r.Thresholds[i]
		speed := t.Expr == impliedNoDrops || i < len(ev.plan.Thresholds) && plan.MeasuresSpeed(ev.plan.Thresholds[i].Metric)
		if speed && t.Failed() {
			t.Warn = true
			warn(r.ThresholdName(i), fmt.Sprintf("missed %s: %s", t.Label(), t.Shown))
		}
	}
	for i := range r.Trends {
		if t := &r.Trends[i]; t.Failed() && plan.MeasuresSpeed(ev.plan.Trends[i].Metric) {
			t.Warn = true
			warn(t.Expr, fmt.Sprintf("missed %s: %s", t.Expr, t.Shown))
		}
	}
	for i := range r.Validity.Findings {
		if f := &r.Validity.Findings[i]; f.Generator && !f.Pass {
			f.Pass, f.Warn, f.Detail = true, true, "the latencies and rates do not describe the cluster"
			warn(f.Name, fmt.Sprintf("loadscript lacked CPU time: %s: %s", f.Name, f.Measured))
		}
	}
	rejected := r.Totals.Failed
	r.Thresholds = append(r.Thresholds, report.Threshold{
		Expr: "no record is rejected", Value: float64(rejected), Shown: humanize.Count(rejected) + " rejected",
		Pass: rejected == 0, Detail: "implied by --correctness-only",
	})
	d := diagnosis{ev: ev, result: r, symptom: plan.Threshold{Metric: "errors.rate"}}
	if evidence := d.rejectedRecords(); evidence != "" {
		// Explain what fails the run, instead of a threshold that now only warns.
		r.Bottleneck = blame("rejected", report.InBroker, evidence)
	}
}
