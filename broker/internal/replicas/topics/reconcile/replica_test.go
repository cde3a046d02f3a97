package reconcile

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine"
)

type replicaWith struct {
	Replica
	log LogState
}

func (r replicaWith) Log() LogState { return r.log }

// The simulator's topics keep their cleanup.policy, but what a compaction has removed stays removed after a change.
func TestRebuildAfterCompactionIsTurnedOff(t *testing.T) {
	const afterUnclean = 100_000
	gaps := engine.Erased{Offsets: engine.ErasedOffsets{Compacted: 90}}
	for name, c := range map[string]struct {
		log  LogState
		to   meta.Replicas
		want bool
	}{
		"never compacted":                {LogState{End: 50, Syncing: true}, meta.Replicas{Epoch: afterUnclean}, false},
		"a clean election":               {LogState{End: 50, Erased: gaps}, meta.Replicas{Epoch: 1}, false},
		"an unclean election":            {LogState{End: 50, Erased: gaps}, meta.Replicas{Epoch: afterUnclean}, true},
		"an unfinished initial sync":     {LogState{End: 50, Erased: gaps, Syncing: true}, meta.Replicas{Epoch: 1}, true},
		"retention has removed the gaps": {LogState{Start: 90, End: 95, Erased: gaps, Syncing: true}, meta.Replicas{Epoch: 1}, false},
	} {
		if got := mustRebuild(replicaWith{log: c.log}, 1, c.to, false); got != c.want {
			t.Errorf("%s: rebuild is %t", name, got)
		}
	}
}
