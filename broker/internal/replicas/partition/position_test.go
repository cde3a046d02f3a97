package partition

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/engine/batch"
)

// history is a log of one epoch.
type history struct{ flushed, end batch.Offset }

func (history) StartOffset() batch.Offset  { return 0 }
func (h history) FlushedEnd() batch.Offset { return h.flushed }
func (h history) EndOffset() batch.Offset  { return h.end }
func (h history) EpochEnd(batch.Epoch) (batch.Epoch, batch.Offset, bool) {
	return 0, h.flushed, true
}

// TestValidateFetchWaitsForFlush checks that a new leader does not report the previous epoch's end offset until it has
// flushed the inherited log. Too low an offset would make a follower truncate records that are about to be committed.
func TestValidateFetchWaitsForFlush(t *testing.T) {
	r := Role{Self: 1, Leader: 1, Epoch: 1, Replicas: []int32{1, 3}, ISR: []int32{1}}
	f := Position{Broker: 3, Epoch: 1, LastEpoch: 0, End: 12}
	if d, err := r.ValidateFetch(history{8, 10}, f); !errors.Is(err, ErrUnknownEpoch) || d != nil {
		t.Errorf("during the flush: %+v, %v", d, err)
	}
	if d, err := r.ValidateFetch(history{10, 10}, f); err != nil || d == nil || *d != (Diverged{0, 10}) {
		t.Errorf("after the flush: %+v, %v", d, err)
	}
}
