package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// maxPerEntry bounds the partitions of an administrator's request that one metadata entry changes.
const maxPerEntry = 2000

// Reassignment gives a partition's target replicas. nil Brokers cancel the reassignment in progress.
type Reassignment struct {
	Topic     string
	Partition int32
	Brokers   []int32
}

// ReassignOptions apply to all reassignments of a request.
type ReassignOptions struct {
	KeepFactor bool // refuse those that change a replication factor
	Planned    bool // package placement has chosen the brokers, so they are no explicit placement (decisions.RecordRequest)
}

// Reassign starts reassignments. errs has the result of each: an error of package decisions, meta.ErrNoTopic or
// meta.ErrCapacity. Of two for one partition the last wins. err means that a decision could not be committed.
func (c *Controller) Reassign(ctx context.Context, all []Reassignment, how ReassignOptions) (errs []error, err error) {
	var admission decisions.MoveAdmission
	var accepted map[decisions.Partition][]int32 // in the current entry
	each := func(r decisions.Policy, i *meta.Image, n int) ([]meta.Change, error) {
		m := all[n]
		t, err := findTopic(i, m.Topic, m.Partition)
		if err != nil {
			return nil, err
		}
		at := t.Replicas.At(int(m.Partition))
		if factor := len(at.Brokers) - len(at.Adding); how.KeepFactor && m.Brokers != nil && len(m.Brokers) != factor {
			return nil, fmt.Errorf("%w: %s-%d has %d replicas, and the request does not allow changing that",
				decisions.ErrFactor, m.Topic, m.Partition, factor)
		}
		changes, err := r.Reassign(i, t, m.Partition, m.Brokers)
		if err == nil && m.Brokers == nil {
			c.autopilot.pause()
		}
		if err == nil {
			err = admission.Admit(r, i, at.Brokers, m.Brokers)
		}
		if err != nil {
			return nil, err
		}
		accepted[decisions.Partition{Topic: t.ID, Index: m.Partition}] = m.Brokers
		return changes, nil
	}
	errs = make([]error, len(all))
	for begin := 0; begin < len(all); begin += maxPerEntry {
		var before *meta.Image
		var records []meta.Change
		_, err := c.decide(ctx, "requested by an administrator", func(r decisions.Policy, i *meta.Image) ([]meta.Change, error) {
			before, accepted = i, map[decisions.Partition][]int32{}
			moves := decideSome(r, i, begin, errs, each)
			records = decisions.RecordRequest(i, accepted, !how.Planned)
			return slices.Concat(records, moves), nil // in this order, because they may take several entries
		})
		if err != nil {
			return nil, err
		}
		if len(records) > 0 {
			c.logPlacements(before, accepted)
		}
	}
	return errs, nil
}

// logPlacements logs what decisions.RecordRequest has changed since an image.
func (c *Controller) logPlacements(before *meta.Image, moved map[decisions.Partition][]int32) {
	i, pinned := c.o.Store.Image(), map[string]bool{}
	for p := range moved {
		if t := i.ByID.Get(p.Topic); t != nil && decisions.Pinned(t) && !decisions.Pinned(before.ByID.Get(p.Topic)) {
			pinned[t.Name] = true
		}
	}
	if len(pinned) > 0 {
		c.o.Logger.Info("pinned topics: a client has assigned their replicas, so the autopilot does not balance them",
			"topics", slices.Sorted(maps.Keys(pinned)))
	}
	if was, now := before.EmptiedBrokers(), i.EmptiedBrokers(); !slices.Equal(was, now) {
		c.o.Logger.Info("a reassignment has changed the emptied brokers, which the autopilot does not fill", "brokers", now, "before", was)
	}
}

// Election names a partition for a leader election.
type Election struct {
	Topic     string
	Partition int32
}

// Elect runs preferred leader elections, or unclean ones. errs and err are as for Reassign.
func (c *Controller) Elect(ctx context.Context, all []Election, unclean bool) (errs []error, err error) {
	return c.elect(ctx, all, unclean, "election requested by an administrator")
}

// Unregister removes a broker that is gone for good. Errors: those of decisions.Policy.Unregister.
func (c *Controller) Unregister(ctx context.Context, id int32) error {
	_, err := c.decide(ctx, fmt.Sprintf("broker %d was unregistered", id), func(r decisions.Policy, i *meta.Image) ([]meta.Change, error) {
		return r.Unregister(i, id, c.o.Factor)
	})
	c.Wake() // it may have been a voter
	return err
}

func findTopic(i *meta.Image, topic string, partition int32) (*meta.Topic, error) {
	t := i.Topics.Get(topic)
	if t == nil || partition < 0 || int(partition) >= t.Replicas.Len() {
		return nil, fmt.Errorf("%w: %s-%d", meta.ErrNoTopic, topic, partition)
	}
	return t, nil
}

// nthDecision makes one of many independent decisions.
type nthDecision func(r decisions.Policy, i *meta.Image, n int) ([]meta.Change, error)

// decideEach commits n independent decisions, many in one entry.
func (c *Controller) decideEach(ctx context.Context, reason string, n int, f nthDecision) ([]error, error) {
	errs := make([]error, n)
	for begin := 0; begin < n; begin += maxPerEntry {
		_, err := c.decide(ctx, reason, func(r decisions.Policy, i *meta.Image) ([]meta.Change, error) {
			return decideSome(r, i, begin, errs, f), nil
		})
		if err != nil {
			return nil, err
		}
	}
	return errs, nil
}

// decideSome makes the decisions of the entry that starts with begin, and sets their errs.
func decideSome(r decisions.Policy, i *meta.Image, begin int, errs []error, f nthDecision) (all []meta.Change) {
	for n := begin; n < min(begin+maxPerEntry, len(errs)); n++ {
		var changes []meta.Change
		changes, errs[n] = f(r, i, n)
		all = append(all, changes...)
	}
	return all
}
