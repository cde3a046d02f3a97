package decisions

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/placement"
)

var (
	// ErrDuplicateBroker means that a live broker has that ID (Kafka: DUPLICATE_BROKER_REGISTRATION).
	ErrDuplicateBroker = errors.New("the broker id is in use")
	// ErrRegistration maps to Kafka's INVALID_REGISTRATION.
	ErrRegistration = errors.New("invalid registration")
	// ErrFeatures means that the broker does not support the cluster's feature levels (Kafka: UNSUPPORTED_VERSION).
	ErrFeatures = errors.New("the broker does not support the features of the cluster")
	// ErrNotRegistered means an unknown broker or a stale broker epoch (Kafka: BROKER_ID_NOT_REGISTERED,
	// STALE_BROKER_EPOCH).
	ErrNotRegistered = errors.New("the broker is not registered")
	// ErrAlive means that the broker must be stopped first.
	ErrAlive = errors.New("the broker is alive")
	// ErrHasReplicas means that the broker's replicas must be reassigned first.
	ErrHasReplicas = errors.New("the broker has replicas")
)

// Register registers a broker or a new incarnation of one, which stays fenced until Ready. alive says that the previous
// holder of the ID has a valid session. Errors: ErrDuplicateBroker, ErrRegistration, ErrFeatures, meta.ErrOldRelease.
func (r Policy) Register(i *meta.Image, b meta.Broker, alive bool) ([]meta.Change, error) {
	old := i.Registered[b.ID]
	switch {
	case old != nil && old.Incarnation == b.Incarnation:
		return nil, nil // a retry after a lost response
	case old != nil && old.Directory != b.Directory && alive:
		return nil, fmt.Errorf("%w: broker %d is alive, with another data directory; give each broker its own node.id",
			ErrDuplicateBroker, b.ID)
	case b.Directory == meta.UUID{} || b.Incarnation == meta.UUID{} || b.Endpoint(b.PeerListener) == nil:
		return nil, fmt.Errorf("%w of broker %d: it has no data directory ID or no inter-broker listener", ErrRegistration, b.ID)
	}
	for _, other := range i.Registered {
		if other.ID != b.ID && other.Directory == b.Directory {
			return nil, fmt.Errorf("%w of broker %d: its data directory is that of broker %d", ErrRegistration, b.ID, other.ID)
		}
	}
	if err := b.CheckRelease(); err != nil {
		return nil, err
	}
	for _, f := range meta.Features {
		if at, can := i.Level(f.Name), b.Features[f.Name]; at < can.Min || at > can.Max {
			return nil, fmt.Errorf("%w: %s is at level %d, and broker %d supports %d to %d", ErrFeatures, f.Name, at,
				b.ID, can.Min, can.Max)
		}
	}
	b.Fenced, b.ShuttingDown = true, false
	c := r.on(i)
	wasAlive := c.alive
	c.alive = func(id int32) bool { return id != b.ID && wasAlive(id) }
	lost := old != nil && old.Directory != b.Directory && !meta.SameDisk(old.Directory, b.Directory)
	c.each(b.ID, func(t *meta.Topic, p int32, at meta.Replicas) {
		if lost { // a new disk has no records
			at.ISR, at.Eligible = placement.Without(at.ISR, b.ID), placement.Without(at.Eligible, b.ID)
		}
		at.PartitionEpoch++ // invalidates in-flight proposals to add the old incarnation to the ISR (KIP-903)
		c.set(t, p, at)
	})
	return append(c.changes(), meta.RegisterBroker(b)), nil // last, as in setState
}

// find returns the broker that is registered with that broker epoch. Errors: ErrNotRegistered.
func find(i *meta.Image, id int32, epoch int64) (*meta.Broker, error) {
	b := i.Registered[id]
	if b == nil || b.Epoch != epoch {
		return nil, fmt.Errorf("%w: broker %d with epoch %d", ErrNotRegistered, id, epoch)
	}
	return b, nil
}

// Ready unfences a broker. Errors: ErrNotRegistered, meta.ErrOldRelease.
func (r Policy) Ready(i *meta.Image, id int32, epoch int64) ([]meta.Change, error) {
	b, err := find(i, id, epoch)
	if err != nil || !b.Fenced {
		return nil, err
	}

	// A controller of an earlier release may have registered it.
	if err := b.CheckRelease(); err != nil {
		return nil, err
	}
	return r.setState(i, id, false, b.ShuttingDown), nil
}

