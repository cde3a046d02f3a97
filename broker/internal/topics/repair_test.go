package topics

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine"
)

// TestUnopenableReplicas checks how a corrupt replica that cannot be opened is reported. It is rebuilt only when it is
// no longer electable, so it must be reported even if it is outside the ISR.
func TestUnopenableReplicas(t *testing.T) {
	both, id := []int32{1, 2}, meta.UUID{1}
	for _, x := range []struct {
		name             string
		at               meta.Replicas
		corrupt, offline int
	}{
		{"in the ISR", meta.Replicas{Brokers: both, Leader: 2, ISR: both}, 1, 0},
		{"eligible leader replica", meta.Replicas{Brokers: both, Leader: 2, ISR: []int32{2}, Eligible: []int32{1}}, 1, 0},
		{"not electable", meta.Replicas{Brokers: both, Leader: 2, ISR: []int32{2}}, 0, 0},
		{"leader", meta.Replicas{Brokers: both, Leader: 1, ISR: both}, 0, 1},
	} {
		c := newCatalog(&progress{changed: make(chan struct{})})
		c.publish(view{}.with(&Topic{Topic: &meta.Topic{ID: id, Name: "t", Partitions: 1,
			Replicas: []meta.Replicas{x.at}}, slots: []slot{{err: engine.ErrCorrupt}}}))
		u := &reconciler{catalog: c, replicas: &replicaManager{Cluster: Cluster{Node: 1}}}
		corrupt, offline, stuck := u.unhealthy()
		if len(corrupt) != x.corrupt || len(offline) != x.offline || len(stuck) > 0 {
			t.Errorf("%s: corrupt %v, offline %v, stuck %v", x.name, corrupt, offline, stuck)
		}
		for _, at := range append(corrupt, offline...) {
			if at != (control.Term{Partition: control.Partition{Topic: id}}) {
				t.Errorf("%s: %+v", x.name, at)
			}
		}
	}
}
