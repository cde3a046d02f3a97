package control

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/engine/batch"
)

// ErrStale: a proposal was made on an older state, or by who does not lead; the newest metadata says more.
var ErrStale = errors.New("the partition has changed since")

// Partition names one.
type Partition struct {
	Topic meta.UUID
	Index int32
}

// Proposal is who should be in sync, as a leader sees it.
type Proposal struct {
	Partition
	Epoch   batch.Epoch // of the role that it was made in
	Version int32
	ISR     []int32
}

// Alter takes proposals of a leader. Those that fit the metadata are carried out, and the errors say which did not: ErrStale. err is
// ErrNotRegistered.
func (r Rules) Alter(i *meta.Image, leader int32, epoch int64, all []Proposal) (changes []meta.Change, errs []error, err error) {
	if _, err := find(i, leader, epoch); err != nil {
		return nil, nil, err
	}
	c, errs := r.on(i), make([]error, len(all))
	seen := map[Partition]bool{}
	for n, p := range all {
		if seen[p.Partition] {
			errs[n] = fmt.Errorf("%w: it is proposed twice", ErrStale)
			continue
		}
		seen[p.Partition] = true
		errs[n] = c.alter(leader, p)
	}
	return c.changes(), errs, nil
}

func (c *change) alter(leader int32, p Proposal) error {
	t := c.image.ByID.Get(p.Topic)
	if t == nil || p.Index < 0 || int(p.Index) >= len(t.Replicas) {
		return fmt.Errorf("%w: there is no partition %d of %v", ErrStale, p.Index, p.Topic)
	}
	at := t.Replicas[p.Index]
	switch {
	case at.Leader != leader || at.Epoch != p.Epoch || at.PartitionEpoch != p.Version:
		return fmt.Errorf("%w: %s-%d is led by broker %d in epoch %d, version %d", ErrStale, t.Name, p.Index, at.Leader, at.Epoch, at.PartitionEpoch)
	case !slices.Contains(p.ISR, leader):
		return fmt.Errorf("%w: the leader of %s-%d leaves itself out", ErrStale, t.Name, p.Index)
	}
	for n, b := range p.ISR {
		if !slices.Contains(at.Brokers, b) || !c.alive(b) || slices.Contains(p.ISR[:n], b) {
			return fmt.Errorf("%w: broker %d cannot be in sync with %s-%d now", ErrStale, b, t.Name, p.Index)
		}
	}
	at.Eligible = append(slices.Clone(at.Eligible), slices.DeleteFunc(slices.Clone(at.ISR), func(b int32) bool { return slices.Contains(p.ISR, b) })...)
	at.ISR = p.ISR
	at.PartitionEpoch++ // also if it changes nothing: what was proposed before, and is on its way, is void from now on
	c.set(t, p.Index, at)
	return nil
}
