package reconcile

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
)

const afterUnclean = 100_000

// standings are the states of a partition in which broker 1 has each standing.
var standings = map[string]meta.Replicas{
	"unassigned":  {Brokers: []int32{2, 3}, ISR: []int32{2}, Leader: 2},
	"out of sync": {Brokers: []int32{1, 2}, ISR: []int32{2}, Leader: 2},
	"eligible":    {Brokers: []int32{1, 2}, ISR: []int32{2}, Eligible: []int32{1}, Leader: 2},
	"in sync":     {Brokers: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 2},
	"leaderless":  {Brokers: []int32{1, 2}, Eligible: []int32{2}, Leader: meta.NoBroker},
}

// fakeReplica records what Partition does with a log.
type fakeReplica struct {
	role     *partition.Role
	log      LogState
	verdict  Verdict
	noRoom   bool
	removed  []Removal
	fetching bool
}

func (r *fakeReplica) Role() *partition.Role       { return r.role }
func (r *fakeReplica) Verdict() Verdict            { return r.verdict }
func (r *fakeReplica) Log() LogState               { return r.log }
func (r *fakeReplica) PrepareToLead() error        { return nil }
func (r *fakeReplica) SetRole(role partition.Role) { r.role = &role }
func (r *fakeReplica) StartFetching(int32)         { r.fetching = true }
func (r *fakeReplica) StopFetching() bool          { r.fetching = false; return true }

func (r *fakeReplica) Open(role partition.Role) error {
	if !r.log.Open {
		return engine.ErrCorrupt
	}
	r.role = &role
	return nil
}

func (r *fakeReplica) Remove(how Removal) error {
	if r.noRoom && how.Replaced {
		return engine.ErrNoRoomForCopy
	}
	r.role, r.log, r.verdict, r.removed = nil, LogState{Open: true}, Verdict{}, append(r.removed, how)
	return nil
}

// replicaWith returns a replica with records, which has followed broker 3 so far unless its log does not open.
func replicaWith(log LogState, v Verdict) *fakeReplica {
	r := &fakeReplica{log: log, verdict: v}
	if log.Open {
		r.role, r.log.End = &partition.Role{Self: 1, Leader: 3}, 50
	}
	return r
}

// G4: two replicas are condemned in one epoch. The other leaves the ISR first, and this one drops out of it later.
func TestVerdictLapsesOnceTheReplicaHasFetched(t *testing.T) {
	for _, cause := range []Cause{Outvoted, Corrupt} {
		r := replicaWith(LogState{Open: true, Corrupt: cause == Corrupt}, Verdict{Cause: cause})
		for _, standing := range []string{"in sync", "out of sync"} {
			if _, err := Partition(r, 1, standings[standing], 1, nil); err != nil || len(r.removed) > 0 {
				t.Errorf("%s, %s: %+v, %v", cause.Reason(), standing, r.removed, err)
			}
		}
	}
}

