package producer

import (
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// A producer that was replayed before the clock was set counts as active from the first check on.
func TestUndatedProducerGetsTheFullTime(t *testing.T) {
	var table Table
	table.Update(batchOf(1, 0, 0, 1, 0))
	for hours, known := range []int{1, 1, 0} {
		table.SetTime(time.Date(2030, 1, 1, hours, 0, 0, 0, time.UTC))
		table.Expire(2*time.Hour, func(batch.ProducerID) bool { return false })
		if table.Len() != known {
			t.Errorf("%d hours after the first check, %d producers are known", hours, table.Len())
		}
	}
}

// If a producer's epoch has only a marker, nothing else in the log fences its older epochs.
func TestNeedsTheMarkerOfANewEpoch(t *testing.T) {
	var table Table
	table.Update(batchOf(1, 0, 0, 1, 0))
	table.Update(marker(1, 1, 1))
	if data, marker := table.Needs(1, 0, 2), table.Needs(1, 1, 2); data || !marker {
		t.Errorf("needs the batch of the older epoch: %t; the marker: %t", data, marker)
	}
}
