package api

import (
	"context"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/server/listen"
)

// requestOrder tracks a connection's unfinished requests, so that later ones can wait for them (A4). Kafka handles one
// request at a time. Here a request waits only if it could observe the difference, so appends share flushes and a long
// poll delays only responses. Only the reader calls its methods, except finished and Done.
type requestOrder struct {
	produces atomic.Int32       // unflushed produce requests
	unacked  atomic.Int32       // unflushed acks=0 batches
	unsent   atomic.Int32       // unsent responses that may be large
	changes  []*delayedResponse // other mutating requests that may be unfinished
	asleep   atomic.Bool        // the reader is waiting, possibly for a counter to reach 0
	// wake has capacity 1. The reader creates it before it first sets asleep, and other goroutines use it only after that.
	wake  chan struct{}
	ready func() // listen.Peer.Ready; nil without a connection
}

// ordering is the table's column that says how a request is ordered on its connection.
type ordering uint8

const (
	// serial starts after all earlier requests, and later serial ones wait for it. It is always correct and only slower.
	serial ordering = iota + 1

	// pipelined starts at once, since logs keep the order. Later serial requests wait for it.
	pipelined

	// immediate starts and takes effect at once, and no request waits for it. It suits three kinds of request:
	//   - Fetches read after the earlier responses are sent, and share fetches acknowledge before they return.
	//   - A member's requests change its group before they return, though the response may wait for other members. A slow
	//     disk must not cost a member its session.
	//   - Requests in flight do not affect the response.
	immediate

	// immediateLarge is immediate with a response that may name very many partitions or groups.
	immediateLarge
)

// delaysSerial reports whether later serial requests wait for the request.
func (o ordering) delaysSerial() bool { return o == serial || o == pipelined }

// maxUnsent limits a connection's unsent responses that may be large. One may describe all partitions, so a client that
// pipelines such requests without reading must not hold one for every in-flight slot.
const maxUnsent = 4

// mayBeLarge reports whether a request's response may be large and is held in memory from the request's start.
func (o ordering) mayBeLarge() bool { return o == serial || o == immediateLarge }

// await waits until a request may start, and reports whether it had to wait.
func (o *requestOrder) await(ctx context.Context, at ordering) (waited bool, err error) {
	if at.mayBeLarge() && o.unsent.Load() >= maxUnsent {
		if err := o.awaitZero(ctx, &o.unsent); err != nil {
			return true, err
		}
		waited = true
	}
	if at == serial {
		hadEarlier, err := o.awaitAll(ctx)
		return waited || hadEarlier, err
	}
	return waited, nil
}

// add tracks a request with a delayed response. Produce requests count themselves.
func (o *requestOrder) add(p listen.Pending) {
	w, ok := p.(*delayedResponse)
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

// awaitAll waits for all earlier requests, and reports whether there were any.
func (o *requestOrder) awaitAll(ctx context.Context) (waited bool, err error) {
	waited = len(o.changes) > 0 || o.produces.Load() > 0 || o.unacked.Load() > 0
	if !waited {
		return false, nil
	}
	if err := o.awaitChanges(ctx); err != nil {
		return true, err
	}
	if err := o.awaitZero(ctx, &o.produces); err != nil {
		return true, err
	}
	return true, o.awaitZero(ctx, &o.unacked)
}

// sleep announces that the reader is about to wait.
func (o *requestOrder) sleep() {
	if o.wake == nil {
		o.wake = make(chan struct{}, 1)
	}
	o.asleep.Store(true)
}

// awaitChanges waits for the earlier requests other than produce. Their own responses report their errors.
func (o *requestOrder) awaitChanges(ctx context.Context) error {
	if len(o.changes) == 0 {
		return nil
	}
	o.sleep()
	defer o.asleep.Store(false)
	for _, w := range o.changes {
		w.await(ctx)
	}
	clear(o.changes)
	o.changes = o.changes[:0]
	return context.Cause(ctx)
}

// awaitZero waits until a counter is 0. It blocks the reader, so no request starts meanwhile.
func (o *requestOrder) awaitZero(ctx context.Context, count *atomic.Int32) error {
	if count.Load() == 0 {
		return nil
	}

	// The reader sets asleep before it reads the counter again, and finished checks asleep after it decrements the
	// counter. So no wake-up is lost. A stale one only causes another check.
	o.sleep()
	defer o.asleep.Store(false)
	for count.Load() > 0 {
		select {
		case <-o.wake:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}

// finished decrements a counter. It is safe for concurrent use and does not block.
func (o *requestOrder) finished(count *atomic.Int32) {
	if count.Add(-1) > 0 || !o.asleep.Load() {
		return
	}
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// Done implements partition.Waiter for acks=0 batches.
func (o *requestOrder) Done(error) { o.finished(&o.unacked) }
