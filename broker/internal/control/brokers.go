package control

import (
	"errors"
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/meta"
)

var (
	// ErrTwice: another broker has that id, and is alive (Kafka: DUPLICATE_BROKER_REGISTRATION).
	ErrTwice = errors.New("the broker id is in use")
	// ErrRegistration: a registration that makes no sense (Kafka: INVALID_REGISTRATION).
	ErrRegistration = errors.New("invalid registration")
	// ErrFeatures: the broker cannot work at the level at which the cluster is (Kafka: UNSUPPORTED_VERSION).
	ErrFeatures = errors.New("the broker does not support the features of the cluster")
	// ErrNotRegistered: there is no such broker, or an older life of one asks (Kafka: BROKER_ID_NOT_REGISTERED, STALE_BROKER_EPOCH).
	ErrNotRegistered = errors.New("the broker is not registered")
	// ErrAlive: the broker is heard of, and must be stopped first.
	ErrAlive = errors.New("the broker is alive")
	// ErrHasReplicas: the broker has partitions that must move first.
	ErrHasReplicas = errors.New("the broker has replicas")
)

// Register takes in a broker, or a new life of one, which is fenced until it is Ready. alive says that the one that had its id is heard of.
// Errors: ErrTwice, ErrRegistration, ErrFeatures.
func (r Rules) Register(i *meta.Image, b meta.Broker, alive bool) ([]meta.Change, error) {
	old := i.Registered[b.ID]
	switch {
	case old != nil && old.Incarnation == b.Incarnation:
		return nil, nil // its answer was lost
	case old != nil && old.Directory != b.Directory && alive:
		return nil, fmt.Errorf("%w: broker %d is alive, with another data directory; give each broker its own node.id", ErrTwice, b.ID)
	case b.Directory == meta.UUID{} || b.Incarnation == meta.UUID{} || b.Endpoint(b.PeerListener) == nil:
		return nil, fmt.Errorf("%w of broker %d: it names no data directory, or no listener for the others", ErrRegistration, b.ID)
	}
	for _, other := range i.Registered {
		if other.ID != b.ID && other.Directory == b.Directory {
			return nil, fmt.Errorf("%w of broker %d: its data directory is that of broker %d", ErrRegistration, b.ID, other.ID)
		}
	}
	for _, f := range meta.Features {
		if at, can := i.Level(f.Name), b.Features[f.Name]; at < can.Min || at > can.Max {
			return nil, fmt.Errorf("%w: %s is at level %d, broker %d works at %d to %d", ErrFeatures, f.Name, at, b.ID, can.Min, can.Max)
		}
	}
	b.Fenced, b.ShuttingDown = true, false
	c := r.on(i)
	alone := c.alive
	c.alive = func(id int32) bool { return id != b.ID && alone(id) }
	lost := old != nil && old.Directory != b.Directory
	c.each(b.ID, func(t *meta.Topic, p int32, at meta.Replicas) {
		if lost { // another disk: it has nothing
			at.ISR, at.Eligible = without(at.ISR, b.ID), without(at.Eligible, b.ID)
		}
		at.PartitionEpoch++ // what its older life had is on its way perhaps, in a proposal that it be in sync (KIP-903)
		c.set(t, p, at)
	})
	return append(c.changes(), meta.RegisterBroker(b)), nil // last, as in turn
}

func without(list []int32, b int32) []int32 {
	return slices.DeleteFunc(slices.Clone(list), func(x int32) bool { return x == b })
}

// find is a broker that is registered, in the life of that epoch. Errors: ErrNotRegistered.
func find(i *meta.Image, id int32, epoch int64) (*meta.Broker, error) {
	b := i.Registered[id]
	if b == nil || b.Epoch != epoch {
		return nil, fmt.Errorf("%w: broker %d with epoch %d", ErrNotRegistered, id, epoch)
	}
	return b, nil
}

// Ready lets a broker lead and be in sync from now on. Errors: ErrNotRegistered.
func (r Rules) Ready(i *meta.Image, id int32, epoch int64) ([]meta.Change, error) {
	b, err := find(i, id, epoch)
	if err != nil || !b.Fenced {
		return nil, err
	}
	return r.turn(i, id, false, b.ShuttingDown), nil
}

// Fence takes a broker out that is not heard of any more.
func (r Rules) Fence(i *meta.Image, id int32) []meta.Change {
	if b := i.Registered[id]; b != nil && !b.Fenced {
		return r.turn(i, id, true, b.ShuttingDown)
	}
	return nil
}

// Stall takes out a broker whose disk hangs, until it is Ready again, if all others are there: where several are slow that is load, and no fault of one.
// Errors: ErrNotRegistered.
func (r Rules) Stall(i *meta.Image, id int32, epoch int64) ([]meta.Change, error) {
	if _, err := find(i, id, epoch); err != nil || len(i.Registered) == 1 {
		return nil, err
	}
	for _, other := range i.Registered {
		if other.ID != id && (other.Fenced || other.ShuttingDown) {
			return nil, nil
		}
	}
	return r.Fence(i, id), nil
}

// Leave prepares for a broker to go down: others lead what it led, if they can. done says that it may go. Errors: ErrNotRegistered.
func (r Rules) Leave(i *meta.Image, id int32, epoch int64) (changes []meta.Change, done bool, err error) {
	b, err := find(i, id, epoch)
	if err != nil {
		return nil, false, err
	}
	if b.ShuttingDown {
		return nil, true, nil
	}
	return r.turn(i, id, b.Fenced, true), false, nil
}

// turn changes the state of a broker, and what follows from it for its partitions.
func (r Rules) turn(i *meta.Image, id int32, fenced, leaving bool) []meta.Change {
	c := r.on(i)
	others := c.alive
	c.alive = func(b int32) bool {
		if b == id {
			return !fenced && !leaving
		}
		return others(b)
	}
	c.each(id, func(t *meta.Topic, p int32, at meta.Replicas) { c.set(t, p, at) })
	return append(c.changes(), meta.ChangeBroker(id, fenced, leaving)) // last: if the controller is lost before, the next one sees that this is yet to be done
}

// Forget ends the registration of a broker that is gone for good. Topics that want says a number for get replicas by themselves (Widen), and so the
// broker may have got some again since all was moved away from it: it lets go of them if all others are in sync. Errors: ErrNotRegistered, ErrAlive,
// ErrHasReplicas.
func (r Rules) Forget(i *meta.Image, id int32, want func(*meta.Topic) int) ([]meta.Change, error) {
	b := i.Registered[id]
	if b == nil {
		return nil, fmt.Errorf("%w: broker %d", ErrNotRegistered, id)
	}
	if !b.Fenced {
		return nil, fmt.Errorf("%w: stop broker %d first", ErrAlive, id)
	}
	c, gone := r.on(i), []int32{id}
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas {
			if !slices.Contains(at.Brokers, id) {
				continue
			}
			others := minus(at.Brokers, gone)
			moves := len(at.Removing)+len(minus(at.Adding, gone)) > 0
			if want(t) == 0 || moves || len(others) == 0 || len(minus(others, at.ISR)) > 0 {
				return nil, fmt.Errorf("%w: broker %d has %s-%d; move its partitions first: streambus cluster drain %d", ErrHasReplicas, id, t.Name, p, id)
			}
			at.Brokers, at.Adding = others, nil
			c.set(t, int32(p), at)
		}
	}
	return append(c.changes(), meta.RemoveBroker(id)), nil
}
