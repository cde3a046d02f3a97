package api

import (
	"context"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

// order is what one connection has begun and not finished, so that what comes later on it can wait for that (A4). Kafka takes one request
// after the other; here a request waits only if it could tell the difference, so that appends share their flushes and a long poll holds up
// nothing but its own answer. Its methods are the connection's reader's, but for finished and Done.
type order struct {
	produces atomic.Int32  // produce requests that are not flushed
	unasked  atomic.Int32  // batches of produce requests without acks that are not flushed: no answer waits for them
	untold   atomic.Int32  // answers that have not left, of those that may be large
	changes  []*waiting    // other requests that change something, and are not known to have done so
	asleep   atomic.Bool   // the reader waits, perhaps for one of the counts to come down to 0
	wake     chan struct{} // has room for one token; made when the reader first sleeps. Others look at it only while it does
	ready    func()        // listen.Peer.Ready; nil: there is no connection
}

// turn is where a request stands in the order of its connection.
type turn uint8

const (
	inTurn  turn = iota // begun when all before it is done; what comes after it waits for it
	appends             // begun at once, since logs keep the order; what comes after it waits for it
	atOnce              // begun at once, and what it changes is changed by then; nothing waits for it
)

// turnOf gives the turn of a request. Who is not named here is in turn: that is always right, and only slower.
func turnOf(k wire.Key) turn {
	switch k {
	case wire.KeyProduce, wire.KeyOffsetCommit:
		return appends
	case wire.KeyFetch: // read when the answers before it have left
		return atOnce
	case wire.KeyJoinGroup, wire.KeySyncGroup, wire.KeyHeartbeat, wire.KeyLeaveGroup, wire.KeyConsumerGroupHeartbeat:
		// A group has changed when they return; the answer may wait for other members. A disk that is slow must not cost a member its session.
		return atOnce
	case wire.KeyMetadata, wire.KeyFindCoordinator, wire.KeyAPIVersions: // tell nothing that is changed by a request on its way
		return atOnce
	}
	return inTurn
}

// untoldAtOnce is how many answers that may be large lie ready for one connection. One may tell of all partitions: a client that asks again and again, and
// reads nothing, must not have the broker remember as many as it may have requests under way.
const untoldAtOnce = 4

// long says whether the answer to a request may be large, and lies in memory from when the request is begun.
func long(k wire.Key) bool {
	return turnOf(k) == inTurn || k == wire.KeyMetadata || k == wire.KeyFindCoordinator // which may ask for very many groups at a time
}

// await waits until a request may be begun. waited says that it could not be at once.
func (o *order) await(ctx context.Context, k wire.Key) (waited bool, err error) {
	if long(k) && o.untold.Load() >= untoldAtOnce {
		if err := o.none(ctx, &o.untold); err != nil {
			return true, err
		}
		waited = true
	}
	if turnOf(k) == inTurn {
		settled, err := o.settle(ctx)
		return waited || settled, err
	}
	return waited, nil
}

// add notes a request whose answer is yet to come. A produce request counts itself.
func (o *order) add(p listen.Pending) {
	w, ok := p.(*waiting)
	if !ok || w.Ready() {
		return
	}
	kept := o.changes[:0]
	for _, old := range o.changes {
		if !old.Ready() {
			kept = append(kept, old)
		}
	}
	clear(o.changes[len(kept):])
	o.changes = append(kept, w)
}

// settle waits until all that was begun is done. waited says that it was not already.
func (o *order) settle(ctx context.Context) (waited bool, err error) {
	waited = len(o.changes) > 0 || o.produces.Load() > 0 || o.unasked.Load() > 0
	if !waited {
		return false, nil
	}
	if err := o.changed(ctx); err != nil {
		return true, err
	}
	if err := o.none(ctx, &o.produces); err != nil {
		return true, err
	}
	return true, o.none(ctx, &o.unasked)
}

func (o *order) sleep() {
	if o.wake == nil {
		o.wake = make(chan struct{}, 1)
	}
	o.asleep.Store(true)
}

// changed waits for all but the produce requests. How they ended is their own answers' to tell.
func (o *order) changed(ctx context.Context) error {
	if len(o.changes) == 0 {
		return nil
	}
	o.sleep()
	defer o.asleep.Store(false)
	for _, w := range o.changes {
		w.settle(ctx)
	}
	clear(o.changes)
	o.changes = o.changes[:0]
	return context.Cause(ctx)
}

// none waits until one of the counts is 0. Nothing is begun meanwhile: that is the reader's to do.
func (o *order) none(ctx context.Context, count *atomic.Int32) error {
	if count.Load() == 0 {
		return nil
	}
	o.sleep() // before the look at the count: who brings it down looks here afterwards
	defer o.asleep.Store(false)
	for count.Load() > 0 {
		select {
		case <-o.wake: // perhaps an old one
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// finished takes one off a count. Any goroutine may call it; it does not block.
func (o *order) finished(count *atomic.Int32) {
	if count.Add(-1) > 0 || !o.asleep.Load() {
		return
	}
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// Done implements partition.Waiter for a batch that no answer waits for.
func (o *order) Done(error) { o.finished(&o.unasked) }
