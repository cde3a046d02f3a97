package plan

import (
	"fmt"
	"testing"
)

func TestCheckDoesNotListTopicsForEachThreshold(t *testing.T) {
	const thresholds = 100
	allocations := func(label string) float64 {
		s := &validPlan().Scenarios[0]
		for i := range 50 {
			f := s.Produce[0]
			f.Topic.Name = fmt.Sprint("t", i)
			s.Produce = append(s.Produce, f)
		}
		s.Thresholds[0].Topic = label
		for len(s.Thresholds) < thresholds {
			s.Thresholds = append(s.Thresholds, s.Thresholds[0])
		}
		return testing.AllocsPerRun(1, func() {
			var found problems
			(&thresholdChecker{&found, s}).scenario()
			if found != nil {
				t.Fatalf("valid thresholds rejected: %+v", found)
			}
		})
	}
	if plain, labeled := allocations(""), allocations("t7"); labeled >= plain+thresholds {
		t.Errorf("%v allocations without a topic label, and %v with one", plain, labeled)
	}
}
