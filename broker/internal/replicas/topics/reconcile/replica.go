package reconcile

import (
	"errors"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Replica is a broker's replica of one partition, which may be open or not.
type Replica interface {
	Role() *partition.Role // nil unless it is open

	// Open opens or creates the log.
	Open(role partition.Role) error
	// Discard deletes the log, which could not be opened because of cause.
	Discard(role partition.Role, cause error) error
	// TakeApproval returns the replica's Approval, if it has one, and forgets it. An Outvoted one stays until SetAside
	// succeeds.
	TakeApproval() (a Approval, ok bool)

	// The other methods need an open replica.

	Log() LogState
	// PrepareToLead aligns the log with tiered storage.
	PrepareToLead() error
	SetRole(role partition.Role)
	StartFetching(leader int32, rebuild bool)
	// StopFetching returns when no more responses will be applied. It returns false while the log is still being
	// truncated, and the shell applies the partition again when that is done.
	StopFetching() bool
	// SetAside closes a replica that does not fetch, and moves its log out of the way (engine.Engine.SetAside). After an
	// error the replica is still open.
	SetAside(why Cause) error
	// Delete stops fetching, closes the replica and deletes its log.
	Delete() error
}

// LogState is what decides whether a follower may keep its log.
type LogState struct {
	Corrupt             bool // it has corrupt records
	Compact             bool // its topic's cleanup.policy includes compact
	Syncing, SameLeader bool // see partition.Follower.InitialSync
	Abandoned           bool // it conflicts with the current leader, and its topic has agreed to lose records
	Diverged            bool // see engine.Engine.MarkDiverged
	Erased              engine.Erased
	Start, End          batch.Offset
}

// compacted reports whether the log has records, and may lack some because of a compaction. The topic's policy may have
// changed since.
func (l LogState) compacted() bool {
	return l.Start < l.End && (l.Compact || l.Erased.Compacted > l.Start)
}

// Cause is why a follower starts over: its log is set aside, and replicated again.
type Cause uint8

// The causes.
const (
	// Stale means that the leader has removed a tombstone or marker that the log lacks.
	Stale Cause = iota + 1
	// Outvoted means that a majority has other contents (Approval.Outvoted).
	Outvoted
	// Diverged means that the broker's metadata had diverged from the quorum's, which may have assigned the log's leader
	// epochs again. Epochs then no longer identify records, so the follower cannot find where it differs from the leader.
	Diverged
	// Abandoned is LogState.Abandoned.
	Abandoned
)

// cause returns why a replica must start over now, if it must. A member of the ISR never does. If there are several
// causes, it returns the one that makes the old copy most valuable.
func cause(r Replica, role partition.Role, to meta.Replicas, approved *Approval) (why Cause, ok bool) {
	if !role.Follows() || slices.Contains(to.ISR, role.Self) {
		return 0, false
	}
	switch log := r.Log(); {
	case log.Abandoned && !Electable(to, role.Self):
		return Abandoned, true
	case log.Diverged:
		return Diverged, true
	case approved != nil && approved.Outvoted:
		return Outvoted, true
	case log.Erased.Stale:
		return Stale, true
	}
	return 0, false
}

// Approval permits replacing a corrupt log: in an epoch, its leader has verified that it has every committed record
// intact. The replica then leaves the ISR, which begins the next epoch.
type Approval struct {
	Leader int32
	Epoch  batch.Epoch
	// Outvoted means that the log need not be corrupt: the leader and a majority have other contents. It is set aside.
	Outvoted bool
}

// approval returns the Approval by which a follower's log may be replaced now (repair.D2 and D3, verify.V4), or nil.
func approval(r Replica, role partition.Role, to meta.Replicas) *Approval {
	if !role.Follows() || Electable(to, role.Self) {
		return nil
	}
	if a, ok := r.TakeApproval(); ok && a.Leader == to.Leader && a.Epoch+1 == to.Epoch {
		return &a
	}
	return nil
}

// Result is the outcome of Partition.
type Result struct {
	Offline error // why the replica cannot serve, or nil
	Changed bool  // it was added or removed, or its leader or leader epoch changed
}

// ErrTruncating marks a replica that keeps its old role until its truncation is done.
var ErrTruncating = errors.New("the log is still being truncated, which may be waiting for disk space")

// Partition opens, updates or deletes a broker's replica to match its assignment. minISR is at least
// decisions.EffectiveMinISR, and offline is from the previous Result. An error concerns the whole broker.
func Partition(r Replica, node int32, to meta.Replicas, minISR int, offline error) (Result, error) {
	old := r.Role()
	if !slices.Contains(to.Brokers, node) {
		if old == nil {
			return Result{}, nil
		}
		return Result{Changed: true}, r.Delete()
	}
	if to.Leader == meta.NoBroker && errors.Is(offline, engine.ErrCorrupt) {
		// It was reported offline. If it opened now, it would have no leader until this broker restarts.
		return Result{Offline: offline}, nil
	}
	role := partition.Role{
		Self: node, Leader: to.Leader, Epoch: to.Epoch, PartitionEpoch: to.PartitionEpoch, Replicas: to.Brokers, ISR: to.ISR,
		MinISR: minISR,
	}
	var now Result
	if old == nil {
		switch err := open(r, role, to); {
		case errors.Is(err, engine.ErrFailed), errors.Is(err, engine.ErrClosed):
			return Result{}, err
		case err != nil: // it is corrupt or lacks a resource (T4)
			return Result{Offline: err}, nil
		}
		now = Result{Offline: prepareToLead(r, role), Changed: true}
	} else {
		// no response of an older epoch may be applied after this
		if now.Changed = role.LeaderChanged(old); now.Changed && !r.StopFetching() {
			return Result{Offline: ErrTruncating}, nil
		}
		if now.Changed || offline != nil {
			if err := prepareToLead(r, role); err != nil { // it keeps its old role
				return Result{Offline: err}, nil
			}
		}
		r.SetRole(role)
	}
	var approved *Approval
	if now.Changed || offline != nil {
		approved = approval(r, role, to)
	}
	if why, ok := cause(r, role, to, approved); ok {
		return startOver(r, role, why)
	}
	if now.Changed && role.Follows() {
		r.StartFetching(to.Leader, mustRebuild(r, node, to, approved != nil))
	}
	return now, nil
}

// startOver sets a replica aside, and fetches it again. A stale or diverged one may be an eligible leader replica: a
// partition below min ISR could otherwise never recover. Describe keeps it from being elected until it has caught up.
// Without room for both copies it stays offline, and the shell retries.
func startOver(r Replica, role partition.Role, why Cause) (Result, error) {
	if !r.StopFetching() {
		return Result{Offline: ErrTruncating}, nil
	}
	err := r.SetAside(why)
	if err == nil {
		err = r.Open(role)
	}
	switch {
	case errors.Is(err, engine.ErrFailed), errors.Is(err, engine.ErrClosed):
		return Result{}, err
	case err == nil:
		r.StartFetching(role.Leader, false)
	}
	return Result{Offline: err, Changed: true}, nil
}

// open opens a replica. A corrupt log is replaced by an empty one if that is approved.
func open(r Replica, role partition.Role, to meta.Replicas) error {
	err := r.Open(role)
	if !errors.Is(err, engine.ErrCorrupt) {
		return err
	}
	if a := approval(r, role, to); a != nil && !a.Outvoted {
		if err = r.Discard(role, err); err == nil {
			err = r.Open(role)
		}
	}
	return err
}

func prepareToLead(r Replica, role partition.Role) error {
	if !role.Leads() {
		return nil
	}
	return r.PrepareToLead()
}

// mustRebuild reports whether a follower must discard its log before it fetches from a new leader.
//
// Besides a corrupt log with an Approval, that applies to a compacted log that never finished its initial sync, or that
// predates a reassignment away from this broker and back. Until the other replicas knew that they had to wait for this one, each
// removed tombstones and transaction markers on its own schedule. So this replica may lack a tombstone that the
// previous leader had yet to send and the next leader has removed. Under the leader that it started with, it continues,
// even after a restart.
//
// It also applies to a log that lacks records in favor of ones above its end, which an unclean election may have voided.
func mustRebuild(r Replica, node int32, to meta.Replicas, approved bool) bool {
	if Electable(to, node) {
		return false
	}
	log := r.Log()
	voided := log.Erased.Compacted > log.End && log.Erased.Source.Epoch < decisions.LastUnclean(to.Epoch)
	return log.Corrupt && approved || log.compacted() && voided ||
		log.compacted() && !log.SameLeader && (log.Syncing || slices.Contains(to.Adding, node))
}

// Describe returns the offsets of a replica's report for an election. high is its high watermark.
func Describe(role *partition.Role, log partition.History, high batch.Offset, erased engine.Erased) decisions.Log {
	at := role.Position(log)
	return decisions.Log{LastEpoch: at.LastEpoch, Start: log.StartOffset(), End: at.End, Short: erased.Short(at.End),
		Committed: partition.Committed(log, high, erased, decisions.LastUnclean(at.Epoch))}
}

// Electable reports whether a broker is in the ISR or among the eligible leader replicas.
func Electable(at meta.Replicas, node int32) bool {
	return slices.Contains(at.ISR, node) || slices.Contains(at.Eligible, node)
}
