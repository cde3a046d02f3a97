package txn

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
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
func request[T any](c *Coordinator, id string, create bool, failed func(error) T, event func(Ticket) Event) *Reply[T] {
	r := &Reply[T]{make(chan T, 1)}
	c.submit(id, create, event, func(err error) { r.c <- failed(err) }, func(a any) { r.c <- a.(T) })
	return r
}

// submit sends one event to an ID. Exactly one of failed and respond is called, possibly after submit returns.
func (c *Coordinator) submit(id string, create bool, event func(Ticket) Event, failed func(error), respond func(any)) (e *entry) {
	ticket := Ticket(c.tickets.Add(1))
	for {
		e, open := c.find(id, create)
		switch {
		case !open:
			failed(ErrNotAvailable)
			return nil
		case id == "":
			failed(fmt.Errorf("%w: empty transactional ID", ErrInvalidRequest))
			return nil
		case e == nil && create && !c.opts.IDBudget.Fits(bytesOfID(id)):
			failed(c.opts.IDBudget.Refuse(ErrNotAvailable))
			return nil
		case e == nil && create:
			failed(fmt.Errorf("%w: limit of %d transactional IDs reached; retry after unused IDs expire", ErrNotAvailable, c.opts.MaxIDs))
			return nil
		case e == nil:
			failed(fmt.Errorf("%w: unknown transactional ID %q", ErrInvalidMapping, id))
			return nil
		}
		if c.step(e, event(ticket), ticket, func(a any) {
			if a == nil {
				failed(ErrNotAvailable)
				return
			}
			respond(a)
		}) {
			return e
		} // otherwise the entry died after the lookup; retry
		c.remove(e)
	}
}

// InitProducerID (key 22) issues a producer ID and epoch for a transactional ID and fences its earlier producers.
// current is the client's ID and epoch (KIP-360), or None. Producers without a transactional ID use IDs directly.
// Errors: ErrInvalidRequest, ErrInvalidTimeout, ErrConcurrent, ErrFenced, ErrNotAvailable.
func (c *Coordinator) InitProducerID(id string, timeoutMs int32, current Producer) *Reply[InitResult] {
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
	return request(c, id, true, failed, func(t Ticket) Event { return Init{t, timeoutMs, expected} })
}

// AddPartitions (key 24) adds partitions to the transaction, starting one if none is ongoing. protocol is 0 for request
// versions 0 to 3, which clients send, and 2 for versions 4 and 5, which brokers send on a client's behalf. The caller
// makes one call per transaction in the request (Verify for verify-only ones) and checks that the partitions exist.
// Errors: ErrInvalidRequest, ErrInvalidMapping, ErrFenced, ErrConcurrent, ErrTooManyPartitions, ErrNotAvailable.
func (c *Coordinator) AddPartitions(id string, producer Producer, parts []TopicPartition, protocol int16) *Reply[AddResult] {
	failed := func(err error) AddResult { return AddResult{err} }
	return request(c, id, false, failed, func(t Ticket) Event { return Add{t, producer, parts, protocol} })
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
	return request(c, id, false, failed, func(t Ticket) Event { return End{t, producer, commit, protocol} })
}

// Admission is permission to append transactional records. The caller must call Release, whatever the
// result, because the partitions' markers wait for it.
type Admission struct {
	c     *Coordinator
	reply Reply[[]error]

	mu        sync.Mutex
	entry     *entry
	parts     []TopicPartition // the requested partitions; after the result, the admitted ones
	completed bool
	released  bool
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
func (c *Coordinator) Admit(id string, producer Producer, parts []TopicPartition, implicit bool) *Admission {
	a := &Admission{c: c, reply: Reply[[]error]{make(chan []error, 1)}, parts: parts}
	failed := func(err error) {
		a.complete(slices.Repeat([]error{err}, len(parts)))
	}
	if implicit && c.featureLevel() < 2 {
		failed(ErrUnsupported)
		return a
	}
	admit := func(t Ticket) Event {
		return Admit{Ticket: t, Producer: producer, Partitions: parts, Implicit: implicit}
	}
	e := c.submit(id, false, admit, failed, func(result any) { a.complete(result.(AdmitResult).Errs) })
	a.mu.Lock()
	a.entry = e
	a.mu.Unlock()
	a.maybeRelease()
	return a
}

// Ready reports whether Wait would return immediately.
func (a *Admission) Ready() bool { return a.reply.Ready() }

// Wait blocks until ctx ends or the result arrives: an error or nil for each partition. It may be called once. The
// caller must call Release in either case.
func (a *Admission) Wait(ctx context.Context) ([]error, error) { return a.reply.Wait(ctx) }

// Release reports that no more records will be appended. It is idempotent and may be called at any time.
func (a *Admission) Release() {
	a.mu.Lock()
	a.released = true
	a.mu.Unlock()
	a.maybeRelease()
}

func (a *Admission) complete(errs []error) {
	var in []TopicPartition
	for i, p := range a.parts {
		if errs[i] == nil {
			in = append(in, p)
		}
	}
	a.mu.Lock()
	a.parts, a.completed = in, true
	a.mu.Unlock()
	a.reply.c <- errs
	a.maybeRelease()
}

// maybeRelease sends the Release event once the result has arrived, the entry is known and Release has been called.
func (a *Admission) maybeRelease() {
	a.mu.Lock()
	var in []TopicPartition
	e := a.entry
	if a.completed && a.released && e != nil {
		in, a.parts = a.parts, nil
	}
	a.mu.Unlock()
	if len(in) > 0 {
		a.c.step(e, Release{in}, 0, nil)
	}
}

// Verify reports for each partition whether it is in the ongoing transaction (key 24, versions 4 and 5, verifyOnly). It
// serves other brokers and withholds no marker. Errors: as Admit.
func (c *Coordinator) Verify(id string, producer Producer, parts []TopicPartition) []error {
	a := c.Admit(id, producer, parts, false)
	defer a.Release()
	return <-a.reply.c // never parked
}
