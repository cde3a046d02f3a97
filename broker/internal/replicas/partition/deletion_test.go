package partition

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

// openUncommitted returns the leader of epoch 5 with three flushed records, of which its followers have none.
func openUncommitted(t *testing.T) *Partition {
	p := openAs(t, leaderOfThree(5, 0, 1, 2, 3))
	if _, err := p.Log().Append(records(3), 5, nil); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the records are flushed", func() bool { return p.Log().FlushedEnd() == 3 })
	return p
}

func TestTrimStopsAtTheHighWatermark(t *testing.T) {
	p := openUncommitted(t)
	if err := p.Trim(1); !errors.Is(err, engine.ErrOffsetOutOfRange) || p.Start() != 0 {
		t.Errorf("the log starts at %d: %v", p.Start(), err)
	}
}

// A response that was delayed past an election removes nothing from a follower.
func TestDeposedLeaderDeletesNothing(t *testing.T) {
	p := openUncommitted(t)
	role := leaderOfThree(7, 1, 1, 2, 3)
	role.Leader = 2
	p.SetRole(role)
	f := Follower{p}
	if err := f.Truncate(6, Diverged{Epoch: 5, End: 0}); !errors.Is(err, ErrNotLeader) {
		t.Errorf("Truncate: %v", err)
	}
	if err := f.Restart(6, 10, nil); !errors.Is(err, ErrNotLeader) {
		t.Errorf("Restart: %v", err)
	}
	f.UpdateLogStart(6, 2)
	if err := p.Log().Trim(1); err != nil { // UpdateLogStart does not wait, and this trim follows its own
		t.Fatal(err)
	}
	if start, end := p.Start(), p.Log().EndOffset(); start != 1 || end != 3 {
		t.Errorf("the log has the offsets [%d, %d), want [1, 3)", start, end)
	}
}

// Only the leader applies retention, so that one broker's wrong clock or setting deletes nothing on its own.
func TestOnlyTheLeaderAppliesRetention(t *testing.T) {
	p := openUncommitted(t)
	for n, c := range []struct {
		leader int32
		start  batch.Offset
	}{{2, 0}, {1, 3}} {
		role := leaderOfThree(batch.Epoch(6+n), int32(1+n), 1, 2, 3)
		role.Leader = c.leader
		p.SetRole(role)
		replica := p.Log()
		replica.SetHighWatermark(3)
		testenv.Eventually(t, "the records are in their segment", func() bool { return replica.BytesFrom(0) > 0 })
		if start := replica.Expired(0, 1); start != c.start {
			t.Errorf("with broker %d as the leader, retention on broker 1 reaches offset %d", c.leader, start)
		}
	}
}
