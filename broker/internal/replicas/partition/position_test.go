package partition

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// history is a log of one epoch.
type history struct {
	epoch        batch.Epoch
	flushed, end batch.Offset
}

func (history) StartOffset() batch.Offset                                { return 0 }
func (h history) FlushedEnd() batch.Offset                               { return h.flushed }
func (h history) EndOffset() batch.Offset                                { return h.end }
func (h history) EpochBefore(batch.Offset) batch.Epoch                   { return h.epoch }
func (h history) EpochEnd(batch.Epoch) (batch.Epoch, batch.Offset, bool) { return h.epoch, h.end, true }

// A leader never has a follower truncate records that it holds, whether it has sent them or inherited them.
func TestFollowerAheadOfTheFlush(t *testing.T) {
	r := Role{Self: 1, Leader: 1, Epoch: 3, Replicas: []int32{1, 2}}
	for _, epoch := range []batch.Epoch{2, 3} {
		for end, diverges := range map[batch.Offset]bool{5: false, 8: false, 9: true} {
			got, err := r.ValidateFetch(history{epoch, 5, 8}, Position{Broker: 2, Epoch: 3, LastEpoch: epoch, End: end})
			if err != nil || (got != nil) != diverges || (diverges && *got != Diverged{epoch, 8}) {
				t.Errorf("a follower at %d of epoch %d: %+v, %v", end, epoch, got, err)
			}
		}
	}
}

func TestReceiptBeyondTheLogIsRefused(t *testing.T) {
	r := Role{Self: 1, Leader: 1, Epoch: 3, Replicas: []int32{1, 2}}
	_, err := r.ValidateFetch(history{3, 5, 8}, Position{Broker: 2, Epoch: 3, LastEpoch: 3, End: 5, Held: 9})
	if !errors.Is(err, engine.ErrOffsetOutOfRange) {
		t.Errorf("got %v, want ErrOffsetOutOfRange", err)
	}
}
