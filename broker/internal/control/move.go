package control

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine/batch"
)

var (
	// ErrAssignment: replicas that cannot be (Kafka: INVALID_REPLICA_ASSIGNMENT).
	ErrAssignment = errors.New("invalid replica assignment")
	// ErrNoMove: nothing is under way that could be called off (Kafka: NO_REASSIGNMENT_IN_PROGRESS).
	ErrNoMove = errors.New("the partition is not being moved")
	// ErrNoElection: the leader is who it should be (Kafka: ELECTION_NOT_NEEDED).
	ErrNoElection = errors.New("an election is not needed")
	// ErrNoPreferred: the preferred leader cannot lead now (Kafka: PREFERRED_LEADER_NOT_AVAILABLE).
	ErrNoPreferred = errors.New("the preferred leader is not available")
	// ErrNoLeader: nobody can lead (Kafka: ELIGIBLE_LEADERS_NOT_AVAILABLE).
	ErrNoLeader = errors.New("no replica can lead")
)

// MaxTransfers bounds the partitions whose leadership moves in one step, since their producers pause meanwhile.
const MaxTransfers = 250

// CheckReplicas says whether a partition could be on these brokers. Errors: ErrAssignment.
func CheckReplicas(i *meta.Image, brokers []int32) error {
	if len(brokers) == 0 || len(brokers) > meta.MaxReplicas {
		return fmt.Errorf("%w: %d replicas; there must be from 1 to %d", ErrAssignment, len(brokers), meta.MaxReplicas)
	}
	for n, b := range brokers {
		switch {
		case slices.Contains(brokers[:n], b):
			return fmt.Errorf("%w: broker %d is named twice", ErrAssignment, b)
		case i.Registered[b] == nil:
			return fmt.Errorf("%w: there is no broker %d", ErrAssignment, b)
		}
	}
	return nil
}

// Move begins to move a partition to these brokers; nil calls off a move that is under way. A leader that is to let go of the partition leads until
// all others have everything, and has handed it over (Due). Errors: ErrAssignment, ErrNoMove.
func (r Rules) Move(i *meta.Image, t *meta.Topic, partition int32, brokers []int32) ([]meta.Change, error) {
	at := t.Replicas[partition]
	was, off := minus(at.Brokers, at.Adding), brokers == nil
	if off {
		if len(at.Adding) == 0 && len(at.Removing) == 0 {
			return nil, fmt.Errorf("%w: %s-%d", ErrNoMove, t.Name, partition)
		}
		if !slices.ContainsFunc(was, func(b int32) bool { return slices.Contains(at.ISR, b) || slices.Contains(at.Eligible, b) }) {
			return nil, fmt.Errorf("%w: of the brokers that had %s-%d none has all of it any more", ErrAssignment, t.Name, partition)
		}
		brokers = was
	} else if err := CheckReplicas(i, brokers); err != nil {
		return nil, err
	}
	came := minus(at.Adding, brokers)
	at.Adding, at.Removing = minus(brokers, was), minus(was, brokers)
	for _, b := range came { // nobody else may have everything yet: it goes with the others
		if b == at.Leader || !off && (slices.Contains(at.ISR, b) || slices.Contains(at.Eligible, b)) {
			at.Adding, at.Removing = append(at.Adding, b), append(at.Removing, b)
		}
	}
	at.Brokers = append(slices.Clone(brokers), at.Removing...)
	c := r.on(i)
	c.set(t, partition, at)
	return c.changes(), nil
}

// minus are the ones of a that are not in b.
func minus(a, b []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(a), func(x int32) bool { return slices.Contains(b, x) })
}

// arrived says that all that are to have a partition after its move are in sync.
func arrived(at meta.Replicas) bool {
	return len(at.Adding)+len(at.Removing) > 0 && len(minus(minus(at.Brokers, at.Removing), at.ISR)) == 0
}

// finish ends a move when all that are to have the partition are in sync, and one of them leads: the others let go of it.
func finish(at meta.Replicas) meta.Replicas {
	if arrived(at) && !slices.Contains(at.Removing, at.Leader) {
		at.Brokers, at.ISR, at.Adding, at.Removing = minus(at.Brokers, at.Removing), minus(at.ISR, at.Removing), nil, nil
	}
	return at
}

