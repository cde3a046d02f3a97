package evaluate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/evaluate/maxrate"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// warnings returns what the verdict must state besides its failures. The checks and the validity of r must be set.
func (ev *Evaluator) warnings(r *report.Scenario) []report.Warning {
	return slices.Concat(ev.allowedViolations(r), ev.notSustained(r), ev.uncheckedRecords(r), ev.outcome.Warnings,
		ev.malformedRecords(), ev.uncheckedOutputs(r))
}

// allowedViolations states the violations of the invariants that the scenario does not require.
func (ev *Evaluator) allowedViolations(r *report.Scenario) (list []report.Warning) {
	for _, v := range r.Invariants {
		if v.Judged || v.Count == 0 {
			continue
		}
		found := v.Detail
		if word := v.Violation(); word != "" {
			found = fmt.Sprintf("%s %s of %s records", humanize.Count(v.Count), word, humanize.Count(r.Totals.Acked))
		}
		list = append(list, report.Warning{Kind: report.AllowedViolation, Check: v.Name, Text: found + ", " + ev.whyAllowed(r, v.Name)})
	}
	return list
}

// whyAllowed names the setting under which a violation does not fail the run. A producer's setting explains only the
// violations in its own topic.
func (ev *Evaluator) whyAllowed(r *report.Scenario, invariant string) string {
	explains := func(setting func(plan.Produce) bool, count func(ledger.Verdict) int64) bool {
		return !slices.ContainsFunc(r.Ledger, func(v ledger.Verdict) bool {
			return count(v) > 0 && !slices.ContainsFunc(ev.plan.Produce, func(f plan.Produce) bool { return f.Topic.Name == v.Topic && setting(f) })
		})
	}
	switch plan.Invariant(invariant) {
	case plan.NoLoss, "consistent_offsets":
		if explains(func(f plan.Produce) bool { return f.Acks == "1" }, func(v ledger.Verdict) int64 { return v.Lost + v.Inconsistent }) {
			return "which acks=1 allows"
		}
	case plan.NoDuplicates, plan.InOrder:
		if explains(func(f plan.Produce) bool { return !f.Idempotent }, func(v ledger.Verdict) int64 { return v.Duplicates + v.Reordered }) {
			return "which idempotent=false allows"
		}
	}
	return "which the scenario's verify does not forbid"
}

// offersRate reports whether the scenario offered a rate to its planned end, so that it can be sustained or not.
func (ev *Evaluator) offersRate() bool {
	return !ev.schedule.Closed() && !ev.schedule.ConsumeOnly() && !ev.outcome.Interrupted && ev.schedule.StoppedAt == 0
}

// notSustained states the signs of overload, and whether loadscript itself was the limit.
func (ev *Evaluator) notSustained(r *report.Scenario) []report.Warning {
	signs := maxrate.Overload(r, ev.plan.Duration())
	if len(signs) == 0 || !ev.offersRate() {
		return nil
	}
	subject := "the load was not sustained"
	if limit := r.Validity.GeneratorLimit; limit != "" {
		subject += ", with loadscript at its own limit (" + limit + ")"
	}
	return []report.Warning{{Kind: report.NotSustained, Check: "load sustained", Text: subject + ": " + strings.Join(signs, "; ")}}
}

// uncheckedRecords states what the run cannot say about its records. A required invariant that could not be verified
// fails the run instead.
func (ev *Evaluator) uncheckedRecords(r *report.Scenario) []report.Warning {
	var found string
	switch {
	case ev.schedule.ConsumeOnly():
		return nil
	case len(ev.plan.Verify) == 0:
		found = "loss, duplicates, order and corruption were not checked, because verify is empty"
	case r.Unaccounted() > 0:
		found = fmt.Sprintf("%s of the %s records sent with acks=0 were not found in the log, and may be lost",
			humanize.Count(r.Unaccounted()), humanize.Count(r.Totals.Unconfirmed))
	default:
		return nil
	}
	return []report.Warning{{Kind: report.NotChecked, Check: "records verified", Text: found}}
}

// inconclusiveChecks states each check that neither passed nor failed, and has no warning yet.
func inconclusiveChecks(r *report.Scenario) (list []report.Warning) {
	for _, c := range r.Checks() {
		switch {
		case !c.Unexplained():
		case c.Status == report.Skipped || c.Kind == "trend":
			list = append(list, report.Warning{Kind: report.NotChecked, Check: c.Name, Text: c.Name + " was not checked: " + c.Detail})
		default:
			list = append(list, report.Warning{Kind: report.Imprecise, Check: c.Name, Text: fmt.Sprintf("%s: %s (%s)", c.Name, c.Measured, c.Detail)})
		}
	}
	return list
}
