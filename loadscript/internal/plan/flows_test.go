package plan

import (
	"math"
	"testing"
	"time"
)

// The flows' records add up to the stages' records at any time.
func TestFlowsAddUp(t *testing.T) {
	s := Scenario{
		Produce: []Produce{{Rate: 50}, {}, {Rate: 0.1}, {}},
		Stages: []Stage{
			{Kind: "hold", Duration: 10 * time.Second, From: 1050.1, To: 1050.1},
			{Kind: "ramp", Duration: 2 * time.Second, From: 1050.1, To: 50.1},
			{Kind: "hold", Duration: 5 * time.Second, From: 50.1, To: 50.1},
			{Kind: "wave", Duration: 5 * time.Second, From: 150.1, To: 150.1, Amplitude: 100, Period: time.Second},
		},
	}
	for at := time.Duration(0); at <= 23*time.Second; at += 700 * time.Millisecond {
		sum := 0.0
		for i := range s.Produce {
			sum += s.FlowRecords(i, at)
		}
		if want := CumulativeRecords(s.Stages, at); math.Abs(sum-want) > 1e-6 {
			t.Errorf("at %s the flows have offered %v records, the stages %v", at, sum, want)
		}
	}
	if n := s.FlowRecords(0, 20*time.Second); n != 1000 {
		t.Errorf("a flow of 50/s offers %v records in 20 s", n)
	}
	if a, b := s.ShareOf(1), s.ShareOf(3); a != b || a < .45 || a > .5 {
		t.Errorf("two flows that share have %v and %v of all", a, b)
	}
}

func TestScaledFlowsKeepTheirProportion(t *testing.T) {
	p := Plan{Scenarios: []Scenario{{Produce: []Produce{{Rate: 100}, {}},
		Stages: []Stage{{Kind: "hold", Duration: time.Second, From: 1000, To: 1000}}}}}
	if err := p.ScaleRate(500); err != nil || p.Scenarios[0].Produce[0].Rate != 50 {
		t.Errorf("half of 100/s is %v (%v)", p.Scenarios[0].Produce[0].Rate, err)
	}
}
