package group

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// CommitRequest is an OffsetCommit or, with a Producer, a TxnOffsetCommit.
type CommitRequest struct {
	Group      string
	Identity   Identity
	Generation Generation // or the member epoch; NoGeneration for a client outside the group
	Epochs     bool       // OffsetCommit v9+, TxnOffsetCommit v6+: member epochs are valid, and an unknown group is ErrNotFound
	Producer   *Producer
	Retention  time.Duration // OffsetCommit v2 to v4: overrides the broker's retention if not 0
	Offsets    []Committed
}

// Commit is CommitOffsets for versions before 9.
func (c *Coordinator) Commit(id string, ident Identity, g Generation, all []Committed, w partition.Waiter) error {
	return c.CommitOffsets(CommitRequest{Group: id, Identity: ident, Generation: g, Offsets: all}, w)
}

// CommitOffsets validates the request against the group and commits its offsets atomically. It notifies w when they are
// durable, unless it returns an error. Transactional offsets take effect when Offsets.Marker commits the transaction.
// Errors: ErrUnknownMember, ErrIllegalGeneration, ErrRebalanceInProgress, ErrFencedInstance, ErrStaleEpoch,
// ErrUnsupportedVersion, ErrNotFound, ErrNotAvailable, ErrOffsetsSize, and engine errors such as ErrFencedProducer.
func (c *Coordinator) CommitOffsets(r CommitRequest, w partition.Waiter) error {
	for {
		e, open := c.groups.find(r.Group, false)
		switch {
		case !open:
			return ErrNotAvailable
		case e == nil && r.Generation >= 0 && c.Offsets.Has(r.Group):
			return fmt.Errorf("%w: group %q has offsets and no members", ErrUnknownMember, r.Group)
		case e == nil && r.Generation >= 0 && r.Epochs:
			return noGroup(ErrNotFound, r.Group)
		case e == nil && r.Generation >= 0:
			return noGroup(ErrIllegalGeneration, r.Group)
		case e == nil: // a simple consumer's group, which has only offsets
			return c.append(r, w)
		case e.lockLive():
			defer e.mu.Unlock()
			if e.closed {
				return ErrNotAvailable
			}
			if err := e.group.checkCommit(time.Now(), r); err != nil {
				return err
			}
			return c.append(r, w) // under the lock, so the generation cannot change between the check and the append
		}
	}
}

func (c *Coordinator) append(r CommitRequest, w partition.Waiter) error {
	if err := c.admitOffsets(r.Group, r.Offsets); err != nil {
		return err
	}
	if r.Producer != nil {
		return c.Offsets.txnCommit(r.Group, *r.Producer, r.Offsets, w)
	}
	return c.Offsets.commit(r.Group, r.Retention, r.Offsets, w)
}

// FetchRequest is one group of an OffsetFetch.
type FetchRequest struct {
	Group         string
	Member        string     // empty, with a negative epoch, up to v8 or for a client outside the group
	Epoch         Generation // the member epoch in a consumer group
	Partitions    []TopicPartition
	All           bool // fetch all committed offsets and ignore Partitions
	RequireStable bool // return ErrUnstable for partitions with pending transactional offsets
}

// FetchOffsets returns a group's committed offsets. An unknown group has none, which is not an error. Group-level
// errors: ErrUnknownMember, ErrStaleEpoch, ErrNotAvailable.
func (c *Coordinator) FetchOffsets(r FetchRequest) ([]Fetched, error) {
	e, open := c.groups.find(r.Group, false)
	if !open {
		return nil, ErrNotAvailable
	}
	if e != nil && (r.Member != "" || r.Epoch >= 0) {
		e.mu.Lock()
		err := e.group.checkFetch(r.Member, r.Epoch)
		e.mu.Unlock()
		if err != nil {
			return nil, fmt.Errorf("fetch offsets of group %q: %w", r.Group, err)
		}
	}
	if r.All {
		return c.Offsets.Fetch(r.Group, nil, r.RequireStable), nil
	}
	if r.Partitions == nil {
		r.Partitions = []TopicPartition{}
	}
	return c.Offsets.Fetch(r.Group, r.Partitions, r.RequireStable), nil
}
