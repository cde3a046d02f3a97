package evaluate

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// overtakenTopics returns the topics in which retention deleted records before the run had checked them.
func overtakenTopics(verdicts []ledger.Verdict, groups []ledger.ShareVerdict) (names []string) {
	for _, v := range verdicts {
		if v.ExpiredUnread+v.ExpiredSkipped > 0 {
			names = append(names, v.Topic)
		}
	}
	for _, v := range groups {
		if v.Expired > 0 {
			names = append(names, v.Topic)
		}
	}
	return names
}

// shortRetention names the settings that let retention overtake the run.
func (ev *Evaluator) shortRetention() string {
	overtaken := overtakenTopics(ev.outcome.Verdicts, ev.outcome.ShareGroups)
	var settings []string
	for _, t := range ev.outcome.Topics {
		if limits := t.Settings.Retention(); limits != "" && slices.Contains(overtaken, t.Name) {
			settings = append(settings, fmt.Sprintf("the %s of topic %s", limits, t.Name))
		}
	}
	if len(settings) == 0 {
		return "the topic's retention"
	}
	return strings.Join(settings[:min(len(settings), 3)], " and ")
}

// retentionAdvice names the script's parameter for the retention, if it has one and retention has failed the run.
func retentionAdvice(res *report.Results) []string {
	i := slices.IndexFunc(res.Params, func(p plan.Param) bool { return p.Name == "retention" })
	failed := slices.ContainsFunc(res.Scenarios, func(s report.Scenario) bool {
		return s.ExitCode != int(plan.ExitPass) && len(overtakenTopics(s.Ledger, s.ShareGroups)) > 0
	})
	if i < 0 || !failed {
		return nil
	}
	return []string{fmt.Sprintf("retention overtook the run: raise --retention, which is %s", res.Params[i].Value)}
}
