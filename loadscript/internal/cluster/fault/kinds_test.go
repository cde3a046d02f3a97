package fault

import (
	"maps"
	"slices"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestEveryKindHasAMechanism(t *testing.T) {
	want := plan.FaultKinds(plan.OnProcess, plan.OnLink, plan.OnFailpoint, plan.OnData, plan.OnGroup, plan.OnApplication)
	if got := slices.Sorted(maps.Keys(mechanisms)); !slices.Equal(got, want) {
		t.Errorf("mechanisms for %v, want %v", got, want)
	}
}
