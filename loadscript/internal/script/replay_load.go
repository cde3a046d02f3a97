package script

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// addLoad gives the scenario its replays and its load: its own, or else the pace of its captures.
func addLoad(c *call, s *plan.Scenario) {
	var replays []replayed
	others, sharing := len(s.Produce), s.Sharing()
	for _, f := range c.rest {
		for _, r := range f.(*built).value.(flow).replays {
			r.Produce, r.Replay = r.Clone(), new(*r.Replay)
			replays, s.Produce = append(replays, r), append(s.Produce, r.Produce)
		}
	}
	flows := s.Produce[others:]
	some := func(match func(replayed) bool) bool { return slices.ContainsFunc(replays, match) }
	once := some(func(r replayed) bool { return r.Replay.Once })
	ownLoad := len(replays) == 0 || slices.ContainsFunc([]string{"stages", "rate", "duration", "executor"}, c.has)
	const example = `scenario("peak", replay("orders.capture", to = "orders-test", speed = 2))`
	switch {
	case ownLoad && (once || some(func(r replayed) bool { return r.Replay.Speed > 0 })):
		c.reject("", "the load is given twice: by the scenario and by the speed of replay(…)", "", example)
	case ownLoad:
		weighted := some(func(r replayed) bool { return r.share < 1 })
		for i := 0; weighted && i < len(flows); i++ {
			flows[i].Weight = cmp.Or(flows[i].Weight, 1) * replays[i].share
		}
		addSchedule(c, s)
		if weighted && s.Closed() {
			c.reject("executor", `cannot keep the proportions of several captured topics: use a rate, or replay(…, speed = "max")`, "", "")
		}
	case c.has("arrivals") || s.Steady != nil || some(func(r replayed) bool { return r.Weight > 0 }):
		c.reject("", "the capture sets the pace, so arrivals, weight and steady(…) need stages or a rate", "", example)
	case once && (others > 0 || some(func(r replayed) bool { return !r.Replay.Once })):
		c.reject("", `a replay with speed = "max" has no schedule for other flows: put those in a scenario beside it`, "", "")
	case once:
		s.Executor = &plan.Executor{Kind: plan.ExecutorRecords, Pos: c.pos}
		for _, r := range replays {
			s.Executor.Records += r.Value.File.Records
		}
	case sharing > 0:
		c.reject("", "beside a replay at the recorded pace, each produce(…) needs its own rate", "", `produce("clicks", rate = "50/s")`)
	case some(func(r replayed) bool { return r.Replay.LastMs == 0 }):
		c.reject("", `the capture has no timestamps: give the scenario a rate, or use replay(…, speed = "max")`, "", "")
	default:
		for i := range flows {
			flows[i].Weight, flows[i].Replay.Speed = float64(flows[i].Value.Rows()), cmp.Or(flows[i].Replay.Speed, 1)
		}
		addRecordedStages(c, s, replays)
	}
}

// addRecordedStages describes the pace of captures as stages with their mean rates, for charts and thresholds. The records
// themselves are due at their own times.
func addRecordedStages(c *call, s *plan.Scenario, replays []replayed) {
	const (
		mostStages    = 12
		shortestStage = 5 * time.Second
		// The load lasts a little beyond the last record, so that a final burst can be acknowledged within it.
		margin = 100 * time.Millisecond
	)
	var length time.Duration
	for _, r := range replays {
		length = max(length, r.Replay.Due(r.Replay.LastMs).Round(margin)+margin)
	}
	width := max((length / mostStages).Truncate(time.Second), shortestStage)
	counts := make([]int64, min(max(length/width, 1), mostStages))
	for _, r := range replays {
		for ms, n := range r.counts {
			counts[min(int(r.Replay.Due(ms)/width), len(counts)-1)] += n
		}
	}
	s.Arrivals = plan.Recorded
	for i, n := range counts {
		st := plan.Stage{Kind: "hold", Name: fmt.Sprintf("replay-%d", i+1), Pos: c.pos, Duration: width}
		if i == len(counts)-1 {
			st.Duration = length - time.Duration(i)*width
		}
		st.From = float64(n)/st.Duration.Seconds() + s.OwnRate()
		st.To = st.From
		s.Stages = append(s.Stages, st)
	}
}
