package controller

import (
	"context"
	"fmt"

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

// Reassign starts reassignments. errs has the result of each: an error of package decisions, meta.ErrNoTopic or
// meta.ErrCapacity. Of two for one partition the last wins. err means that a decision could not be committed.
func (c *Controller) Reassign(ctx context.Context, all []Reassignment, keepFactor bool) (errs []error, err error) {
	var admission decisions.MoveAdmission
	return c.decideEach(ctx, "requested by an administrator", len(all), func(r decisions.Policy, i *meta.Image, n int) ([]meta.Change, error) {
		m := all[n]
		t, err := findTopic(i, m.Topic, m.Partition)
		if err != nil {
			return nil, err
		}
		at := t.Replicas[m.Partition]
		if factor := len(at.Brokers) - len(at.Adding); keepFactor && m.Brokers != nil && len(m.Brokers) != factor {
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
		return changes, nil
	})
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
	if t == nil || partition < 0 || int(partition) >= len(t.Replicas) {
		return nil, fmt.Errorf("%w: %s-%d", meta.ErrNoTopic, topic, partition)
	}
	return t, nil
}

// decideEach commits n independent decisions, many in one entry.
func (c *Controller) decideEach(ctx context.Context, reason string, n int,
	f func(decisions.Policy, *meta.Image, int) ([]meta.Change, error)) ([]error, error) {
	errs := make([]error, n)
	for begin := 0; begin < n; begin += maxPerEntry {
		_, err := c.decide(ctx, reason, func(r decisions.Policy, i *meta.Image) (all []meta.Change, _ error) {
			for at := begin; at < min(begin+maxPerEntry, n); at++ {
				var changes []meta.Change
				changes, errs[at] = f(r, i, at)
				all = append(all, changes...)
			}
			return all, nil
		})
		if err != nil {
			return nil, err
		}
	}
	return errs, nil
}
