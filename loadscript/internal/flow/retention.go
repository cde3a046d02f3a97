package flow

import (
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Expires reports whether retention may have deleted some of the scenario's records once it has run for the given time.
func (f *Topic) Expires(sc *plan.Scenario, elapsed time.Duration) bool {
	return f.Settings.Expires(elapsed+MaxClockSkew(sc.Faults)) || slices.ContainsFunc(sc.Produce, func(p plan.Produce) bool {
		return p.Topic.Name == f.Plan.Name && f.flowExpires(sc, &p, elapsed)
	})
}

// flowExpires is expires for the records of one produce flow.
func (f *Topic) flowExpires(sc *plan.Scenario, flow *plan.Produce, elapsed time.Duration) bool {
	age := elapsed + MaxClockSkew(sc.Faults)
	if f.Settings["message.timestamp.type"] != "LogAppendTime" {
		age += min(max(flow.EventAge(time.Now().Add(-elapsed)), 0), math.MaxInt64-age)
	}
	return f.Settings.Expires(age)
}

// MarkYoung tells the ledger which flows are too young for retention, so that the backdated records of one flow do not excuse
// the losses of another. A broker deletes a segment only when its newest record has expired. It reports whether there is
// such a flow.
func (f *Topic) MarkYoung(sc *plan.Scenario, elapsed time.Duration) (some bool) {
	for _, w := range f.Writers {
		young := !f.flowExpires(sc, w.Plan, elapsed)
		some = some || young
		for _, stream := range w.Streams {
			stream.SetYoung(young)
		}
	}
	return some
}

// MaxClockSkew returns the largest skew that the faults apply to a broker's clock, on which retention depends.
func MaxClockSkew(faults []plan.Fault) (skew time.Duration) {
	for _, f := range faults {
		skew = max(skew, f.Skew.Abs(), MaxClockSkew(f.Choices))
	}
	return skew
}
