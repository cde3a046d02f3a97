package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire"
)

// forwarding is the table's column that says which broker handles a request, and what happens if the controller changes
// meanwhile.
type forwarding struct {
	route route

	// pooled lets a proxied request use pooled connections (proxy.go). It suits a request that is often proxied and
	// does no harm if it arrives twice.
	pooled bool

	// The remaining fields apply only to the routes to the controller.
	retry     retryRule
	ambiguity ambiguityRule
	// propagates reports whether a client may conclude from resp that a change is complete. The controller then delays
	// the response until the other brokers have the metadata.
	propagates func(resp wire.Message) bool
	// deposedCloses makes a meta.ErrNotController from the handler close the connection. Otherwise the broker forwards
	// the request.
	deposedCloses bool
}

// route is the broker that handles a request.
type route uint8

const (
	// receiver is the broker to which the client sent the request.
	receiver route = iota + 1
	// controllerOnly is the controller, whichever broker receives the request.
	controllerOnly
	// controllerIfAny is the controller too. While there is none, the receiver responds from its own metadata.
	controllerIfAny
)

// These are the forwarding values of the requests that any broker handles.
var (
	direct       = forwarding{route: receiver}
	directPooled = forwarding{route: receiver, pooled: true}
)

// toController is the forwarding of a request that changes the metadata.
func toController(retry retryRule, ambiguity ambiguityRule) forwarding {
	return forwarding{route: controllerOnly, retry: retry, ambiguity: ambiguity,
		propagates: func(wire.Message) bool { return true }}
}

// mustForward reports whether the request is for the controller and that is another broker.
func mustForward(r *request, to route) bool {
	if to == receiver || r.s.Store.IsController() {
		return false
	}
	return to == controllerOnly || r.s.Cluster.Lifecycle.Waiting() == ""
}

// handleLocally runs a handler on this broker. If the broker stops being the controller meanwhile, it forwards the
// unfinished items, unless the request was itself forwarded: then the forwarding broker retries.
func handleLocally(r *request, row row) (listen.Pending, error) {
	if r.s.Cluster == nil || row.forwarding.route == receiver {
		return row.handle(r)
	}

	p, err := withControllerTimeout(r, func(r *request) (listen.Pending, error) { return handleAndPropagate(r, row) })
	if r.id.Via != "" {
		return p, err
	}

	// A deposed controller either fails the whole request, or puts NOT_CONTROLLER into the results of some items.
	if errors.Is(err, meta.ErrNotController) && !row.forwarding.deposedCloses {
		return forward(r, nil)
	}
	if a, ok := p.(*readyResponse); ok && int64(len(r.buffer.Body)) <= r.s.forwards.Size() {
		if _, merge := retryRequest(r, a.m); merge != nil {
			return forward(r, a.m)
		}
	}
	return p, err
}

// handleAndPropagate runs a handler on the controller, and waits until the other brokers have the resulting metadata.
func handleAndPropagate(r *request, row row) (listen.Pending, error) {
	p, err := row.handle(r)
	if a, ok := p.(*readyResponse); ok && row.forwarding.propagates(a.m) && r.s.Store.IsController() {
		begin := time.Now()
		r.s.Cluster.Controller.Propagate(r.ctx)
		r.waited += time.Since(begin)
	}
	return p, err
}

// withControllerTimeout runs a handler under controllerTimeout.
func withControllerTimeout(r *request, handle handler) (listen.Pending, error) {
	parent := r.ctx
	ctx, cancel := context.WithTimeout(parent, controllerTimeout)
	defer func() {
		cancel()
		r.ctx = parent
	}()
	r.ctx = ctx
	return handle(r)
}

// forwardTimeout is how long a forwarded request waits for a controller. Clients time out after 30 seconds.
const forwardTimeout = 15 * time.Second

// controllerTimeout limits a request on the controller, whose disk may hang. The forwarding broker must get the outcome
// before it gives up.
const controllerTimeout = forwardTimeout - 3*time.Second

// forwardedFactor estimates the memory for the controller's response from the size of a request that is not decoded here.
const forwardedFactor = 64

