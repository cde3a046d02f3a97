package topics

import (
	"sync"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

// TestYieldWhileTopicsComeAndGo: the controller may ask for a partition whose topic is only just being shown here, or is on its way out.
func TestYieldWhileTopicsComeAndGo(t *testing.T) {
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
	asked := []control.Term{{Partition: control.Partition{Topic: topic.ID}, Epoch: 1}}
	for range 20_000 {
		if r.Yield(t.Context(), asked)[0] {
			t.Fatal("others may lead a partition that only this broker has")
		}
		r.Resume(asked)
	}
	over.Store(true)
	wg.Wait()
}

// TestTakes: who goes down waits for no partition to which nobody can write.
func TestTakes(t *testing.T) {
	r := open(t, disk.NewMem())
	topic, err := r.Create(t.Context(), Spec{Name: "t", Partitions: 1})
	if err != nil {
		t.Fatal(err)
	}
	at := control.Partition{Topic: topic.ID}
	if !r.Takes(at) {
		t.Error("records may be written to it")
	}
	if r.Depose(); r.Takes(at) {
		t.Error("this broker does not lead it any more")
	}
	offline := *topic
	offline.slots = []slot{{err: engine.ErrCorrupt}}
	if r.publish(view{}.with(&offline)); r.Takes(at) {
		t.Error("it is offline")
	}
	r.publish(view{}.with(topic)) // which is closed in the end
}
