package evaluate

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// sumShareGroups adds up the verdicts of the share groups with the given name, or of all if it is empty.
func (ev *Evaluator) sumShareGroups(group string) (sum ledger.ShareVerdict) {
	for _, v := range ev.outcome.ShareGroups {
		if group == "" || group == v.Group {
			sum.Add(v)
		}
	}
	return sum
}

// shareStat returns a metric of share groups.
func (ev *Evaluator) shareStat(t plan.Threshold) float64 {
	sum := ev.sumShareGroups(t.Group)
	switch t.Metric {
	case "share.redeliveries":
		return float64(sum.Redeliveries)
	case "share.exhausted":
		return float64(sum.Exhausted)
	}
	return float64(sum.Redeliveries) / float64(max(sum.Deliveries, 1))
}

// shareInvariants evaluates the invariants of a scenario with share_consume(…).
func (ev *Evaluator) shareInvariants(r *report.Scenario) {
	if r.ShareGroups = ev.outcome.ShareGroups; len(r.ShareGroups) == 0 {
		return
	}
	sum := ev.sumShareGroups("")
	invariant := func(name plan.Invariant, kind ledger.Kind, count int64, detail string) report.Invariant {
		v := report.Invariant{Name: string(name), Judged: slices.Contains(ev.plan.Verify, name), Pass: count == 0, Count: count, Detail: detail}
		for _, e := range sum.Examples {
			if e.Kind == kind {
				v.Examples = append(v.Examples, e.String())
			}
		}
		return v
	}
	detail := fmt.Sprintf("%s finished, %d skipped", humanize.Count(sum.Finished()), sum.Skipped)
	for _, part := range []struct {
		n    int64
		text string
	}{
		{sum.MissingDeadLetters, "missing from the dead-letter topic"}, {sum.Expired, "removed by retention"},
		{sum.Pending, "unfinished at the end"}, {sum.PendingDeadLetters, "still waiting for a dead letter"},
	} {
		if part.n > 0 {
			detail += fmt.Sprintf(", %s %s", humanize.Count(part.n), part.text)
		}
	}
	finished := invariant(plan.AllFinished, ledger.Unfinished, sum.Skipped+sum.MissingDeadLetters, detail)
	switch err := ev.outcome.VerifyErr; {
	case err != nil: // the dead letters may be unread
		finished.Pass, finished.Count, finished.Detail, finished.Examples = false, 0, err.Error(), nil
	case finished.Count == 0 && sum.Expired > 0:
		finished.Pass, finished.Detail = false, fmt.Sprintf("retention deleted %s that no member had finished, which may hide "+
			"a skipped record; add members or raise %s", text.Plural(int(sum.Expired), "record"), ev.shortRetention())
	case finished.Count == 0 && sum.Pending+sum.PendingDeadLetters > 0:
		finished.Pass, finished.Judged = false, finished.Judged && !ev.outcome.Interrupted
	}
	r.Invariants = append(r.Invariants, finished, invariant(plan.NoRedeliveryAfterAck, ledger.Redelivered, sum.RedeliveredAcked,
		fmt.Sprintf("%d delivered again after a successful acknowledgement", sum.RedeliveredAcked)))
	if slices.ContainsFunc(ev.plan.ShareConsumers(), ev.plan.VerifiesKeyOrder) {
		r.Invariants = append(r.Invariants, invariant(plan.InKeyOrder, ledger.KeyOrder, sum.OutOfKeyOrder,
			fmt.Sprintf("%d overtaken by a later record with the same key", sum.OutOfKeyOrder)))
	}
	for _, v := range r.ShareGroups {
		if v.Deliveries > 0 && v.Finished() == v.Unconfirmed && !ev.outcome.Interrupted { // nothing would be verified
			ev.outcome.Findings = append(ev.outcome.Findings,
				report.Finding{Name: "records that share group " + v.Group + " is known to have finished", Required: "> 0", Measured: "0"})
		}
	}
}
