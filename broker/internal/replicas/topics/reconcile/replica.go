package reconcile

import (
	"errors"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
)

// Replica is a broker's replica of one partition, which may be open or not.
type Replica interface {
	Role() *partition.Role // nil unless it is open
	Verdict() Verdict      // see Verdicts.InForce

	// Open opens or creates the log.
	Open(role partition.Role) error
	// Remove stops fetching, closes the replica and removes its log (engine.Engine.RemoveLog), if it has one. After an error
	// the replica is as open as it was.
	Remove(Removal) error

	// The other methods need an open replica.

	Log() LogState
	// PrepareToLead aligns the log with tiered storage. It returns ErrBehindBucket if the log must be removed first.
	PrepareToLead() error
	SetRole(role partition.Role)
	StartFetching(leader int32)
	// StopFetching returns when no more responses will be applied. It returns false while the log is still being
	// truncated, and the shell applies the partition again when that is done.
	StopFetching() bool
}

// Result is the outcome of Partition.
type Result struct {
	Offline error // why the replica cannot serve, or nil
	Changed bool  // it was added or removed, or its leader or leader epoch changed
}

// ErrTruncating marks a replica that keeps its old role until its truncation is done.
var ErrTruncating = errors.New("the log is still being truncated, which may be waiting for disk space")

// ErrBehindBucket means that a new leader's log has records, but does not continue the history in the bucket.
var ErrBehindBucket = errors.New("the log lacks uploaded records")

// Partition opens, updates or removes a broker's replica to match its assignment. minISR is at least
// decisions.EffectiveMinISR, and offline is from the previous Result. An error concerns the whole broker.
func Partition(r Replica, node int32, to meta.Replicas, minISR int, offline error) (Result, error) {
	now := apply(r, facts{at: to, node: node, standing: standingOf(to, node)}, minISR, offline)
	if errors.Is(now.Offline, engine.ErrFailed) || errors.Is(now.Offline, engine.ErrClosed) {
		return Result{}, now.Offline
	}
	return now, nil
}

// apply brings a replica into its new role, and then asks the gate whether its log may stay.
func apply(r Replica, f facts, minISR int, offline error) (now Result) {
	old, to := r.Role(), f.at
	role := partition.Role{
		Self: f.node, Leader: to.Leader, Epoch: to.Epoch, PartitionEpoch: to.PartitionEpoch, Replicas: to.Brokers, ISR: to.ISR,
		MinISR: minISR, Reassigning: len(to.Adding)+len(to.Removing) > 0,
	}

	switch {
	case f.standing == unassigned && old == nil && offline == nil:
		return now
	case f.standing == unassigned:
		return leave(r, f, role)

	case to.Leader == meta.NoBroker && errors.Is(offline, engine.ErrCorrupt):
		// It was reported offline. If it opened now, it would have no leader until this broker restarts.
		return Result{Offline: offline}

	case old == nil:
		if err := r.Open(role); errors.Is(err, engine.ErrCorrupt) {
			f.Corrupt, f.newLeader = true, true
			f.verdict = r.Verdict()
			if removal, ok := gate(f); ok {
				return startOver(r, role, removal)
			}
			return Result{Offline: err}
		} else if err != nil {
			// The broker lacks a resource. Only this replica goes offline, and the shell retries it.
			return Result{Offline: err}
		}
		now = Result{Offline: prepareToLead(r, role), Changed: true}
		f.newLeader = true

	default:
		now.Changed = role.LeaderChanged(old)
		f.newLeader = now.Changed || offline != nil
		if f.newLeader {
			// Stop fetching before the role changes, so that no response of an older epoch is applied after it.
			if !r.StopFetching() {
				return Result{Offline: ErrTruncating}
			}
			// After an error the replica keeps its old role.
			if err := prepareToLead(r, role); err != nil {
				return Result{Offline: err}
			}
		}
		r.SetRole(role)
	}

	f.LogState = r.Log()
	f.verdict = r.Verdict()
	if removal, ok := gate(f); ok {
		if !r.StopFetching() {
			return Result{Offline: ErrTruncating}
		}
		return startOver(r, role, removal)
	}
	if f.newLeader && role.Follows() {
		r.StartFetching(to.Leader)
	}
	return now
}

// leave removes a replica that is no longer assigned to the broker. If that fails, it stays offline, and the shell retries.
func leave(r Replica, f facts, role partition.Role) Result {
	if old := r.Role(); old != nil {
		// A leader resigns first, because setting the log aside takes a checkpoint and may fail.
		if old.Leads() {
			r.SetRole(role)
		}
		f.LogState = r.Log()
	}
	removal, _ := gate(f)
	return Result{Offline: r.Remove(removal), Changed: true}
}

// startOver removes a replica's log, and fetches it again. Without disk space for both copies the replica stays
// offline, and the shell retries.
func startOver(r Replica, role partition.Role, removal Removal) Result {
	err := r.Remove(removal)
	if err == nil {
		err = r.Open(role)
	}
	if err == nil {
		r.StartFetching(role.Leader)
	}
	return Result{Offline: err, Changed: true}
}

// prepareToLead aligns a new leader's log with tiered storage. It replaces a log that is behind the bucket (G5).
func prepareToLead(r Replica, role partition.Role) error {
	if !role.Leads() {
		return nil
	}
	if err := r.PrepareToLead(); !errors.Is(err, ErrBehindBucket) {
		return err
	}
	if err := r.Remove(ForBucket(r.Log())); err != nil {
		return err
	}
	if err := r.Open(role); err != nil {
		return err
	}
	return r.PrepareToLead()
}

// ClusterOf returns a function that describes an image for the replicas of a partition.
func ClusterOf(i *meta.Image) func(meta.Replicas) partition.Cluster {
	c := partition.Cluster{Holding: i.Level(meta.ReplicationVersion) >= 1, Demoted: i.DemotedBrokers(), Racks: map[int32]string{}}
	for id, b := range i.Registered {
		c.Racks[id] = b.Rack
		// A controller of 0.9 ignores the level, and so registers brokers that lack it. It would elect a crashed replica.
		c.Holding = c.Holding && b.Features[meta.ReplicationVersion].Max >= 1
	}
	return func(at meta.Replicas) partition.Cluster {
		c := c
		c.Awaited = decisions.AwaitsDemoted(at, c.Demoted)
		return c
	}
}

// Electable reports whether a broker is in the ISR or among the eligible leader replicas.
func Electable(at meta.Replicas, node int32) bool {
	return slices.Contains(at.ISR, node) || slices.Contains(at.Eligible, node)
}
