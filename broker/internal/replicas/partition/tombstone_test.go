package partition

import (
	"bytes"
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// TestTombstonesWaitForAllReplicas checks that compaction removes a tombstone only with a full ISR, and not while a
// replica may still have the deleted record.
func TestTombstonesWaitForAllReplicas(t *testing.T) {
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
	put := func(key string, value []byte) {
		t.Helper()
		var b batch.Builder
		b.Add(time.Now(), []byte(key), value)
		write(t, p, func(w Waiter) error { _, err := p.AppendLocal(b.Batch(), nil, w); return err })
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
	role.PartitionEpoch, role.ISR = 1, role.Replicas
	p.SetRole(role)
	for until := time.Now().Add(time.Minute); compacted(); {
		if time.Now().After(until) {
			t.Fatal("compaction keeps the tombstone although the ISR is full")
		}
	}
}
