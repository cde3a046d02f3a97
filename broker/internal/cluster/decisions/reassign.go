package decisions

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/engine/batch"
)

var (
	// ErrAssignment maps to Kafka's INVALID_REPLICA_ASSIGNMENT.
	ErrAssignment = errors.New("invalid replica assignment")
	// ErrNoReassignment maps to Kafka's NO_REASSIGNMENT_IN_PROGRESS.
	ErrNoReassignment = errors.New("no reassignment is in progress")
	// ErrNoElection maps to Kafka's ELECTION_NOT_NEEDED.
	ErrNoElection = errors.New("an election is not needed")
	// ErrNoPreferred maps to Kafka's PREFERRED_LEADER_NOT_AVAILABLE.
	ErrNoPreferred = errors.New("the preferred leader is not available")
	// ErrNoLeader maps to Kafka's ELIGIBLE_LEADERS_NOT_AVAILABLE.
	ErrNoLeader = errors.New("no replica can lead")
)

// MaxTransfers bounds the partitions whose leadership moves in one step, since their producers pause meanwhile.
const MaxTransfers = 250

// CheckReplicas validates the replica assignment of a partition that is now on the brokers current, if it exists.
// Errors: ErrAssignment.
func CheckReplicas(i *meta.Image, brokers []int32, current ...int32) error {
	if len(brokers) == 0 || len(brokers) > meta.MaxReplicas {
		return fmt.Errorf("%w: %d replicas; there must be from 1 to %d", ErrAssignment, len(brokers), meta.MaxReplicas)
	}
	for n, b := range brokers {
		switch {
		case slices.Contains(brokers[:n], b):
			return fmt.Errorf("%w: broker %d is named twice", ErrAssignment, b)
		case i.Registered[b] == nil:
			return fmt.Errorf("%w: there is no broker %d", ErrAssignment, b)
		case i.Demoted(b) && !slices.Contains(current, b) && !needsDemoted(i, len(brokers)):
			return fmt.Errorf("%w: broker %d is demoted; `streambus cluster promote %[2]d` lets it take replicas", ErrAssignment, b)
		case i.HasCordon(b) && !slices.Contains(current, b):
			return fmt.Errorf("%w: broker %d is cordoned; `streambus cluster uncordon %[2]d` lets it take replicas", ErrAssignment, b)
		}
	}
	return nil
}

// Reassign starts a reassignment to these brokers; nil cancels the one in progress. A leader that is being removed
// keeps leading until all target replicas are in sync and it has transferred its leadership (AwaitingTransfer). Errors:
// ErrAssignment, ErrNoReassignment.
func (r Policy) Reassign(i *meta.Image, t *meta.Topic, partition int32, brokers []int32) ([]meta.Change, error) {
	at := t.Replicas.At(int(partition))
	original, cancel := minus(at.Brokers, at.Adding), brokers == nil
	if cancel {
		if len(at.Adding) == 0 && len(at.Removing) == 0 {
			return nil, fmt.Errorf("%w: %s-%d", ErrNoReassignment, t.Name, partition)
		}
		if !slices.ContainsFunc(original, func(b int32) bool { return slices.Contains(at.ISR, b) || slices.Contains(at.Eligible, b) }) {
			return nil, fmt.Errorf("%w: none of the original replicas of %s-%d is in sync any more", ErrAssignment, t.Name, partition)
		}
		brokers = original
	} else if err := CheckReplicas(i, brokers, at.Brokers...); err != nil {
		return nil, err
	}
	c, abandoned := r.on(i), minus(at.Adding, brokers)
	needed := !cancel || c.noneIntact(t, partition, brokers, false)
	at.Adding, at.Removing = minus(brokers, original), minus(original, brokers)
	for _, b := range abandoned { // it may be the only complete replica so far, so it is removed only at the end
		if b == at.Leader || needed && (slices.Contains(at.ISR, b) || slices.Contains(at.Eligible, b)) {
			at.Adding, at.Removing = append(at.Adding, b), append(at.Removing, b)
		}
	}
	at.Brokers = append(slices.Clone(brokers), at.Removing...)
	c.set(t, partition, at)
	return c.changes(), nil
}

// MoveAdmission checks the reassignments of one decision against the brokers' capacities. The zero value is ready for use.
type MoveAdmission struct {
	image *meta.Image
	added map[int32]int // replicas that image lacks
}

// Admit counts a move of a partition between two sets of brokers, if the new ones have room for it beside the moves
// admitted under the same image. A replica that leaves frees its room only once it is deleted. Errors: meta.ErrCapacity.
func (a *MoveAdmission) Admit(r Policy, i *meta.Image, from, to []int32) error {
	if a.image != i {
		a.image, a.added = i, map[int32]int{}
	}
	with := map[int32]int{}
	for _, id := range minus(to, from) {
		with[id] = a.added[id] + 1
	}
	if err := i.CheckReplicas(with, r.Reported.Overflow); err != nil {
		return err
	}
	maps.Copy(a.added, with)
	return nil
}

// minus returns the elements of a that are not in b.
func minus(a, b []int32) []int32 { return placement.Without(a, b...) }

// targetInSync reports whether a reassignment is in progress and all of its target replicas are in the ISR.
func targetInSync(at meta.Replicas) bool {
	return len(at.Adding)+len(at.Removing) > 0 && len(minus(minus(at.Brokers, at.Removing), at.ISR)) == 0
}

// canFinish reports whether the target replicas of a reassignment are in sync and include the leader.
func canFinish(at meta.Replicas) bool {
	return targetInSync(at) && !slices.Contains(at.Removing, at.Leader)
}

