package reconcile

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine"
)

// The gate decides whether a broker may remove its log of a partition, and what becomes of the records. Each Cause has one
// rule. Retention, compaction, DeleteRecords and the truncation of uncommitted records have their own rules, and an operator's
// deletion of a topic needs no evidence (Image).
//
//	cause ──▶ rule ──┬──▶ set aside, pending ── Elsewhere ──▶ deleted
//	                 │         ├─ InDoubt ──▶ unconfirmed ── Witnessed or Expired ──▶ deleted
//	                 │         │ Missing, with an alert
//	                 │         ▼
//	                 └──▶ set aside for the operator, because it has other records
//
// # Invariants
//
//	G1  A removed log with records is first set aside. It is deleted only with the Evidence that those which it knows to be committed
//	    exist elsewhere.
//	G2  A member of the ISR keeps its log. An eligible leader replica keeps it too, unless it could otherwise never rejoin, and
//	    its replacement is Replacing until it has caught up. The one exception in the ISR is a new leader that is behind the
//	    bucket.
//	G3  A log is replaced only if the disk has space for it and for its old copy (engine.Engine.ReserveCopy).
//	G4  A log that may have caught up is replaced only before it fetches in a leader epoch. Otherwise the leader could add the
//	    empty replacement to the ISR. Another replica's departure may have begun the epoch of a Verdict.
//	G5  The copy of a log that gave way to the bucket is deleted only on the bucket's evidence. The pointer in the metadata does not
//	    prove that the objects still exist.
//	G6  A follower empties its log in place, without a copy, only if the leader has deleted all records that it must protect as
//	    committed. The engine still sets unconfirmed records aside.
//	G7  Records that may have been acknowledged are deleted only once two other replicas show that the ISR has all committed
//	    ones, or once the topic's retention would have deleted them.

// Evidence is what another broker has shown about the records that a log knows to be committed. For an engine.TieredCopy,
// the bucket takes the place of the leader and the replicas.
type Evidence uint8

// The kinds of Evidence.
const (
	NoEvidence Evidence = iota
	Elsewhere           // the leader has them (partition.HoldsAll), and has just read them without finding corruption
	Missing             // the replicas agree with each other, and lack some
	InDoubt             // they lack only later records, which the log had before a restart
)

// CopyState returns the state that a pending copy gets with this evidence (G1).
func (e Evidence) CopyState() engine.CopyState {
	switch e {
	case Elsewhere:
		return engine.NoCopy
	case Missing:
		return engine.LastCopy
	case InDoubt:
		return engine.UnconfirmedCopy
	}
	return engine.PendingCopy
}

// PendingCopy is an old copy of a local replica that waits for Evidence.
type PendingCopy struct {
	decisions.Partition
	engine.Copy
}

// Cause is why a broker removes a log. If several apply, the first in this list counts. That is the one that treats the
// old copy as most valuable.
type Cause uint8

// The causes; rules explains them.
const (
	Unknown Cause = iota + 1
	Reassigned
	Abandoned
	Diverged
	Outvoted
	Stale
	Voided
	Corrupt
	BehindBucket
	Redownloaded
)

// standing is how much a partition relies on a broker's log.
type standing uint8

const (
	unassigned standing = iota
	outOfSync           // it follows a leader, and may not lead
	eligible            // it follows a leader, and is an eligible leader replica
	needed              // it is in the ISR, or there is no leader to copy from
)

func standingOf(at meta.Replicas, node int32) standing {
	switch {
	case !slices.Contains(at.Brokers, node):
		return unassigned
	case at.Leader == meta.NoBroker, slices.Contains(at.ISR, node):
		return needed
	case slices.Contains(at.Eligible, node):
		return eligible
	}
	return outOfSync
}

// facts are what the rules see.
type facts struct {
	LogState
	standing  standing
	at        meta.Replicas
	node      int32
	verdict   Verdict // the verdict in force, or zero
	newLeader bool    // it has yet to fetch in this leader epoch
	behind    bool    // it is about to lead, and does not continue the history in the bucket
}

type rule struct {
	reason  string
	upTo    standing // the highest standing that allows the removal (G2)
	kept    bool     // no evidence lets the broker delete the log
	applies func(f facts) bool
}

var rules = [...]rule{
	// The quorum may have lost the topic or the assignment instead of removing it. Only a broker that replaces its metadata log
	// can tell.
	Unknown: {"the cluster's metadata does not assign it to this broker", unassigned, true,
		func(facts) bool { return false }},
	Reassigned: {"the partition was reassigned", unassigned, false,
		func(facts) bool { return true }},
	Abandoned: {"the other replicas have lost committed records and continued without them, and the topic's current flush " +
		"settings allow a loss; the old copy may be the only one with those records", outOfSync, true,
		func(f facts) bool { return f.verdict.Cause == Abandoned }},
	// The quorum may have assigned the log's leader epochs again, so the follower cannot find where it differs from the leader.
	Diverged: {"it may have records of a history that the quorum has lost", eligible, true,
		func(f facts) bool { return f.Diverged }},
	Outvoted: {"it differs from the majority", outOfSync, true,
		func(f facts) bool { return f.newLeader && f.verdict.Cause == Outvoted }},
	Stale: {"compaction has removed records without which it cannot continue from the leader's log", eligible, false,
		func(f facts) bool { return f.Erased.Stale }},
	Voided: {"it lacks records in favor of later ones, which an unclean election may have voided", outOfSync, false,
		func(f facts) bool {
			return f.newLeader && f.compacted() && f.Erased.Compacted > f.End && f.Erased.Source.Epoch < decisions.LastUnclean(f.at.Epoch)
		}},
	Corrupt: {"it is corrupt", outOfSync, false,
		func(f facts) bool { return f.newLeader && f.verdict.Cause == Corrupt && f.Corrupt }},
	BehindBucket: {"the new leader lacks uploaded records, and continues after them", needed, false,
		func(f facts) bool { return f.behind && !f.Compact }},
	Redownloaded: {"the new leader lacks uploaded records of a compacted log, and downloads it", needed, false,
		func(f facts) bool { return f.behind && f.Compact }},
}

// Reason completes a log line about the removal.
func (c Cause) Reason() string { return rules[c].reason }

// Removal returns how a log that has records is removed for this cause.
func (c Cause) Removal() engine.Removal {
	if rules[c].upTo == needed {
		return engine.Removal{Copy: engine.TieredCopy}
	}
	how := engine.Removal{Copy: engine.PendingCopy, Replaced: rules[c].upTo != unassigned}
	if rules[c].kept {
		how.Copy = engine.KeptCopy
	}
	return how
}

// Removal is the gate's permission to remove a log.
type Removal struct {
	engine.Removal
	Cause Cause
}

// gate returns why and how a log must be removed now, if it must.
func gate(f facts) (r Removal, ok bool) {
	for c := Unknown; int(c) < len(rules); c++ {
		if f.standing > rules[c].upTo || !rules[c].applies(f) {
			continue
		}
		r = Removal{c.Removal(), c}
		// An empty log that is not replaced leaves no copy.
		if f.Open && f.Start == f.End && !r.Replaced {
			r.Copy = engine.NoCopy
		}
		return r, true
	}
	return r, false
}

// ForBucket returns how a new leader's log gives way to the history in the bucket, which it does not continue (G5).
func ForBucket(log LogState) Removal {
	r, _ := gate(facts{LogState: log, standing: needed, behind: true})
	return r
}
