package workload

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// For any numbers of workers, the segments together send every record exactly once.
func TestSegmentsDivideTheSchedule(t *testing.T) {
	t.Parallel()
	sc := &plan.Scenario{Stages: []plan.Stage{{Kind: "hold", Duration: time.Second, From: 997, To: 997}}}
	seen := map[time.Duration]int{}
	for index := range 3 {
		g := Segment{Index: index + 1, Of: 3}
		for flow := range 2 {
			for i := range index + 1 { // the first has one worker, the last three
				schedule := pace.NewSchedule(sc, g.Stripe(flow, 2, i, index+1))
				for due, ok := schedule.Peek(); ok; due, ok = schedule.Peek() {
					seen[due]++
					schedule.Pop()
				}
			}
		}
	}
	if len(seen) != 997 {
		t.Errorf("%d records are due, want 997", len(seen))
	}
	for at, n := range seen {
		if n != 1 {
			t.Errorf("the record due at %s is taken %d times", at, n)
		}
	}
}