// Due are partitions that have moved but for their leader: it has to hand them over, which ends the move.
func (r Rules) Due(i *meta.Image, most int) (out []Partition) {
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas {
			if len(out) < most && arrived(at) && slices.Contains(at.Removing, at.Leader) {
				out = append(out, Partition{t.ID, int32(p)})
			}
		}
	}
	return out
}

// Elect has the preferred broker lead a partition, or, if unclean says so, any that is there: what only others have is lost then. Errors:
// ErrNoElection, ErrNoPreferred, ErrNoLeader.
func (r Rules) Elect(i *meta.Image, t *meta.Topic, partition int32, unclean bool) ([]meta.Change, error) {
	at, c := t.Replicas[partition], r.on(i)
	switch preferred := c.preferred(at); {
	case unclean && at.Leader != meta.NoBroker, !unclean && at.Leader == preferred:
		return nil, fmt.Errorf("%w: broker %d leads %s-%d", ErrNoElection, at.Leader, t.Name, partition)
	case unclean:
		c.rules.Unclean = func(*meta.Topic) bool { return true }
	case !c.alive(preferred) || !slices.Contains(at.ISR, preferred):
		return nil, fmt.Errorf("%w: broker %d is not in sync with %s-%d", ErrNoPreferred, preferred, t.Name, partition)
	case c.exhausted(preferred) && !slices.Contains(at.Removing, at.Leader):
		return nil, fmt.Errorf("%w: broker %d is out of disk space or file descriptors", ErrNoPreferred, preferred)
	default:
		at.Leader = preferred
	}
	c.set(t, partition, at)
	if len(c.order) == 0 {
		return nil, fmt.Errorf("%w %s-%d: brokers %v are not there", ErrNoLeader, t.Name, partition, at.Brokers)
	}
	return c.changes(), nil
}

// Astray are partitions that their preferred broker does not lead, and could. A broker gets its own back only when it is in sync with all of them,
// so that it does not serve while it still copies.
func (r Rules) Astray(i *meta.Image, most int) (out []Partition) {
	c := r.on(i)
	behind := map[int32]bool{}
	for t := range i.Topics.Values() {
		for _, at := range t.Replicas {
			if at.Leader == meta.NoBroker { // there is nobody to catch up with
				continue
			}
			for _, b := range minus(minus(at.Brokers, at.Adding), at.ISR) {
				behind[b] = true
			}
		}
	}
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas {
			preferred := at.Brokers[0]
			if len(out) < most && at.Leader != preferred && slices.Contains(at.ISR, preferred) && !behind[preferred] &&
				c.alive(preferred) && !c.exhausted(preferred) {
				out = append(out, Partition{t.ID, int32(p)})
			}
		}
	}
	return out
}

// Term is a partition in the epoch of one leader.
type Term struct {
	Partition
	Epoch batch.Epoch
	Until int32 // the version from which on it is void; 0: it is good for all of the epoch
}

// TermOf is a partition as it is now, until anything about it changes.
func TermOf(p Partition, at meta.Replicas) Term { return Term{p, at.Epoch, at.PartitionEpoch + 1} }

// goesOn gives the topic of a term, unless that is over.
func (p Term) goesOn(i *meta.Image) (t *meta.Topic, ok bool) {
	if t = i.ByID.Get(p.Topic); t == nil || p.Index < 0 || int(p.Index) >= len(t.Replicas) {
		return nil, false
	}
	at := t.Replicas[p.Index]
	return t, at.Epoch == p.Epoch && (p.Until == 0 || at.PartitionEpoch < p.Until)
}

// Resign has others lead partitions that a broker leads. It stays in sync with them. What it does not lead any more, or nobody else can lead, stays
// as it is. Errors: ErrNotRegistered.
func (r Rules) Resign(i *meta.Image, id int32, epoch int64, all []Term) ([]meta.Change, error) {
	if _, err := find(i, id, epoch); err != nil {
		return nil, err
	}
	c := r.on(i)
	for _, p := range all {
		t, ok := p.goesOn(i)
		if !ok || t.Replicas[p.Index].Leader != id {
			continue
		}
		at := t.Replicas[p.Index]
		if next := c.first(at.Brokers, without(at.ISR, id)); next != meta.NoBroker {
			at.Leader = next
			c.set(t, p.Index, at)
		}
	}
	return c.changes(), nil
}
