package decisions

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
	"github.com/streambus/streambus/engine/batch"
)

// The metadata records an unclean election in the leader epoch, which it raises to the next multiple of uncleanEpochs.
// Every log stores its records' epochs, so a replica that was down meanwhile can tell which of them the election may
// have voided, and brokers of older releases carry the record without knowing it.
const (
	uncleanEpochs = meta.UncleanEpochs
	// lastUncleanEpoch leaves the other half of the range to clean elections. From here on, every election counts as
	// unclean.
	lastUncleanEpoch = 1 << 30
)

// LastUnclean returns the leader epoch of a partition's last unclean election, given its current epoch; 0 if it had
// none. Records of older epochs may be truncated although they were committed.
func LastUnclean(current batch.Epoch) batch.Epoch {
	if current >= lastUncleanEpoch {
		return current
	}
	return current - current%uncleanEpochs
}

// uncleanEpoch returns the leader epoch of an unclean election.
func uncleanEpoch(current batch.Epoch) batch.Epoch {
	if current >= lastUncleanEpoch {
		return current + 1
	}
	return LastUnclean(current) + uncleanEpochs
}

// ProtectsCommitted reports whether a follower must keep committed records that its leader lacks (C8).
func (r Policy) ProtectsCommitted(i *meta.Image, p Partition) bool {
	t := i.ByID.Get(p.Topic)
	return t != nil && !r.Unclean(t)
}

// Objection is a follower's refusal to truncate committed records.
type Objection struct {
	Leadership              // the leader's epoch
	Diverges   batch.Offset // where the leader's log stops matching
}

// Disputed returns the partitions of objections that are still current, under their leaders. Depose needs a Survey of
// them.
func Disputed(i *meta.Image, all []Objection) map[int32][]Leadership {
	out := map[int32][]Leadership{}
	for _, o := range all {
		if t, ok := o.current(i); ok && t.Replicas.At(int(o.Index)).Leader != meta.NoBroker {
			at := t.Replicas.At(int(o.Index))
			out[at.Leader] = append(out[at.Leader], LeadershipOf(o.Partition, at))
		}
	}
	return out
}

// Depose takes leadership and eligibility from leaders that lack committed records of a follower. If no other replica
// is eligible, that follower becomes so. conflicts are the objections that it rejects, because the leader has committed
// other records at those offsets: either choice would lose some, so it is the operator's. Errors: ErrNotRegistered.
func (r Policy) Depose(i *meta.Image, id int32, epoch int64, all []Objection) (changes []meta.Change, conflicts []Objection, err error) {
	if _, err := find(i, id, epoch); err != nil {
		return nil, nil, err
	}
	c := r.on(i)
	for _, o := range all {
		t, ok := o.current(i)
		if !ok {
			continue
		}
		at := t.Replicas.At(int(o.Index))
		switch leader, surveyed := r.Survey.logs[LeadershipOf(o.Partition, at)][at.Leader]; {
		case !surveyed || at.Leader == id || !slices.Contains(at.Brokers, id):
		case leader.Committed > o.Diverges:
			conflicts = append(conflicts, o)
		default:
			at.ISR = placement.Without(at.ISR, at.Leader)
			if slices.Contains(at.ISR, id) {
				at.Leader = id
			} else if len(at.ISR)+len(at.Eligible) == 0 {
				at.Eligible = []int32{id}
			}
			c.set(t, o.Index, at)
		}
	}
	return c.changes(), conflicts, nil
}
