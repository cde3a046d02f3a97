package partition

import (
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// TestFollowerCrossesFinalGap copies a log that has batches at offsets 0 and 1, and ends at 7.
func TestFollowerCrossesFinalGap(t *testing.T) {
	open := func(role Role) *Partition {
		e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: disk.NewMem(), CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = e.Close() })
		p, err := OpenAs(e, "p-0", role, engine.LogOptions{}, &Peers{Lag: time.Hour, ProposeISR: func(*Partition, Role, []int32) {}})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	role := Role{Self: 1, Leader: 1, Epoch: 9, Replicas: []int32{1, 2}, ISR: []int32{1}, MinISR: 1}
	leader := open(role)
	for _, at := range []engine.Prefix{{End: 1, Epoch: 1}, {End: 2, Epoch: 3}, {End: 9, Epoch: 4}} {
		b := batch.Placeholder(at.End - 1)
		b.Stamp(at.End-1, at.Epoch)
		check(leader.log.Receive(b, nil))
	}
	check(leader.log.Truncate(7))
	role.Self = 2
	follower := Follower{open(role)}
	catchUp := func() batch.Offset {
		for {
			span, err := Leader{leader}.ReadForFollower(9, follower.log.EndOffset(), 1<<20)
			check(err)
			if span.Size() == 0 {
				return follower.log.EndOffset()
			}
			batches, err := span.AppendTo(nil)
			span.Release()
			check(err)
			check(follower.Receive(9, batches, nil))
		}
	}
	if end := catchUp(); end != 2 {
		t.Fatalf("the follower ends at %d, although the leader has no record of a compaction", end)
	}
	check(leader.log.Inherit(engine.ErasedOffsets{Compacted: 7}, engine.ErasedSource{}))
	if end := catchUp(); end != 7 {
		t.Fatalf("the follower ends at %d, want 7", end)
	}
	erased, _ := leader.Erased()
	if b := leader.Role().FinalGap(leader.log, erased, 2, 7); b.LeaderEpoch() != 3 {
		t.Errorf("the placeholder has epoch %d, want the 3 of the batch before it", b.LeaderEpoch())
	}
}
