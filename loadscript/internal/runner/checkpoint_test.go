package runner

import (
	"testing"
	"time"
)

func TestOnlyFrequentCheckpointsKeepTheShortestInterval(t *testing.T) {
	now := time.Now()
	for _, frequent := range []bool{false, true} {
		c := checkpointer{started: now.Add(-time.Hour), last: now, frequent: frequent}
		if c.due(now.Add(time.Second), 0, false) || c.due(now.Add(minCheckpointInterval), 0, false) != frequent {
			t.Errorf("frequent = %t: wrong interval after an hour", frequent)
		}
	}
}
