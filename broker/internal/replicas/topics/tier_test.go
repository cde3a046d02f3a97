package topics

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/disk"
)

// Uploads wait for this offset of _schemas, so it must cover what the previous leader may have acknowledged.
func TestOffsetsOfANewLeader(t *testing.T) {
	r := openClustered(t, disk.NewMem(), nil)
	a, err := r.Create(t.Context(), Spec{Name: "a", Partitions: 1, Settings: map[string]string{}})
	if err != nil {
		t.Fatal(err)
	}
	p, err := a.Partition(0)
	if err != nil {
		t.Fatal(err)
	}
	role := partition.Role{Self: 1, Leader: 1, Epoch: p.Epoch() + 1, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, MinISR: 1}
	p.SetRole(role)
	if _, err := p.AppendLocal(keyed(), nil, nil); err != nil {
		t.Fatal(err)
	}
	if _, stable, err := r.LeaderOffsets(t.Context(), a.ID, 0); stable != 0 || err != nil {
		t.Errorf("with a record that is not acknowledged: %d, %v", stable, err)
	}
	role.Epoch++
	p.SetRole(role)
	if _, stable, err := r.LeaderOffsets(t.Context(), a.ID, 0); stable != 1 || err != nil {
		t.Errorf("with an inherited record: %d, %v", stable, err)
	}
}
