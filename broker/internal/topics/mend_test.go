package topics

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine"
)

// TestCopiesThatCannotBeOpened: others lead, and have everything, and yet nobody can write until this broker's copy is made anew. For that it must not count
// any more, also if it is not in sync.
func TestCopiesThatCannotBeOpened(t *testing.T) {
	both, id := []int32{1, 2}, meta.UUID{1}
	for _, x := range []struct {
		name         string
		at           meta.Replicas
		copies, shut int
	}{
		{"it is in sync", meta.Replicas{Brokers: both, Leader: 2, ISR: both}, 1, 0},
		{"it may lead", meta.Replicas{Brokers: both, Leader: 2, ISR: []int32{2}, Eligible: []int32{1}}, 1, 0},
		{"it does not count", meta.Replicas{Brokers: both, Leader: 2, ISR: []int32{2}}, 0, 0},
		{"it is to lead", meta.Replicas{Brokers: both, Leader: 1, ISR: both}, 0, 1},
	} {
		c := newCatalog(&progress{newer: make(chan struct{})})
		c.publish(view{}.with(&Topic{Topic: &meta.Topic{ID: id, Name: "t", Partitions: 1, Replicas: []meta.Replicas{x.at}}, slots: []slot{{err: engine.ErrCorrupt}}}))
		u := &upkeep{catalog: c, replicas: &replicas{Member: Member{Node: 1}}}
		copies, shut, stuck := u.damaged()
		if len(copies) != x.copies || len(shut) != x.shut || len(stuck) > 0 {
			t.Errorf("%s: copies to be made anew %v, that it cannot lead %v, late %v", x.name, copies, shut, stuck)
		}
		for _, at := range append(copies, shut...) {
			if at != (control.Term{Partition: control.Partition{Topic: id}}) {
				t.Errorf("%s: %+v", x.name, at)
			}
		}
	}
}
