package evaluate

import (
	"fmt"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// sumVerdicts adds up the verdicts of several topics and groups their examples by kind.
func sumVerdicts(verdicts []ledger.Verdict) (sum ledger.Verdict, examples map[ledger.Kind][]string) {
	examples = map[ledger.Kind][]string{}
	for _, v := range verdicts {
		sum.Acked += v.Acked
		sum.Lost += v.Lost
		sum.Duplicates += v.Duplicates
		sum.Reordered += v.Reordered
		sum.Corrupt += v.Corrupt
		sum.Phantom += v.Phantom
		sum.Inconsistent += v.Inconsistent
		sum.Aborted += v.Aborted
		sum.AbortedRead += v.AbortedRead
		sum.Torn += v.Torn
		sum.Offsets += v.Offsets
		sum.Expired += v.Expired
		sum.ExpiredUnread += v.ExpiredUnread
		sum.ExpiredSkipped += v.ExpiredSkipped
		sum.Compacted += v.Compacted
		sum.Gone += v.Gone
		sum.Undelivered += v.Undelivered
		sum.Unseen += v.Unseen
		sum.Unknown += v.Unknown
		sum.UnknownSeen += v.UnknownSeen
		for _, e := range v.Examples {
			examples[e.Kind] = append(examples[e.Kind], e.String())
		}
	}
	return sum, examples
}

// invariants evaluates the invariants from the ledger's verdicts.
func (ev *Evaluator) invariants(r *report.Scenario, verifyErr error) {
	want := map[plan.Invariant]bool{}
	for _, v := range ev.plan.Verify {
		want[v] = true
	}
	any := len(ev.plan.Verify) > 0 && len(ev.plan.Produce) > 0
	sum, examples, once := ev.verdictTotals(r.Ledger)
	lost := fmt.Sprintf("%s acknowledged, %d lost", humanize.Count(sum.Acked), sum.Lost)
	if sum.Lost > 0 && sum.Gone > 0 {
		lost += fmt.Sprintf(" (%d no longer in the log, %d never delivered)", sum.Gone, sum.Undelivered)
	}
	if sum.Compacted > 0 {
		lost += fmt.Sprintf(", %s removed by compaction", humanize.Count(sum.Compacted))
	}
	if sum.Expired > 0 {
		lost += fmt.Sprintf(", %d removed by retention", sum.Expired)
	}
	if sum.Aborted > 0 {
		lost += fmt.Sprintf(", %s aborted", humanize.Count(sum.Aborted))
	}
	if sum.Unknown > 0 {
		lost += fmt.Sprintf(", %d with an unknown outcome (%d of them are in the log)", sum.Unknown, sum.UnknownSeen)
	}
	unverified := ev.unconfirmed(sum)
	if verifyErr != nil {
		unverified = verifyErr.Error()
	}
	add := func(name string, evaluated bool, count int64, detail string, kinds ...ledger.Kind) {
		v := report.Invariant{Name: name, Judged: evaluated, Pass: count == 0, Count: count, Detail: detail}
		for _, k := range kinds {
			v.Examples = append(v.Examples, examples[k]...)
		}
		if count == 0 && unverified != "" {
			v.Pass, v.Detail = false, unverified
		}
		r.Invariants = append(r.Invariants, v)
	}
	add("no_loss", want[plan.NoLoss], sum.Lost, lost, ledger.Lost)
	add("no_duplicates", want[plan.NoDuplicates], sum.Duplicates, fmt.Sprintf("%d duplicates", sum.Duplicates), ledger.Duplicate)
	add("in_order", want[plan.InOrder], sum.Reordered, fmt.Sprintf("%d out of order", sum.Reordered), ledger.Reordered)
	add("no_corruption", want[plan.NoCorruption], sum.Corrupt, fmt.Sprintf("%d corrupt", sum.Corrupt), ledger.Corrupt)
	add("no_phantoms", any, sum.Phantom,
		fmt.Sprintf("%d records in the log that no producer sent, or that the broker had rejected", sum.Phantom), ledger.Phantom)
	add("consistent_offsets", any && want[plan.NoLoss], sum.Inconsistent,
		fmt.Sprintf("%d offsets with two records", sum.Inconsistent), ledger.Inconsistent)
	if once != nil {
		once.Judged = want[plan.ExactlyOnce]
		if once.Count == 0 && unverified != "" {
			once.Pass, once.Detail = false, unverified
		}
		r.Invariants = append(r.Invariants, *once)
	}
	if want[plan.ReadCommitted] || sum.AbortedRead+sum.Torn > 0 {
		add("read_committed", want[plan.ReadCommitted], sum.AbortedRead+sum.Torn,
			fmt.Sprintf("%d records of aborted transactions delivered, %d partial transactions", sum.AbortedRead,
				sum.Torn), ledger.AbortedRead, ledger.Torn)
	}
	if want[plan.CommittedOffsets] || sum.Offsets > 0 {
		add("committed_offsets", want[plan.CommittedOffsets], sum.Offsets,
			fmt.Sprintf("%d commits beyond the delivered offset, or rolled back", sum.Offsets), ledger.Offsets)
	}
}

// verdictTotals sums the verdicts. The output topics of processing flows repeat their input's records, so their losses
// and duplicates go into a separate exactly_once invariant, which is nil without such flows. Their other violations
// count with the rest.
func (ev *Evaluator) verdictTotals(verdicts []ledger.Verdict) (sum ledger.Verdict, examples map[ledger.Kind][]string, once *report.Invariant) {
	var sent, processed []ledger.Verdict
	for _, v := range verdicts {
		if ev.plan.Processed(v.Topic) {
			processed = append(processed, v)
		} else {
			sent = append(sent, v)
		}
	}
	sum, examples = sumVerdicts(sent)
	if len(processed) == 0 {
		return sum, examples, nil
	}
	out, found := sumVerdicts(processed)
	sum.Reordered, sum.Corrupt, sum.Inconsistent = sum.Reordered+out.Reordered, sum.Corrupt+out.Corrupt, sum.Inconsistent+out.Inconsistent
	for _, kind := range []ledger.Kind{ledger.Reordered, ledger.Corrupt, ledger.Inconsistent} {
		examples[kind] = append(examples[kind], found[kind]...)
	}
	again := out.Duplicates + out.Phantom
	once = &report.Invariant{Name: string(plan.ExactlyOnce), Count: out.Lost + again,
		Detail: fmt.Sprintf("%s processed, %d of them missing, %d duplicated", humanize.Count(out.Acked), out.Lost, again)}
	for _, kind := range []ledger.Kind{ledger.Lost, ledger.Duplicate, ledger.Phantom} {
		once.Examples = append(once.Examples, found[kind]...)
	}
	left := out.Unseen
	for _, f := range ev.outcome.Consumers {
		left += f.Unprocessed
	}
	switch why := ev.unconfirmed(out); {
	case once.Count > 0:
	case left > 0:
		once.Detail = fmt.Sprintf("%s processed; %d were unprocessed or unread at the end", humanize.Count(out.Acked), left)
	case why != "":
		once.Detail = why
	default:
		once.Pass = true
	}
	return sum, examples, once
}

// unconfirmed explains why a verdict cannot rule out a loss, and what to do. It returns "" if it can.
func (ev *Evaluator) unconfirmed(v ledger.Verdict) string {
	switch {
	case v.Unseen > 0:
		return fmt.Sprintf("no consumer could confirm whether %d acknowledged records are in the log", v.Unseen)
	case v.ExpiredUnread > 0:
		return fmt.Sprintf("retention deleted %s that no consumer had read, which may hide a loss; add a consume(…) that keeps up, "+
			"raise %s, or set verify = []", text.Plural(int(v.ExpiredUnread), "acknowledged record"), ev.shortRetention())
	case v.ExpiredSkipped > 0:
		return fmt.Sprintf("a consumer never received %s, which retention has since deleted: either it fell behind, or the "+
			"broker skipped them; let it keep up, raise %s, or set verify = []",
			text.Plural(int(v.ExpiredSkipped), "acknowledged record"), ev.shortRetention())
	}
	return ""
}