// forward sends a request to the controller. There it shares memory with inter-broker traffic, so a few huge requests
// could stall the quorum and replication; Server.forwards therefore bounds the bytes in flight. partial is as for
// forwardWithRetry.
func forward(r *request, partial wire.Message) (listen.Pending, error) {
	size, limit := int64(len(r.buffer.Body)), r.s.forwards.Size()
	if size > limit {
		return nil, fmt.Errorf("the request has %d bytes, but at most %d can be forwarded to the controller; split it into smaller requests", size, limit)
	}
	if err := r.resize(min(max(r.memory.bytes, forwardedFactor*len(r.body)), r.largest())); err != nil {
		return nil, err
	}

	// The goroutine uses the buffer after the handler has returned. It ends within forwardTimeout.
	client := r.asForwarded()
	r.buffer.Retain()
	type result struct {
		m   wire.Message
		err error
	}
	done := make(chan result, 1)
	go func() {
		defer r.buffer.Release()
		ctx, cancel := context.WithTimeout(r.ctx, forwardTimeout)
		defer cancel()
		m, err := forwardWithRetry(ctx, r, partial, func(request []byte) (frame []byte, resent bool, err error) {
			if err := r.s.forwards.Acquire(ctx, size); err != nil {
				return nil, false, err
			}
			defer r.s.forwards.Release(size)
			frame, resent, err = r.s.Cluster.Peers.Forward(ctx, client, request)

			// The broker waits for the change to take effect locally, so that the client's next request sees it. The
			// controller has applied the change, so the response stands even if that wait times out.
			if frame != nil {
				_ = r.s.Topics.Await(ctx, r.s.Store.Image().Index())
				err = nil
			}
			return frame, resent, err
		})
		done <- result{m, err}
	}()

	return r.respondLater(func() bool { return len(done) > 0 }, func(ctx context.Context) (wire.Message, error) {
		select {
		case got := <-done:
			return got.m, got.err
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}), nil
}

// Most admin requests consist of independent items. A controller that loses leadership during one may apply some items
// and return NOT_CONTROLLER for the rest, which are then retried with the next controller.

// controllerRetryDelay is the pause before retrying with the next controller.
const controllerRetryDelay = 50 * time.Millisecond

// forwardWithRetry sends a request to successive controllers until no item is left or ctx ends. partial is the response
// so far, or nil. send delivers one request; resent means that an earlier controller may have received it too.
func forwardWithRetry(ctx context.Context, r *request, partial wire.Message,
	send func(request []byte) (frame []byte, resent bool, err error)) (_ wire.Message, err error) {
	defer r.s.recoverPanic(&err)

	ambiguous := false
	body := r.buffer.Body
	merge := retryWhole(true)
	for {
		// After a partial response, only the unfinished items are sent again.
		if partial != nil {
			body, merge = retryRequest(r, partial)
			if merge == nil {
				return partial, nil
			}
			if sleep.For(ctx, controllerRetryDelay) != nil {
				return partial, nil
			}
		}

		// If a retry fails, the client still gets the results so far.
		frame, resent, err := send(body)
		m, err := decodeForwarded(r, frame, err)
		if err != nil && partial != nil {
			return partial, nil
		}
		if err != nil {
			return nil, err
		}

		// Once one attempt may have reached two controllers, every later response may show its effects.
		ambiguous = ambiguous || resent
		if ambiguous {
			table[r.key].forwarding.ambiguity(m)
		}
		partial = merge(m)
	}
}

// retryRequest encodes the request for the unfinished items, as a frame without its size. It returns a nil mergeFunc if
// there is nothing to retry.
func retryRequest(r *request, partial wire.Message) ([]byte, mergeFunc) {
	req := wire.NewRequest(r.key)
	// The reservation of the forwarded request covers the memory for decoding it.
	if _, err := wire.DecodeBounded(req, r.version, r.body, maxElements); err != nil {
		// The controller could not have decoded the request either, so there is nothing to retry.
		return nil, nil
	}
	merge := table[r.key].forwarding.retry(req, partial)
	if merge == nil {
		return nil, nil
	}
	h := wire.RequestHeader{Version: r.version, CorrelationID: r.corr, ClientID: r.client, HasClientID: true}
	return wire.AppendRequestFrame(nil, h, req)[wire.SizePrefixBytes:], merge
}

// mergeFunc merges a retry's response into the response so far.
type mergeFunc func(next wire.Message) wire.Message

// retryRule reduces req to the items that got NOT_CONTROLLER in partial. It returns nil if there are none.
type retryRule func(req, partial wire.Message) mergeFunc

// neverRetried is the retryRule of a handler that never puts NOT_CONTROLLER into its response.
func neverRetried(_, _ wire.Message) mergeFunc { return nil }

// retryWhole implements a retryRule for an atomic request.
func retryWhole(unfinished bool) mergeFunc {
	if !unfinished {
		return nil
	}
	return func(next wire.Message) wire.Message { return next }
}

// retryItems implements a retryRule for a request with one result per item, in order. A request with duplicate
// items has fewer results, and is not retried.
func retryItems[M wire.Message, Q, A any](items *[]Q, partial M, results func(M) []A, code func(A) wire.ErrorCode) mergeFunc {
	got := results(partial)
	if len(got) != len(*items) {
		return nil
	}

	var rest []Q
	var slots []*A
	for i := range got {
		if code(got[i]) == wire.CodeNotController {
			rest = append(rest, (*items)[i])
			slots = append(slots, &got[i])
		}
	}
	if len(rest) == 0 {
		return nil
	}

	*items = rest
	return func(next wire.Message) wire.Message {
		for i, a := range results(next.(M)) {
			if i < len(slots) {
				*slots[i] = a
			}
		}
		return partial
	}
}

// ambiguityRule corrects the response to a request that was resent because the first controller failed before
// responding. An "already exists" or "not found" error may be the effect of the first attempt, so the outcome is
// unknown, which REQUEST_TIMED_OUT expresses.
type ambiguityRule func(resp wire.Message)

// unambiguous is the ambiguityRule of a request whose response needs no correction.
func unambiguous(wire.Message) {}

// replaceAmbiguous turns any of the given codes into REQUEST_TIMED_OUT.
func replaceAmbiguous(code *wire.ErrorCode, text **string, ambiguous ...wire.ErrorCode) {
	if !slices.Contains(ambiguous, *code) {
		return
	}
	reported := "there is nothing to do"
	if *text != nil {
		reported = **text
	}
	*text = message(fmt.Errorf("the controller failed before responding and may have applied this change; the new controller reports: %s", reported))
	*code = wire.CodeRequestTimedOut
}
