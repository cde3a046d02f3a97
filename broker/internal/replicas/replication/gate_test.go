package replication

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// trimRecorder notes the last trim instead of applying it.
type trimRecorder struct {
	Replica
	to batch.Offset
}

func (r *trimRecorder) UpdateLogStart(_ batch.Epoch, at batch.Offset) { r.to = at }

// A follower has three records, of which two are committed. Whatever its caller has decided, no operation empties that log
// unless the leader has deleted those.
func TestGateKeepsAFollowersLog(t *testing.T) {
	f := newFollower(t, disk.NewMem())
	c := f.fetcher.core
	c.Protects = func(decisions.Partition) bool { return true }
	f.apply(response(0, 5, 2, batchAt(0, 5), batchAt(1, 5), batchAt(2, 5)))
	f.wantOffsets(0, 3, 2)
	r := c.replicas[decisions.Partition{Topic: topic}]

	if err := c.reset(r, 5, 1, nil, "")(); !errors.Is(err, errCommitted) {
		t.Errorf("a reset below the high watermark: %v", err)
	}
	if err := c.truncation(r, 5, partition.Diverged{Epoch: 5}, 0)(); !errors.Is(err, errCommitted) {
		t.Errorf("a truncation of all records: %v", err)
	}
	f.wantOffsets(0, 3, 2)

	for leaderHigh, want := range map[batch.Offset]batch.Offset{2: 0, 3: 3} {
		var trimmed trimRecorder
		(&replica{Replica: &trimmed, log: r.log, leaderHigh: leaderHigh}).trim(5, 3)
		if trimmed.to != want {
			t.Errorf("with the leader's high watermark at %d, the log was trimmed to %d", leaderHigh, trimmed.to)
		}
	}

	if err := c.reset(r, 5, 2, nil, "")(); err != nil {
		t.Errorf("a reset at the high watermark: %v", err)
	}
	f.wantOffsets(0, 2, 2)
}
