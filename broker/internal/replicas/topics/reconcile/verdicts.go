package reconcile

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// Verdict is what other brokers have found about a follower's log. It is in force only under one leader and in one leader
// epoch. For Corrupt and Outvoted that is the epoch which the replica begins by leaving the ISR (repair.D2, verify.V4).
type Verdict struct {
	Cause  Cause // Corrupt, Outvoted or Abandoned; 0 for a log that conflicts with its leader's, and is kept
	Leader int32
	Epoch  batch.Epoch

	done bool // the log was removed, so a repeated verdict may be about the old log
}

// Verdicts has the latest Verdict of each local replica. They are in memory only, because the check that found one finds it again.
type Verdicts map[decisions.Partition]Verdict

// Add records a verdict, and reports whether that changed anything. Of two verdicts for the same epoch it keeps the one
// whose Cause is listed first.
func (all Verdicts) Add(p decisions.Partition, v Verdict) (news bool) {
	old, ok := all[p]
	outranks := old.Cause != 0 && (v.Cause == 0 || old.Cause < v.Cause)
	if ok && (old == v || old.Epoch > v.Epoch || (old.Epoch == v.Epoch && (old.done || outranks))) {
		return false
	}
	all[p] = v
	return true
}

// InForce returns the verdict that applies to a partition's state, or the zero value.
func (all Verdicts) InForce(p decisions.Partition, at meta.Replicas) Verdict {
	if v := all[p]; v.Leader == at.Leader && v.Epoch == at.Epoch && !v.done {
		return v
	}
	return Verdict{}
}

// Removed records that a replica's log was removed. No verdict so far is about its replacement.
func (all Verdicts) Removed(p decisions.Partition, at meta.Replicas) {
	if _, ok := all[p]; ok {
		all[p] = Verdict{Epoch: at.Epoch, done: true}
	}
}

// Conflicts forgets the verdicts that have lapsed, and returns the replicas that are kept although they conflict with their
// leaders.
func (all Verdicts) Conflicts(i *meta.Image, node int32) (kept []decisions.Partition) {
	maps.DeleteFunc(all, func(p decisions.Partition, v Verdict) bool {
		t := i.ByID.Get(p.Topic)
		if t == nil || int(p.Index) >= t.Replicas.Len() {
			return true
		}
		at := t.Replicas.At(int(p.Index))
		if v.Cause != 0 || v.done {
			// Keep the verdict for one more epoch, because the local replica may not have applied this image yet.
			return at.Epoch > v.Epoch+1
		}
		ended := at.Epoch != v.Epoch || slices.Contains(at.ISR, node)
		if !ended {
			kept = append(kept, p)
		}
		return ended
	})
	return kept
}
