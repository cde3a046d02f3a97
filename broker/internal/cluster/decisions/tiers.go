package decisions

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// ErrPointer rejects a pointer commit.
var ErrPointer = errors.New("the pointer commit was rejected")

// PointerOp is the kind of a PointerCommit.
type PointerOp int8

// The kinds of commits. Their numbers are part of the inter-broker protocol.
const (
	// Extend installs a manifest that was built on Base. The start and the end do not decrease.
	Extend PointerOp = 1
	// AdvanceStart deletes the records below Pointer.Start. It needs neither the bucket nor Base.
	AdvanceStart PointerOp = 2
	// Replace is Extend for a compacted log that has diverged from the bucket. The end may decrease.
	Replace PointerOp = 3
	// Disable drops the partition's remote records.
	Disable PointerOp = 4
)

// PointerCommit is a leader's request to change its partition's pointer.
type PointerCommit struct {
	meta.TierKey
	Op      PointerOp
	Epoch   batch.Epoch // the leader epoch in which it was made
	Base    meta.Stamp  // the pointer's manifest when the upload began
	Pointer meta.Pointer
}

// CommitPointers applies the commits that come from the current leader epoch and build on the current manifest, in
// order (C6). errs has ErrPointer for the others. It also serves a standalone broker.
func CommitPointers(i *meta.Image, all []PointerCommit) (changes []meta.Change, errs []error) {
	errs = make([]error, len(all))
	pointers := i.Tiers.Pointers
	for n, c := range all {
		old, exists := pointers.Lookup(c.TierKey)
		next, err := c.apply(i, old, exists && !old.Disabled)
		if err != nil {
			errs[n] = fmt.Errorf("%w: %w", ErrPointer, err)
		} else if next != old || !exists {
			pointers, changes = pointers.With(c.TierKey, next), append(changes, meta.SetPointer(c.TierKey, next))
		}
	}
	return changes, errs
}

// LeaderEpoch returns a partition's leader epoch, in a cluster or on a standalone broker.
func LeaderEpoch(i *meta.Image, t *meta.Topic, partition int32) batch.Epoch {
	if t.Replicas.Len() == 0 {
		return i.Epoch(t)
	}
	return t.Replicas.At(int(partition)).Epoch
}

// apply returns the pointer after the commit. live says that old describes remote records.
func (c PointerCommit) apply(i *meta.Image, old meta.Pointer, live bool) (meta.Pointer, error) {
	t, next := i.ByID.Get(c.Topic), c.Pointer
	switch {
	case !i.Tiered():
		return old, errors.New("tiered storage is not enabled in the cluster")
	case t == nil || c.Partition < 0 || int(c.Partition) >= t.Partitions:
		return old, fmt.Errorf("no partition %d of topic %v", c.Partition, c.Topic)
	case c.Epoch != LeaderEpoch(i, t, c.Partition):
		return old, fmt.Errorf("leader epoch %d has ended", c.Epoch)
	case next.Start < 0:
		return old, fmt.Errorf("negative start offset %d", next.Start)
	}
	switch c.Op {
	case AdvanceStart:
		if !live {
			old = meta.Pointer{Manifest: old.Manifest, LastEpoch: batch.NoEpoch}
		}
		return startAt(old, next.Start), nil
	case Disable: // a new sequence number, so that no upload in progress can commit and its objects are collected
		return meta.Pointer{Manifest: meta.Stamp{Epoch: c.Epoch, Sequence: old.Manifest.Sequence + 1}, Disabled: true}, nil
	case Extend, Replace:
	default:
		return old, fmt.Errorf("unknown operation %d", c.Op)
	}
	switch {
	case i.Tiers.Backup.Detached:
		return old, errors.New("the cluster is detached from its bucket")
	case c.Base != old.Manifest:
		return old, fmt.Errorf("it builds on manifest %v, and the current one is %v", c.Base, old.Manifest)
	case next.Manifest.Epoch != c.Epoch || next.Manifest.Sequence != c.Base.Sequence+1 || next.End < next.Start || next.Disabled:
		return old, fmt.Errorf("invalid pointer %+v", next)
	case !live:
		return next, nil
	}
	if next = startAt(next, old.Start); next.End < old.End && c.Op == Extend { // the start may have advanced meanwhile
		return old, fmt.Errorf("the end would decrease from %d to %d", old.End, next.End)
	}
	return next, nil
}

// startAt advances a pointer's start, and its end if records are deleted before their upload.
func startAt(p meta.Pointer, start batch.Offset) meta.Pointer {
	if p.Start = max(p.Start, start); p.End < p.Start {
		p.End, p.LastEpoch = p.Start, batch.NoEpoch
	}
	return p
}
