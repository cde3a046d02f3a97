package evaluate

import (
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// unsentFlows reports the steps and other produce flows that sent no record. A planned one invalidates a run whose verdict
// is about an application or a capacity, because that verdict would cover events that never occurred.
func (ev *Evaluator) unsentFlows() (findings []report.Finding, warnings []report.Warning) {
	if ev.outcome.Interrupted || ev.schedule.StoppedAt > 0 || ev.monitor.IsAborted() {
		return nil, nil // the verdict already says that the load was cut short
	}
	for i, p := range ev.outcome.Producers {
		if p.Sent > 0 {
			continue
		}
		why, planned := ev.plan.Unsent(i)
		if ev.outcome.Entities.Abandoned > 0 && ev.plan.Produce[i].Follows() && ev.plan.FlowRecords(i, ev.plan.Duration()) >= 1 {
			why = "entities were abandoned after an error or a dropped record"
		}
		flow := ev.plan.FlowName(i)
		if check := "records of " + flow; planned && ev.plan.RequiresSteps {
			findings = append(findings, report.Finding{Name: check, Required: "> 0", Measured: "0, because " + why})
		} else {
			warnings = append(warnings, report.Warning{Kind: report.NotChecked, Check: check, Text: flow + " sent no record, because " + why})
		}
	}
	return findings, warnings
}

// malformedRecords counts the records that were sent although the consumers of their topic cannot read them.
func (ev *Evaluator) malformedRecords() (list []report.Warning) {
	for i, p := range ev.outcome.Producers {
		for _, topic := range slices.Sorted(maps.Keys(p.Malformed)) {
			if p.Sent+p.Probes == 0 {
				continue
			}
			count := text.Plural(int(p.Sent+p.Probes), "malformed record")
			if p.Probes > 0 {
				count += ", including " + text.Plural(int(p.Probes), "probe") + ","
			}
			flow := ev.plan.FlowName(i)
			list = append(list, report.Warning{Kind: report.Malformed, Check: "format of " + flow,
				Text: fmt.Sprintf("%s of %s went to topic %s: %s", count, flow, topic, p.Malformed[topic])})
		}
	}
	return list
}
