package decisions

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// ErrStale rejects a proposal that is based on an older state or comes from a broker that is not the leader.
var ErrStale = errors.New("stale ISR proposal")

// Partition identifies a partition.
type Partition struct {
	Topic meta.UUID
	Index int32
}

// Compare orders partitions by topic ID, and then by index.
func (p Partition) Compare(o Partition) int {
	return cmp.Or(bytes.Compare(p.Topic[:], o.Topic[:]), cmp.Compare(p.Index, o.Index))
}

// Proposal is a leader's request for a new ISR (Kafka: AlterPartition).
type Proposal struct {
	Partition
	Epoch          batch.Epoch // the leader epoch in which it was made
	PartitionEpoch int32
	ISR            []int32
}

// Alter applies the proposals of a leader that match the metadata. errs has ErrStale for the others. err is
// ErrNotRegistered.
func (r Policy) Alter(i *meta.Image, leader int32, epoch int64, all []Proposal) (changes []meta.Change, errs []error, err error) {
	if _, err := find(i, leader, epoch); err != nil {
		return nil, nil, err
	}
	c, errs := r.on(i), make([]error, len(all))
	seen := map[Partition]bool{}
	for n, p := range all {
		if seen[p.Partition] {
			errs[n] = fmt.Errorf("%w: the partition is proposed twice", ErrStale)
			continue
		}
		seen[p.Partition] = true
		errs[n] = c.alter(leader, p)
	}
	return c.changes(), errs, nil
}

func (c *change) alter(leader int32, p Proposal) error {
	t := c.image.ByID.Get(p.Topic)
	if t == nil || p.Index < 0 || int(p.Index) >= t.Replicas.Len() {
		return fmt.Errorf("%w: no partition %d of topic %v", ErrStale, p.Index, p.Topic)
	}
	at := t.Replicas.At(int(p.Index))
	switch {
	case at.Leader != leader || at.Epoch != p.Epoch || at.PartitionEpoch != p.PartitionEpoch:
		return fmt.Errorf("%w: the leader of %s-%d is broker %d in epoch %d, version %d", ErrStale, t.Name, p.Index,
			at.Leader, at.Epoch, at.PartitionEpoch)
	case !slices.Contains(p.ISR, leader):
		return fmt.Errorf("%w: the proposed ISR of %s-%d lacks the leader", ErrStale, t.Name, p.Index)
	}
	for n, b := range p.ISR {
		if !slices.Contains(at.Brokers, b) || !c.alive(b) || slices.Contains(p.ISR[:n], b) {
			return fmt.Errorf("%w: broker %d is not eligible for the ISR of %s-%d", ErrStale, b, t.Name, p.Index)
		}
	}
	at.Eligible = append(slices.Clone(at.Eligible),
		slices.DeleteFunc(slices.Clone(at.ISR), func(b int32) bool { return slices.Contains(p.ISR, b) })...)
	at.ISR = p.ISR
	at.PartitionEpoch++ // even if the ISR is the same: this invalidates earlier proposals still in flight
	c.set(t, p.Index, at)
	return nil
}
