package plan

import (
	"testing"
	"time"
)

// The first step has its own rate, so each computation of its stages is one allocation.
func TestLifecycleEstimatesAllocateInProportionToSteps(t *testing.T) {
	allocations := func(steps int) float64 {
		p := validPlan()
		s := &p.Scenarios[0]
		for i := range steps {
			f := s.Produce[0]
			f.Step = &Step{Index: i, Visits: 1, Ages: []time.Duration{time.Second, 2 * time.Second}}
			s.Produce = append(s.Produce, f)
		}
		s.Produce[1].Rate = 10
		return testing.AllocsPerRun(1, func() {
			s.Totals()
			p.DiskBytes(1)
		})
	}
	if few, many := allocations(5), allocations(50); many > 15*few {
		t.Errorf("%v allocations for 5 steps, and %v for 50", few, many)
	}
}
