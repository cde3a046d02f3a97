package group

import (
	"context"
	"fmt"
)

// Reply is the future result of a request.
type Reply[T any] struct {
	c chan T
}

func newReply[T any]() *Reply[T] { return &Reply[T]{make(chan T, 1)} }

// Ready reports whether Wait would return immediately.
func (r *Reply[T]) Ready() bool { return len(r.c) > 0 }

// Wait blocks until the result arrives or ctx ends. The result can be received only once.
func (r *Reply[T]) Wait(ctx context.Context) (t T, err error) {
	select {
	case t = <-r.c:
		return t, nil
	case <-ctx.Done():
		return t, fmt.Errorf("wait for the group coordinator: %w", context.Cause(ctx))
	}
}

func (r *Reply[T]) complete(t T) { r.c <- t } // never blocks: every ticket gets one response (G4)

// request sends one event to a group. failed makes the result of an error of the coordinator. missing is the result if
// the group does not exist; nil creates the group instead.
func request[T any](c *Coordinator, id string, failed func(error) T, missing *T, event func(Ticket) Event) *Reply[T] {
	r := newReply[T]()
	ticket := Ticket(c.tickets.Add(1))
	for {
		e, open := c.groups.find(id, missing == nil)
		switch {
		case !open:
			r.complete(failed(ErrNotAvailable))
			return r
		case e == nil:
			r.complete(*missing)
			return r
		}
		respond := func(a any) {
			if err, ok := a.(error); ok {
				r.complete(failed(err))
				return
			}
			r.complete(a.(T))
		}
		if c.step(e, event(ticket), ticket, respond) {
			return r
		} // otherwise the group was deleted after the lookup; retry
	}
}
