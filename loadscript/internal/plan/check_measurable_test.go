package plan

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestUnmeasurableThresholdsAreRefused(t *testing.T) {
	same := func(*Scenario) {}
	noProducer := func(s *Scenario) { s.Produce, s.Verify, s.Stages[0].From, s.Stages[0].To = nil, nil, 0, 0 }
	watched := func(s *Scenario) { s.Watch = []Watch{{Group: "app"}} }
	pause := func(s *Scenario) {
		s.Stages = append(s.Stages, Stage{Kind: "hold", Name: "pause", Duration: time.Minute})
	}
	limited := func(s *Scenario) {
		s.Consume = append(s.Consume, s.Consume[0])
		s.Consume[1].Group, s.Consume[1].Rate = "slow", 10
	}
	for _, c := range []struct {
		change func(*Scenario)
		limit  Threshold
		want   string // Empty if the threshold is accepted.
	}{
		{noProducer, Threshold{Metric: "e2e.latency", Stat: "p99"}, "has no producer"},
		{noProducer, Threshold{Metric: "produce.rate"}, "has no producer"},
		{noProducer, Threshold{Metric: "consume.rate"}, ""},
		{watched, Threshold{Metric: "e2e.latency", Stat: "p99", Group: "app"}, "only the group's commits"},
		{watched, Threshold{Metric: "consume.rate", Group: "app"}, ""},
		{watched, Threshold{Metric: "consume.rate", Group: "app", Abort: true}, "after its next commit"},
		{watched, Threshold{Metric: "consume.catch_up", Group: "app"}, ""},
		{watched, Threshold{Metric: "consume.drain_time", Group: "app", Abort: true}, "one value for the run"},
		{same, Threshold{Metric: "consume.drain_time"}, "label of a watched group"},
		{watched, Threshold{Metric: "consume.lag", Stat: "max", Group: "app"}, ""},
		{limited, Threshold{Metric: "e2e.latency", Stat: "p99", Group: "slow"}, "without a rate"},
		{limited, Threshold{Metric: "e2e.latency", Stat: "p99"}, ""},
		{func(s *Scenario) { s.Consume[0].Topic.Name = "other" }, Threshold{Metric: "e2e.latency", Stat: "p99"}, "scenario writes"},
		{pause, Threshold{Metric: "produce.latency", Stat: "p99", During: "pause"}, "sends none"},
		{pause, Threshold{Metric: "consume.lag", Stat: "max", During: "pause"}, ""},
		{same, Threshold{Metric: "rebalance.duration", Window: time.Second, OfWindows: 1}, "no value per second"},
		{same, Threshold{Metric: "produce.rate", Window: time.Minute, OfWindows: 1}, "evaluated period of 59s"},
		{same, Threshold{Metric: "produce.rate", Window: 59 * time.Second, OfWindows: 1}, ""},
	} {
		p := validPlan()
		c.change(&p.Scenarios[0])
		c.limit.Op, c.limit.Value = "<", 1
		p.Scenarios[0].Thresholds = []Threshold{c.limit}
		if got := p.Check(); (len(got) == 0) != (c.want == "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%+v: got %v, want %q", c.limit, got, c.want)
		}
	}
}