// finish completes a reassignment if it can.
func finish(at meta.Replicas) meta.Replicas {
	if canFinish(at) {
		at.Brokers, at.ISR, at.Adding, at.Removing = minus(at.Brokers, at.Removing), minus(at.ISR, at.Removing), nil, nil
	}
	return at
}

// AwaitingTransfer returns up to most partitions whose reassignment needs only a leadership transfer to complete.
func (r Policy) AwaitingTransfer(i *meta.Image, most int) (out []Partition) {
	c := r.on(i)
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas.All() {
			if len(out) < most && targetInSync(at) && !canFinish(at) && !c.keepsRemoved(t, int32(p), at) {
				out = append(out, Partition{t.ID, int32(p)})
			}
		}
	}
	return out
}

// Elect makes the preferred replica the leader. With unclean it gives an offline partition any live replica, which
// loses the records that only others have. Errors: ErrNoElection, ErrNoPreferred, ErrNoLeader.
func (r Policy) Elect(i *meta.Image, t *meta.Topic, partition int32, unclean bool) ([]meta.Change, error) {
	at, c := t.Replicas.At(int(partition)), r.on(i)
	switch preferred := c.preferred(at); {
	case unclean && at.Leader != meta.NoBroker, !unclean && at.Leader == preferred:
		return nil, fmt.Errorf("%w: broker %d leads %s-%d", ErrNoElection, at.Leader, t.Name, partition)
	case unclean:
		c.policy.Unclean = func(*meta.Topic) bool { return true }
	case c.fitness(preferred) == slow && c.fitness(at.Leader) >= slow && !slices.Contains(at.Removing, at.Leader):
		return nil, fmt.Errorf("%w: broker %d is demoted", ErrNoPreferred, preferred)
	case !c.alive(preferred) || !slices.Contains(at.ISR, preferred):
		return nil, fmt.Errorf("%w: broker %d is not in the ISR of %s-%d", ErrNoPreferred, preferred, t.Name, partition)
	case c.exhausted(preferred) && !slices.Contains(at.Removing, at.Leader):
		return nil, fmt.Errorf("%w: broker %d is out of disk space or file descriptors", ErrNoPreferred, preferred)
	default:
		at.Leader = preferred
	}
	c.set(t, partition, at)
	if len(c.order) == 0 {
		return nil, fmt.Errorf("%w %s-%d: brokers %v are down", ErrNoLeader, t.Name, partition, at.Brokers)
	}
	return c.changes(), nil
}

// Imbalanced returns up to most partitions that their preferred replica could lead and does not. A broker regains
// leadership only when it is in all its ISRs, so that it does not serve clients while it catches up. A replica that
// conflicts with its leader never catches up, and does not count. A demoted or flapping broker regains none.
func (r Policy) Imbalanced(i *meta.Image, most int) (out []Partition) {
	c := r.on(i)
	behind := map[int32]bool{}
	for id := range i.Registered {
		behind[id] = i.Demoted(id) || r.Reported.Brokers[id].Flapping
	}
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas.All() {
			if at.Leader == meta.NoBroker { // there is no leader to catch up with
				continue
			}
			for _, b := range minus(minus(at.Brokers, at.Adding), at.ISR) {
				behind[b] = behind[b] || !r.Reported.Conflicts[Replica{Partition{t.ID, int32(p)}, b}]
			}
		}
	}
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas.All() {
			preferred := at.Brokers[0]
			if len(out) < most && at.Leader != preferred && slices.Contains(at.ISR, preferred) && !behind[preferred] &&
				c.alive(preferred) && !c.exhausted(preferred) {
				out = append(out, Partition{t.ID, int32(p)})
			}
		}
	}
	return out
}

// Leadership is a partition in one leader epoch.
type Leadership struct {
	Partition
	Epoch batch.Epoch
	Until int32 // the partition epoch at which it expires; 0: it lasts for the whole leader epoch
}

// LeadershipOf returns a Leadership that expires with the partition's next change.
func LeadershipOf(p Partition, at meta.Replicas) Leadership {
	return Leadership{p, at.Epoch, at.PartitionEpoch + 1}
}

// current returns the partition's topic, and whether the Leadership is still valid.
func (p Leadership) current(i *meta.Image) (t *meta.Topic, ok bool) {
	if t = i.ByID.Get(p.Topic); t == nil || p.Index < 0 || int(p.Index) >= t.Replicas.Len() {
		return nil, false
	}
	at := t.Replicas.At(int(p.Index))
	return t, at.Epoch == p.Epoch && (p.Until == 0 || at.PartitionEpoch < p.Until)
}

// Resign moves a broker's leadership to other in-sync replicas; it stays in the ISR. Partitions that it no longer
// leads, or that no other replica can lead, are left alone. Errors: ErrNotRegistered.
func (r Policy) Resign(i *meta.Image, id int32, epoch int64, all []Leadership) ([]meta.Change, error) {
	return r.ResignTo(i, id, epoch, all, meta.NoBroker)
}

// ResignTo is Resign in favour of one broker, or of any if that is meta.NoBroker.
func (r Policy) ResignTo(i *meta.Image, id int32, epoch int64, all []Leadership, to int32) ([]meta.Change, error) {
	if _, err := find(i, id, epoch); err != nil {
		return nil, err
	}
	c := r.on(i)
	for _, p := range all {
		t, ok := p.current(i)
		if !ok || t.Replicas.At(int(p.Index)).Leader != id {
			continue
		}
		at := t.Replicas.At(int(p.Index))
		successors := slices.DeleteFunc(placement.Without(at.ISR, id), func(b int32) bool { return to != meta.NoBroker && b != to })
		if next := c.first(at.Brokers, successors); next != meta.NoBroker {
			at.Leader = next
			c.set(t, p.Index, at)
		}
	}
	return c.changes(), nil
}
