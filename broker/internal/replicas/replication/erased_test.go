package replication

import (
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/wire"
)

// leaveISR removes the follower from the ISR of partition 0.
func (f *follower) leaveISR() {
	role := f.role
	role.ISR, role.PartitionEpoch = []int32{2}, 1
	f.partitions[0].SetRole(role)
}

func (f *follower) erased() engine.Erased { e, _ := f.partitions[0].Erased(); return e }

// The simulator covers a follower outside the ISR and a leader of this release.
func TestAnISRMemberDoesNotStartOver(t *testing.T) {
	f := newFollower(t, disk.NewMem())
	f.manager.shared.Node = 1
	f.apply(response(0, 5, 1, batchAt(0, 5)))
	missed := response(0, 5, 10, batchAt(9, 5))
	missed.Tags.Erased = &wire.Erased{Compacted: 9, Deletes: 4, Removals: 1}
	f.apply(missed)
	f.wantOffsets(0, 1, 1)
	if f.erased().Stale {
		t.Error("a member of the ISR is stale")
	}
	f.leaveISR()
	f.apply(missed)
	f.apply(response(0, 5, 10, batchAt(1, 5))) // a stale replica appends nothing
	f.wantOffsets(0, 1, 1)
	if !f.erased().Stale || f.erased().Required != 4 {
		t.Errorf("outside the ISR: %+v", f.erased())
	}
}

// After an upgrade the leader assumes that any committed tombstone is gone, even in a range that it has never compacted.
func TestAReplicaStartsOverOnlyAtAMissingOffset(t *testing.T) {
	f := newFollower(t, disk.NewMem())
	f.leaveISR()
	f.apply(response(0, 5, 1, batchAt(0, 5)))
	assumed := &wire.Erased{Deletes: 9, Removals: 1}
	next, gap := response(0, 5, 10, batchAt(1, 5)), response(0, 5, 10, batchAt(3, 5))
	next.Tags.Erased, gap.Tags.Erased = assumed, assumed
	f.apply(next)
	f.wantOffsets(0, 2, 2)
	if f.erased() != (engine.Erased{}) {
		t.Errorf("without a gap: %+v", f.erased())
	}
	f.apply(gap)
	f.wantOffsets(0, 2, 2)
	if !f.erased().Stale {
		t.Errorf("at a gap: %+v", f.erased())
	}
}
