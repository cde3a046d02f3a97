package txn

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
)

// Reply is the future result of a request.
type Reply[T any] struct {
	c chan T
}

// Ready reports whether Wait would return immediately.
func (r *Reply[T]) Ready() bool { return len(r.c) > 0 }

// Wait blocks until the result arrives or ctx ends. The result can be received only once.
func (r *Reply[T]) Wait(ctx context.Context) (t T, err error) {
	select {
	case t = <-r.c:
		return t, nil
	case <-ctx.Done():
		return t, fmt.Errorf("wait for the transaction coordinator: %w", context.Cause(ctx))
	}
}

func readyReply[T any](t T) *Reply[T] {
	r := &Reply[T]{make(chan T, 1)}
	r.c <- t
	return r
}

// request sends one event to an ID. failed converts an error raised by the shell to a result.
func request[T any](c *Coordinator, id string, failed func(error) T, event func(Ticket) Event) *Reply[T] {
	r := &Reply[T]{make(chan T, 1)}
	c.submit(id, event, func(err error) { r.c <- failed(err) }, func(a any) { r.c <- a.(T) })
	return r
}

// submit sends one event to an ID. Exactly one of failed and respond is called, possibly after submit returns.
func (c *Coordinator) submit(id string, event func(Ticket) Event, failed func(error), respond func(any)) {
	ticket := Ticket(c.tickets.Add(1))
	ev := event(ticket)
	init, create := ev.(Init) // only that creates an ID
	for {
		e, open := c.find(id, create, init.Holder)
		switch {
		case !open:
			failed(ErrNotAvailable)
			return
		case id == "":
			failed(fmt.Errorf("%w: empty transactional ID", ErrInvalidRequest))
			return
		case e == nil && create:
			failed(c.opts.Budget.Refuse(memory.TransactionalIDs, ErrNotAvailable, init.Holder))
			return
		case e == nil:
			failed(fmt.Errorf("%w: unknown transactional ID %q", ErrInvalidMapping, id))
			return
		}
		if c.step(e, ev, ticket, func(a any) {
			if a == nil {
				failed(ErrNotAvailable)
				return
			}
			respond(a)
		}) {
			return
		} // otherwise the entry died or retired after the lookup; retry
		c.remove(e)
	}
}

// InitProducerID (key 22) issues a producer ID and epoch for a transactional ID and fences its earlier producers.
// current is the client's ID and epoch (KIP-360), or None. Producers without a transactional ID use IDs directly.
// The ID's memory is charged to holder.
// Errors: ErrInvalidRequest, ErrInvalidTimeout, ErrConcurrent, ErrFenced, ErrNotAvailable.
func (c *Coordinator) InitProducerID(id string, timeoutMs int32, current Producer, holder string) *Reply[InitResult] {
	failed := func(err error) InitResult { return InitResult{None, err} }
	switch {
	case id == "" || len(id) > math.MaxInt16:
		return readyReply(failed(fmt.Errorf("%w: a transactional ID must have 1 to %d bytes", ErrInvalidRequest, math.MaxInt16)))
	case (current.ID == None.ID) != (current.Epoch == None.Epoch) || current.ID < None.ID || current.Epoch < None.Epoch:
		return readyReply(failed(fmt.Errorf("%w: producer id %d with epoch %d", ErrInvalidRequest, current.ID, current.Epoch)))
	case timeoutMs <= 0 || time.Duration(timeoutMs)*time.Millisecond > c.opts.MaxTimeout:
		return readyReply(failed(fmt.Errorf("%w: %d ms; must be between 1 and transaction.max.timeout.ms (%d)",
			ErrInvalidTimeout, timeoutMs, c.opts.MaxTimeout.Milliseconds())))
	}
	var expected *Producer
	if current != None {
		expected = &current
	}
	return request(c, id, failed, func(t Ticket) Event { return Init{t, timeoutMs, expected, holder} })
}

// AddPartitions (key 24) adds partitions to the transaction, starting one if none is ongoing. protocol is 0 for request
// versions 0 to 3, which clients send, and 2 for versions 4 and 5, which brokers send on a client's behalf. The caller
// makes one call per transaction in the request (Verify for verify-only ones) and checks that the partitions exist.
// Errors: ErrInvalidRequest, ErrInvalidMapping, ErrFenced, ErrConcurrent, ErrTooManyPartitions, ErrNotAvailable.
func (c *Coordinator) AddPartitions(id string, producer Producer, parts []TopicPartition, protocol int16) *Reply[AddResult] {
	failed := func(err error) AddResult { return AddResult{err} }
	return request(c, id, failed, func(t Ticket) Event { return Add{t, producer, parts, protocol} })
}

// AddOffsets (key 25) adds the group's partition of __consumer_offsets. Errors: as AddPartitions.
func (c *Coordinator) AddOffsets(ctx context.Context, id string, producer Producer, group string) *Reply[AddResult] {
	part, err := c.opts.OffsetsPartition(ctx, group)
	if err != nil {
		return readyReply(AddResult{fmt.Errorf("%w: __consumer_offsets: %v", ErrNotAvailable, err)})
	}
	return c.AddPartitions(id, producer, []TopicPartition{part}, 0)
}

// EndTxn (key 26) commits or aborts. protocol is 2 for request version 5, whose response carries the next producer ID
// and epoch, and 0 for older versions. Errors: ErrInvalidRequest, ErrInvalidMapping, ErrFenced, ErrConcurrent,
// ErrInvalidState, ErrNotAvailable, and ErrUnsupported for protocol 2 below transaction.version 2.
func (c *Coordinator) EndTxn(id string, producer Producer, commit bool, protocol int16) *Reply[EndResult] {
	failed := func(err error) EndResult { return EndResult{None, err} }
	if protocol > c.featureLevel() && protocol >= 2 { // older record versions cannot hold V2 state
		return readyReply(failed(ErrUnsupported))
	}
	return request(c, id, failed, func(t Ticket) Event { return End{t, producer, commit, protocol} })
}

// Admit must precede a transactional append by Produce (key 0) or TxnOffsetCommit (key 28). It does not modify parts.
//
// Under V1 (Produce up to v11, TxnOffsetCommit up to v4) the client must have added the partitions, and the result is
// immediate. Under V2 (implicit) Admit adds them and completes when that is durable. It waits up to Limits.AdmitWait
// for the previous transaction's markers.
//
// Errors are per partition: ErrAbortable, or for all partitions ErrInvalidRequest, ErrInvalidMapping, ErrFenced,
// ErrConcurrent, ErrTooManyPartitions, ErrNotAvailable or ErrUnsupported. ErrorForVersion adapts them to the request
// version.
func (c *Coordinator) Admit(id string, producer Producer, parts []TopicPartition, implicit bool) *Reply[AdmitResult] {
	admit := Admit{Producer: producer, Partitions: parts, Implicit: implicit}
	if implicit && c.featureLevel() < 2 {
		return readyReply(admit.rejectAll(ErrUnsupported))
	}
	return request(c, id, admit.rejectAll, func(t Ticket) Event {
		e := admit
		e.Ticket = t
		return e
	})
}
