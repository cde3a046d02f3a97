package replication

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/disk"
)

// TestLogStartIsReportedToLeader checks that the follower reports its new log start offset even if it trimmed before
// the leader's next response. DeleteRecords waits for that report.
func TestLogStartIsReportedToLeader(t *testing.T) {
	f := newFollower(t, disk.NewMem())
	f.apply(response(0, 5, 3, batchAt(0, 5), batchAt(1, 5), batchAt(2, 5)))
	f.wantOffsets(0, 3, 3)
	f.fetcher.acknowledgeFlushed()
	if r := f.fetcher.request(); r.Topics[0].Partitions[0].LogStartOffset != 0 {
		t.Fatalf("%+v", r)
	}
	partition.Follower{Partition: f.partitions[0]}.UpdateLogStart(5, 2)
	for until := time.Now().Add(time.Minute); f.partitions[0].Start() != 2; time.Sleep(time.Millisecond) {
		if time.Now().After(until) {
			t.Fatal("the log was not trimmed")
		}
	}
	response := response(0, 5, 3)
	response.LogStartOffset = 2
	f.apply(response)
	time.Sleep(trimDelay)
	f.releaseDelayed()
	if r := f.fetcher.request(); len(r.Topics) != 1 || r.Topics[0].Partitions[0].LogStartOffset != 2 {
		t.Errorf("the new log start offset is not reported: %+v", r)
	}
	f.apply(response)
	time.Sleep(trimDelay)
	f.releaseDelayed()
	if r := f.fetcher.request(); len(r.Topics) != 0 {
		t.Errorf("the log start offset is reported twice: %+v", r)
	}
}
