package topics

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
)

func TestConflictsShareTheRoom(t *testing.T) {
	var c conflicts
	for _, x := range []struct {
		name        string
		partition   int32
		replaceable bool
		room        int64
		want        conflictState
		changed     bool
	}{
		{"a flushed topic", 0, false, 150, conflictKept, true},
		{"a repeated objection", 0, false, 150, conflictKept, false},
		{"a relaxed topic", 1, true, 150, conflictAbandoned, true},
		{"a log is abandoned once", 1, true, 500, conflictAbandoned, false},
		{"the first copy takes the room", 2, true, 150, conflictKept, true},
		{"the operator frees space", 2, true, 200, conflictAbandoned, true},
	} {
		p := decisions.Leadership{Partition: decisions.Partition{Index: x.partition}, Epoch: 3}
		if got, changed := c.add(p, x.replaceable, 100, x.room); got != x.want || changed != x.changed {
			t.Errorf("%s: state %d, changed %t", x.name, got, changed)
		}
		if c.abandoned(p.Partition, 3) != (x.want == conflictAbandoned) || c.abandoned(p.Partition, 4) {
			t.Errorf("%s: it must be abandoned only in its state and epoch", x.name)
		}
	}
}
