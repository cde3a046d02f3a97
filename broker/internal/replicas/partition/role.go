package partition

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// Role is a partition's state in the metadata, from one broker's point of view. It is immutable.
type Role struct {
	Self           int32
	Leader         int32       // -1 if the partition has no leader
	Epoch          batch.Epoch // leader epoch
	PartitionEpoch int32       // incremented by every change
	Replicas       []int32
	ISR            []int32
	MinISR         int  // the ISR size at which appends commit; it exceeds len(Replicas) only during a restore
	Reassigning    bool // replicas are being added or removed

	Deposed bool // the metadata names this broker as leader, but it has resigned and Leader is -1
}

// depose gives up this broker's leadership.
func (r *Role) depose() { r.Leader, r.Deposed = -1, true }

// Standalone returns the role of a broker that is not in a cluster.
func Standalone(epoch batch.Epoch) Role {
	return Role{Epoch: epoch, Replicas: []int32{0}, ISR: []int32{0}, MinISR: 1}
}

// Leads reports whether this broker is the leader.
func (r *Role) Leads() bool { return r.Leader == r.Self }

// NotLeaderError returns the error with which a non-leader rejects a leader's operations.
func (r *Role) NotLeaderError() error {
	if r.Deposed {
		return ErrDeposed
	}
	return ErrNotLeader
}

// Follows reports whether another broker is the leader.
func (r *Role) Follows() bool { return r.Leader >= 0 && r.Leader != r.Self }

// CheckFollows returns ErrNotLeader unless this broker is a follower in the given leader epoch.
func (r *Role) CheckFollows(epoch batch.Epoch) error {
	if r.Epoch != epoch || r.Leads() {
		return fmt.Errorf("%w: the response is from leader epoch %d, the current epoch is %d", ErrNotLeader, epoch, r.Epoch)
	}
	return nil
}

// LeaderChanged reports whether the leader or its epoch differs from old's. If so, fetch responses for old must not be
// applied once r is set.
func (r *Role) LeaderChanged(old *Role) bool { return r.Epoch != old.Epoch || r.Leader != old.Leader }

// newer reports whether r supersedes o. MinISR may change without a new partition epoch.
func (r *Role) newer(o *Role) bool {
	switch {
	case r.Epoch != o.Epoch:
		return r.Epoch > o.Epoch
	case r.PartitionEpoch != o.PartitionEpoch:
		return r.PartitionEpoch > o.PartitionEpoch
	}
	return r.MinISR != o.MinISR
}

// effectiveMinISR returns MinISR, but at least 1.
func (r *Role) effectiveMinISR() int { return max(r.MinISR, 1) }

// HasMinISR reports whether the ISR is large enough to commit records.
func (r *Role) HasMinISR() bool { return len(r.ISR) >= r.effectiveMinISR() }

// fullISR reports whether all replicas are in the ISR.
func (r *Role) fullISR() bool {
	return !slices.ContainsFunc(r.Replicas, func(b int32) bool { return !r.inSync(b) })
}

func (r *Role) inSync(broker int32) bool { return slices.Contains(r.ISR, broker) }
