package evaluate

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// slowingFaults delay requests without stopping them, so they show as a slow broker or cluster instead of an outage.
var slowingFaults = []string{plan.FaultLatency, plan.FaultPacketLoss, plan.FaultBandwidth, plan.FaultSlowDisk, plan.FaultRebalance}

// isOutage reports whether the fault or incident with the given name can stop requests.
func isOutage(name string) bool {
	kind, _, _ := strings.Cut(name, " ")
	return !slices.Contains(slowingFaults, kind)
}

// outages returns the outages that, with their recovery, overlap a window. They are in time order.
func (d *diagnosis) outages(w workload.Window) []report.Recovery {
	return slices.DeleteFunc(slices.Clone(d.result.Recoveries), func(r report.Recovery) bool {
		return !isOutage(r.Fault) || time.Duration(r.BeginNs) >= w.To || disturbedUntil(r) <= w.From
	})
}

// disturbedUntil returns the time at which the load had recovered from a fault, or workload.Never.
func disturbedUntil(r report.Recovery) time.Duration {
	took, _ := r.Took()
	if took < 0 || r.EndNs == 0 {
		return workload.Never
	}
	return time.Duration(max(r.EndNs+took, r.BeginNs+r.UnavailableNs))
}

// ruleOutOutages restricts the diagnosis to the time outside the outages, if the symptom appears there too. Their effects
// would otherwise be taken for a slow broker or a slow consumer.
func (d *diagnosis) ruleOutOutages() {
	outages := d.outages(d.window)
	if d.control == nil || len(outages) == 0 {
		return
	}
	out, _ := d.control.result()
	// The control of the default checks sees only a shortfall.
	if out.Pass || (d.symptom.Metric == "" && d.shortfall() == "") {
		return
	}
	d.despiteOutages = true
	if d.delay > 0 {
		d.delay = time.Duration(out.Value)
	}

	// The rows and the breakdown need one interval, so they get the longest between the outages.
	var longest workload.Window
	from, end := d.window.From, min(d.window.To, d.ev.plan.Duration())
	consider := func(to time.Duration) {
		if from < to && to-from > longest.To-longest.From {
			longest = workload.Window{From: from, To: to}
		}
	}
	for _, r := range outages {
		consider(time.Duration(r.BeginNs).Truncate(time.Second))
		from = max(from, disturbedUntil(r))
	}
	consider(end)
	d.window = longest
}

// outage blames the longest outage at the time of the miss, if the threshold held outside the outages.
func (d *diagnosis) outage() string {
	var worst report.Recovery
	for _, r := range d.outages(d.missed) {
		if r.UnavailableNs > worst.UnavailableNs {
			worst = r
		}
	}
	if d.despiteOutages || d.symptom.OutsideFaults || !d.explains(time.Duration(worst.UnavailableNs)) {
		return ""
	}
	text := fmt.Sprintf("an outage: after %s at %s, a partition acknowledged nothing for %s",
		worst.Fault, humanize.Latency(worst.BeginNs), humanize.Latency(worst.UnavailableNs))

	switch metric := d.symptom.Metric; {
	case metric == "produce.unavailable" || metric == "recovery.time" || metric == "":
		// These have no value of their own outside an outage, so the side on which the records waited decides.
		if d.side == producerSide {
			return text
		}
	case d.control != nil && d.side != neitherSide:
		if out, _ := d.control.result(); out.Pass {
			return text + "; outside outages, the threshold held (" + out.Shown + ")"
		}
	}
	return ""
}

// missedBefore reports whether the threshold was already failing for a few seconds at the given time. Something that
// began then cannot be the reason.
func (d *diagnosis) missedBefore(at time.Duration) bool {
	c := d.control
	return c != nil && d.symptom.Metric != "" && c.missedSince > 0 && c.missedSince+minBaselineRows*time.Second <= at
}
