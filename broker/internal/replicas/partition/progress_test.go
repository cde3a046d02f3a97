package partition

import (
	"testing"

	"github.com/streambus/streambus/engine/batch"
)

func TestProgress(t *testing.T) {
	t.Parallel()
	var p Progress
	want := func(when string, next batch.Offset, paused bool) {
		t.Helper()
		if p.Next() != next || p.Paused() != paused {
			t.Fatalf("%s: next %d, paused %t; want %d, %t", when, p.Next(), p.Paused(), next, paused)
		}
	}
	p.Ack(10, 0)
	want("a first fetch", 10, false)
	p.Sent(12, 1)
	want("one response without a window", 12, true)
	p.Ack(12, 100)
	p.Sent(14, 60)
	want("an open window", 14, false)
	p.Sent(16, 60)
	want("a full window", 16, true)
	p.Ack(12, 100)
	want("a repeated acknowledgement", 16, true)
	p.Ack(14, 100)
	want("an acknowledgement of the first response", 16, false)
	p.Ack(14, 0)
	want("a fetch without a window", 14, false)
	p.Sent(30, 500)
	want("a batch larger than the window", 30, true)
	p.Ack(20, 100)
	want("an acknowledgement of a response that ends in a compacted range", 30, false)
	p.Ack(40, 100)
	want("an acknowledgement beyond the send position", 40, false)
}

// failedLog is a leader's log whose flush of the offsets from 5 to 8, in epoch 3, has failed.
type failedLog struct{}

func (failedLog) StartOffset() batch.Offset { return 0 }
func (failedLog) FlushedEnd() batch.Offset  { return 5 }
func (failedLog) EndOffset() batch.Offset   { return 8 }

func (failedLog) EpochEnd(batch.Epoch) (batch.Epoch, batch.Offset, bool) { return 3, 5, true }

// TestFollowerAheadOfTheFlush: a leader never has a follower truncate records that it sent in its current epoch.
func TestFollowerAheadOfTheFlush(t *testing.T) {
	t.Parallel()
	r := Role{Self: 1, Leader: 1, Epoch: 3, Replicas: []int32{1, 2}}
	for end, diverges := range map[batch.Offset]bool{5: false, 8: false, 9: true} {
		got, err := r.ValidateFetch(failedLog{}, Position{Broker: 2, Epoch: 3, LastEpoch: 3, End: end})
		if err != nil || (got != nil) != diverges {
			t.Errorf("a follower at %d: %+v, %v", end, got, err)
		}
	}
}
