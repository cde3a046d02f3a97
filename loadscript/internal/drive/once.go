package drive

import (
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// verdictTotals sums the verdicts. The output topics of processing flows repeat their input's records, so their losses
// and duplicates go into a separate exactly_once invariant, which is nil without such flows. Their other violations
// count with the rest.
func (j *Evaluator) verdictTotals(verdicts []ledger.Verdict) (sum ledger.Verdict, examples map[ledger.Kind][]string, once *report.Invariant) {
	var sent, processed []ledger.Verdict
	for _, v := range verdicts {
		if j.plan.Processed(v.Topic) {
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
		Detail: fmt.Sprintf("%s processed, %d of them missing, %d duplicated", plan.FormatCount(out.Acked), out.Lost, again)}
	for _, kind := range []ledger.Kind{ledger.Lost, ledger.Duplicate, ledger.Phantom} {
		once.Examples = append(once.Examples, found[kind]...)
	}
	left := out.Unseen
	for _, f := range j.consumers {
		if f.process != nil {
			left += f.behind()
		}
	}
	once.Pass = once.Count == 0 && left == 0
	if once.Count == 0 && left > 0 {
		once.Detail = fmt.Sprintf("%s processed; %d were unprocessed or unread at the end", plan.FormatCount(out.Acked), left)
	}
	return sum, examples, once
}
