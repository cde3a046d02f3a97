package drive

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// A fault that targets a group's coordinator finds the substitute group's coordinator, at either end of a link.
func TestCoordinatorOfSubstituteGroup(t *testing.T) {
	t.Parallel()
	c := loopback(t, kfake.NumBrokers(3))
	client := c.client(t)
	billing := []plan.Target{{Kind: "coordinator", Group: "billing"}}
	seen := map[int32]bool{}
	for i := range 20 {
		g := &Groups{names: map[string]string{"billing": fmt.Sprint("billing-loadscript-", i)}}
		one, err := g.FaultView(t.Context(), client, &plan.Fault{Targets: billing})
		if err != nil {
			t.Fatal(err)
		}
		other, err := g.FaultView(t.Context(), client, &plan.Fault{To: billing})
		if err != nil {
			t.Fatal(err)
		}
		if one.Coordinators["billing"] != other.Coordinators["billing"] {
			t.Errorf("%s: its coordinator is %d as a target, and %d at the other end", g.names["billing"], one.Coordinators["billing"], other.Coordinators["billing"])
		}
		seen[one.Coordinators["billing"]] = true
	}
	if len(seen) < 2 {
		t.Error("all groups have the same coordinator, so the test proves nothing")
	}
}