// Fence fences brokers, removes them from all ISRs and elects new leaders for their partitions. If that takes a
// partition below min ISR, all of them stay eligible for it.
func (r Policy) Fence(i *meta.Image, ids ...int32) []meta.Change {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { b := i.Registered[id]; return b == nil || b.Fenced })
	c := r.on(i)
	others := c.alive
	c.alive = func(b int32) bool { return !slices.Contains(ids, b) && others(b) }
	var fenced []meta.Change
	for n, id := range ids {
		c.each(id, func(t *meta.Topic, p int32, at meta.Replicas) {
			if !slices.ContainsFunc(ids[:n], func(done int32) bool { return slices.Contains(at.Brokers, done) }) {
				c.set(t, p, at)
			}
		})
		fenced = append(fenced, meta.ChangeBroker(id, true, i.Registered[id].ShuttingDown))
	}
	return append(c.changes(), fenced...) // last, as in setState
}

// Stall fences a broker whose disk is stalled, unless another is fenced for the same reason: several slow disks mean load,
// not a fault. It also spares the last two live brokers of a larger cluster. The quorum needs both, so the decision would
// commit only when the disk responds again, and then take the partitions below min ISR. Errors: ErrNotRegistered.
func (r Policy) Stall(i *meta.Image, id int32, epoch int64) ([]meta.Change, error) {
	if _, err := find(i, id, epoch); err != nil {
		return nil, err
	}
	alive, successors := r.on(i).alive, 0
	for _, other := range i.Registered {
		if other.ID != id && other.Fenced && r.Reported.Brokers[other.ID].Stalled {
			return nil, nil
		}
		if other.ID != id && alive(other.ID) {
			successors++
		}
	}
	if successors == 0 || successors == 1 && len(i.Registered) > 2 {
		return nil, nil
	}
	return r.Fence(i, id), nil
}

// Leave starts a controlled shutdown, and moves the broker's leadership where possible. done reports that it had
// started before. Errors: ErrNotRegistered.
func (r Policy) Leave(i *meta.Image, id int32, epoch int64) (changes []meta.Change, done bool, err error) {
	b, err := find(i, id, epoch)
	if err != nil {
		return nil, false, err
	}
	if b.ShuttingDown {
		return nil, true, nil
	}
	return r.setState(i, id, b.Fenced, true), false, nil
}

// setState changes a broker's state and updates its partitions accordingly.
func (r Policy) setState(i *meta.Image, id int32, fenced, leaving bool) []meta.Change {
	c := r.on(i)
	others := c.alive
	c.alive = func(b int32) bool {
		if b == id {
			return !fenced && !leaving
		}
		return others(b)
	}
	c.each(id, func(t *meta.Topic, p int32, at meta.Replicas) { c.set(t, p, at) })
	// last: if the controller fails midway, the next one sees that the work is unfinished
	return append(c.changes(), meta.ChangeBroker(id, fenced, leaving))
}

// Unregister removes a broker that is gone for good. Topics for which want returns a factor gain replicas automatically
// (IncreaseReplicationFactors), so the broker may have some again; it loses those if all other replicas are in sync. It ceases to be
// cordoned, demoted or emptied, since a new broker may take its ID. Errors: ErrNotRegistered, ErrAlive, ErrHasReplicas.
func (r Policy) Unregister(i *meta.Image, id int32, want func(*meta.Topic) int) ([]meta.Change, error) {
	b := i.Registered[id]
	if b == nil {
		return nil, fmt.Errorf("%w: broker %d", ErrNotRegistered, id)
	}
	if !b.Fenced {
		return nil, fmt.Errorf("%w: stop broker %d first", ErrAlive, id)
	}
	c, gone := r.on(i), []int32{id}
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas.All() {
			if !slices.Contains(at.Brokers, id) {
				continue
			}
			others := minus(at.Brokers, gone)
			moves := len(at.Removing)+len(minus(at.Adding, gone)) > 0
			if want(t) == 0 || moves || len(others) == 0 || len(minus(others, at.ISR)) > 0 {
				return nil, fmt.Errorf("%w: broker %d has %s-%d; reassign its partitions first: streambus cluster drain %d",
					ErrHasReplicas, id, t.Name, p, id)
			}
			at.Brokers, at.Adding = others, nil
			c.set(t, int32(p), at)
		}
	}
	return slices.Concat(c.changes(), i.UnsetBroker(id, meta.CordonSetting, meta.DemotionSetting),
		i.SetEmptied(placement.Without(i.EmptiedBrokers(), id)), []meta.Change{meta.RemoveBroker(id)}), nil
}
