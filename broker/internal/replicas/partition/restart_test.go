package partition

import (
	"testing"

	"github.com/streambus/streambus/engine/batch"
)

// TestCheckpointedHighWatermark starts a leader whose log ends at 10, of which 8 were committed.
func TestCheckpointedHighWatermark(t *testing.T) {
	start := func(flushed batch.Offset, isr ...int32) RoleChanged {
		return RoleChanged{Role: leaderOfThree(5, 0, isr...), High: 8, End: 10, Flushed: flushed, Now: noon}
	}
	for _, c := range []struct {
		name              string
		events            []Event
		high              batch.Offset
		settled, readable bool
	}{
		{"below min ISR", []Event{start(10, 1)}, 8, false, true},
		{"below min ISR, with an unflushed tail", []Event{start(9, 1)}, 8, false, false},
		{"never above the flushed end", []Event{start(6, 1)}, 6, false, false},
		{"at min ISR it waits for the followers", []Event{start(10, 1, 2)}, 8, false, false},
		{"until they confirm", []Event{start(10, 1, 2), fetched(5, 2, 0, 10, eligible, noon)}, 10, true, true},
		{"a later role does not restore it again",
			[]Event{start(10, 1), RoleChanged{Role: leaderOfThree(6, 1, 1), High: 10, End: 10, Flushed: 10}}, 8, false, true},
	} {
		var core Core
		for _, e := range c.events {
			core.Step(e)
		}
		if core.HighWatermark() != c.high || core.Settled() != c.settled || core.Readable() != c.readable || core.ReplayEnd() != 10 {
			t.Errorf("%s: high watermark %d, settled %t, readable %t, replay up to %d",
				c.name, core.HighWatermark(), core.Settled(), core.Readable(), core.ReplayEnd())
		}
	}
}
