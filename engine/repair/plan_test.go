package repair_test

import (
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/inspect"
	"github.com/streambus/streambus/engine/repair"
)

// A rebuilt seal would hide that the old one knew of records that the segment lacks.
func TestSealThatReportsLostRecordsStays(t *testing.T) {
	for first, moved := range map[batch.Offset]bool{batch.NoOffset: true, 5: false} {
		steps, left := repair.PlanOf([]inspect.Finding{{Damage: true, File: "t-0/00000000000000000000.seal", First: first}})
		if (len(steps) > 0) != moved || (len(left) == 0) != moved {
			t.Errorf("a finding from offset %d: steps %+v, left %+v", first, steps, left)
		}
	}
}