// G1 to G3, for every cause in every standing, on a disk with and without room.
func TestGate(t *testing.T) {
	gaps := engine.Erased{Offsets: engine.ErasedOffsets{Compacted: 90}}
	for name, x := range map[string]struct {
		log          LogState
		verdict      Verdict
		cause        Cause
		copy         engine.CopyState
		evenEligible bool
	}{
		"abandoned":                   {LogState{Open: true}, Verdict{Cause: Abandoned}, Abandoned, engine.KeptCopy, false},
		"diverged":                    {LogState{Open: true, Diverged: true}, Verdict{}, Diverged, engine.KeptCopy, true},
		"diverged and corrupt":        {LogState{Open: true, Diverged: true, Corrupt: true}, Verdict{Cause: Corrupt}, Diverged, engine.KeptCopy, true},
		"outvoted":                    {LogState{Open: true}, Verdict{Cause: Outvoted}, Outvoted, engine.KeptCopy, false},
		"stale":                       {LogState{Open: true, Erased: engine.Erased{Stale: true}}, Verdict{}, Stale, engine.PendingCopy, true},
		"stale and corrupt":           {LogState{Open: true, Corrupt: true, Erased: engine.Erased{Stale: true}}, Verdict{Cause: Corrupt}, Stale, engine.PendingCopy, true},
		"voided, with compaction off": {LogState{Open: true, Erased: gaps}, Verdict{}, Voided, engine.PendingCopy, false},
		"corrupt":                     {LogState{Open: true, Corrupt: true}, Verdict{Cause: Corrupt}, Corrupt, engine.PendingCopy, false},
		"it does not open":            {LogState{}, Verdict{Cause: Corrupt}, Corrupt, engine.PendingCopy, false},
		"likewise, without a verdict": {log: LogState{}},
		"corrupt, without a verdict":  {log: LogState{Open: true, Corrupt: true}},
		"repaired since the verdict":  {log: LogState{Open: true}, verdict: Verdict{Cause: Corrupt}},
		"copied since the unclean election": {log: LogState{Open: true,
			Erased: engine.Erased{Offsets: gaps.Offsets, Source: engine.ErasedSource{Epoch: afterUnclean}}}},
	} {
		for standing, at := range standings {
			var want Removal
			switch {
			case standing == "unassigned":
				want = Removal{engine.Removal{Copy: engine.PendingCopy}, Reassigned}
			case x.cause != 0 && (standing == "out of sync" || (standing == "eligible" && x.evenEligible)):
				want = Removal{engine.Removal{Copy: x.copy, Replaced: true}, x.cause}
			}
			at.Epoch = afterUnclean
			r := replicaWith(x.log, x.verdict)
			r.noRoom = true
			var offline error
			if !x.log.Open {
				offline = engine.ErrCorrupt
			}
			result, _ := Partition(r, 1, at, 1, offline)
			if want.Replaced != errors.Is(result.Offline, engine.ErrNoRoomForCopy) {
				t.Errorf("%s, %s, without room: %v", name, standing, result.Offline)
			}
			r.noRoom = false
			_, _ = Partition(r, 1, at, 1, result.Offline)
			right := len(r.removed) == 0
			if want.Cause != 0 {
				right = len(r.removed) == 1 && r.removed[0] == want && r.fetching == want.Replaced
			}
			if !right {
				t.Errorf("%s, %s: %+v, fetching %t; want %+v", name, standing, r.removed, r.fetching, want)
			}
		}
	}
}

func TestEmptyLogNeedsNoEvidence(t *testing.T) {
	r := replicaWith(LogState{Open: true, Start: 50}, Verdict{})
	_, _ = Partition(r, 1, standings["unassigned"], 1, nil)
	if len(r.removed) != 1 || r.removed[0].Copy != engine.NoCopy {
		t.Errorf("%+v", r.removed)
	}
}

func TestVerdicts(t *testing.T) {
	all, p := Verdicts{}, decisions.Partition{}
	at := meta.Replicas{Leader: 2, Epoch: 5}
	for _, step := range []struct {
		name string
		add  Verdict
		news bool
		want Cause
	}{
		{"an earlier epoch", Verdict{Cause: Corrupt, Leader: 2, Epoch: 4}, true, 0},
		{"another leader", Verdict{Cause: Corrupt, Leader: 3, Epoch: 5}, true, 0},
		{"this epoch", Verdict{Cause: Corrupt, Leader: 2, Epoch: 5}, true, Corrupt},
		{"a repetition", Verdict{Cause: Corrupt, Leader: 2, Epoch: 5}, false, Corrupt},
		{"a cause that keeps the copy", Verdict{Cause: Outvoted, Leader: 2, Epoch: 5}, true, Outvoted},
		{"one that would delete it", Verdict{Cause: Corrupt, Leader: 2, Epoch: 5}, false, Outvoted},
		{"a delayed one", Verdict{Cause: Abandoned, Leader: 2, Epoch: 4}, false, Outvoted},
	} {
		if news := all.Add(p, step.add); news != step.news || all.InForce(p, at).Cause != step.want {
			t.Errorf("%s: news %t, %+v is in force", step.name, news, all.InForce(p, at))
		}
	}
	all.Removed(p, at)
	if all.Add(p, Verdict{Cause: Abandoned, Leader: 2, Epoch: 5}) || all.InForce(p, at).Cause != 0 {
		t.Error("a verdict about the old log applies to its replacement")
	}
}

// G5
func TestLogGivesWayToTheBucket(t *testing.T) {
	for _, x := range []struct {
		log  LogState
		want Removal
	}{
		{LogState{Open: true, End: 50}, Removal{engine.Removal{Copy: engine.TieredCopy}, BehindBucket}},
		{LogState{Open: true, End: 50, Compact: true}, Removal{engine.Removal{Copy: engine.TieredCopy}, Redownloaded}},
		{LogState{Open: true, Start: 50, End: 50, Compact: true}, Removal{Cause: Redownloaded}},
	} {
		if got := ForBucket(x.log); got != x.want {
			t.Errorf("%+v: %+v, want %+v", x.log, got, x.want)
		}
	}
}
