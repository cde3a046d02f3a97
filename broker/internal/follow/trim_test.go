package follow

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine/disk"
)

// TestALeaderIsToldOfATrim: the leader is told where this log begins also if that was done by the time that it says so again. Who deletes records
// waits for it.
func TestALeaderIsToldOfATrim(t *testing.T) {
	f := newFollower(t, disk.NewMem())
	f.take(told(0, 5, 3, batchAt(0, 5), batchAt(1, 5), batchAt(2, 5)))
	f.has(0, 3, 3)
	f.s.flushed()
	if r := f.s.request(); r.Topics[0].Partitions[0].LogStartOffset != 0 {
		t.Fatalf("%+v", r)
	}
	partition.Follower{Partition: f.of[0]}.UpdateLogStart(5, 2)
	for until := time.Now().Add(time.Minute); f.of[0].Start() != 2; time.Sleep(time.Millisecond) {
		if time.Now().After(until) {
			t.Fatal("it is not trimmed")
		}
	}
	answer := told(0, 5, 3)
	answer.LogStartOffset = 2
	f.take(answer)
	time.Sleep(trimTime)
	f.s.rested()
	if r := f.s.request(); len(r.Topics) != 1 || r.Topics[0].Partitions[0].LogStartOffset != 2 {
		t.Errorf("the leader is not told: %+v", r)
	}
	f.take(answer)
	time.Sleep(trimTime)
	f.s.rested()
	if r := f.s.request(); len(r.Topics) != 0 {
		t.Errorf("the leader is told again: %+v", r)
	}
}
