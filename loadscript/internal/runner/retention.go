package runner

import (
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// expires reports whether retention may have deleted some of the scenario's records once it has run for the given time.
func (f *topicState) expires(sc *plan.Scenario, elapsed time.Duration) bool {
	return f.settings.Expires(elapsed+maxClockSkew(sc.Faults)) || slices.ContainsFunc(sc.Produce, func(p plan.Produce) bool {
		return p.Topic.Name == f.plan.Name && f.flowExpires(sc, &p, elapsed)
	})
}

// flowExpires is expires for the records of one produce flow.
func (f *topicState) flowExpires(sc *plan.Scenario, flow *plan.Produce, elapsed time.Duration) bool {
	age := elapsed + maxClockSkew(sc.Faults)
	if f.settings["message.timestamp.type"] != "LogAppendTime" {
		age += min(max(flow.EventAge(time.Now().Add(-elapsed)), 0), math.MaxInt64-age)
	}
	return f.settings.Expires(age)
}

// markYoung tells the ledger which flows are too young for retention, so that the backdated records of one flow do not excuse
// the losses of another. A broker deletes a segment only when its newest record has expired. It reports whether there is
// such a flow.
func (f *topicState) markYoung(sc *plan.Scenario, elapsed time.Duration) (some bool) {
	for _, w := range f.Writers {
		young := !f.flowExpires(sc, w.Plan, elapsed)
		some = some || young
		for _, stream := range w.Streams {
			stream.SetYoung(young)
		}
	}
	return some
}

// maxClockSkew returns the largest skew that the faults apply to a broker's clock, on which retention depends.
func maxClockSkew(faults []plan.Fault) (skew time.Duration) {
	for _, f := range faults {
		skew = max(skew, f.Skew.Abs(), maxClockSkew(f.Choices))
	}
	return skew
}
