package topics

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

// TestTransferDuringCreationAndDeletion covers a transfer request for a topic that is just being published or removed.
func TestTransferDuringCreationAndDeletion(t *testing.T) {
	r := open(t, disk.NewMem())
	topic, err := r.Create(t.Context(), Spec{Name: "t", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	shown, gone := view{}.with(topic), view{}
	var over atomic.Bool
	var wg sync.WaitGroup
	wg.Go(func() {
		for !over.Load() {
			r.publish(gone)
			r.publish(shown)
		}
	})
	asked := []decisions.Leadership{{Partition: decisions.Partition{Topic: topic.ID}, Epoch: 1}}
	for range 20_000 {
		if r.PrepareTransfer(t.Context(), asked)[0] {
			t.Fatal("a partition with one replica is ready for a transfer")
		}
		r.AbortTransfer(asked)
	}
	over.Store(true)
	wg.Wait()
}

// TestWritable covers the check that keeps controlled shutdown from waiting for partitions that accept no writes.
func TestWritable(t *testing.T) {
	r := open(t, disk.NewMem())
	topic, err := r.Create(t.Context(), Spec{Name: "t", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	at := decisions.Partition{Topic: topic.ID}
	if !r.Writable(at) {
		t.Error("a leader is not writable")
	}
	r.Depose()
	if r.Writable(at) {
		t.Error("a deposed leader is writable")
	}
	offline := *topic
	offline.slots = []slot{{err: engine.ErrCorrupt}}
	r.publish(view{}.with(&offline))
	if r.Writable(at) {
		t.Error("an offline replica is writable")
	}
	r.publish(view{}.with(topic)) // so that the cleanup closes it
}
