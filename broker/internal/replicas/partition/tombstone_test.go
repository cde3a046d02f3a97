package partition

import (
	"bytes"
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// TestTombstonesWaitForAllReplicas checks that compaction removes a tombstone once the other replica has it, and not
// while that may still have the deleted record (P9).
func TestTombstonesWaitForAllReplicas(t *testing.T) {
	t.Run("it joins the ISR", func(t *testing.T) { testTombstonesWait(t, true) })
	t.Run("it catches up outside the ISR", func(t *testing.T) { testTombstonesWait(t, false) })
}

func testTombstonesWait(t *testing.T, joins bool) {
	e, err := engine.Open(t.Context(), engine.Options{
		Dir: "/d", FS: disk.NewMem(), CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1,
		TidyInterval: time.Millisecond, CleanerBytes: 1 << 16,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = e.Close() })
	role := Role{Self: 1, Leader: 1, Epoch: 1, Replicas: []int32{1, 2}, ISR: []int32{1}, MinISR: 1}
	p, err := OpenAs(e, "p-0", role, engine.LogOptions{SegmentBytes: 2000, Compact: true, MinDirtyRatio: 1e-9,
		DeleteRetention: time.Millisecond},
		&Peers{Lag: time.Hour, ProposeISR: func(*Partition, Role, []int32) {}})
	if err != nil {
		t.Fatal(err)
	}
	fetches := false
	put := func(key string, value []byte) {
		t.Helper()
		var b batch.Builder
		b.Add(time.Now(), []byte(key), value)
		write(t, p, func(w Waiter) error { _, err := p.AppendLocal(b.Batch(), nil, w); return err })
		if !fetches {
			return
		}
		if _, err := (Leader{p}).RecordFetch(Position{Broker: 2, Epoch: 1, LastEpoch: 1, End: p.log.EndOffset()}, eligible); err != nil {
			t.Fatal(err)
		}
	}
	compacted := func() (there bool) {
		t.Helper()
		n := e.Stats().Compactions
		for range 8 {
			put("overwritten", make([]byte, 500))
		}
		for until := time.Now().Add(time.Minute); e.Stats().Compactions == n; time.Sleep(time.Millisecond) {
			if time.Now().After(until) {
				t.Fatal("no compaction ran")
			}
		}
		if err := p.Replay(func(b batch.Batch) error { there = there || bytes.Contains(b, []byte("deleted")); return nil }); err != nil {
			t.Fatal(err)
		}
		return there
	}
	put("deleted", nil)
	for range 10 {
		if !compacted() {
			t.Fatal("compaction removed a tombstone that the other replica may not have")
		}
	}
	fetches = true
	if joins {
		role.PartitionEpoch, role.ISR = 1, role.Replicas
		p.SetRole(role)
	}
	for until := time.Now().Add(time.Minute); compacted(); {
		if time.Now().After(until) {
			t.Fatal("compaction keeps the tombstone although the other replica has it")
		}
	}
}

func TestDeletesEnd(t *testing.T) {
	c := demotedLeader(2, []int32{1, 2}, Cluster{Demoted: []int32{3}})
	role := func(leader int32, epoch batch.Epoch, partitionEpoch int32, replicas ...int32) Event {
		return RoleChanged{Role: Role{Self: 1, Leader: leader, Epoch: epoch, PartitionEpoch: partitionEpoch, Replicas: replicas,
			ISR: []int32{1, 2}, MinISR: 2}, Now: noon}
	}
	c.Step(Flushed{100})
	for _, x := range []struct {
		name  string
		event Event
		want  batch.Offset
	}{
		{"the demoted replica has not fetched", fetched(0, 2, 0, 80, eligible, noon), 0},
		{"it is behind", fetched(0, 3, 0, 50, eligible, noon), 50},
		{"it is ahead of the high watermark", fetched(0, 3, 0, 90, eligible, noon), 80},
		{"it is down", Tick{noon, func(b int32, _ int64) bool { return b != 3 }}, 0},
		{"it returns with less", fetched(0, 3, 1, 20, eligible, noon), 20},
		{"a replica is added", role(1, 0, 1, 1, 2, 3, 4), 0},
		{"another broker leads", role(2, 1, 2, 1, 2, 3), 0},
		{"the leader reports an offset", LeaderCommitted{High: 100, Replicated: 70}, 70},
		{"and then a lower one", LeaderCommitted{High: 100, Replicated: 30}, 30},
		{"a follower sees a new replica", role(2, 1, 3, 1, 2, 3, 4), 0},
		{"the ISR is full", role(2, 2, 4, 1, 2), maxOffset},
	} {
		c.Step(x.event)
		if c.DeletesEnd() != x.want {
			t.Errorf("%s: tombstones are removed below %d, want %d", x.name, c.DeletesEnd(), x.want)
		}
	}
}
