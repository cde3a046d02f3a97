package api

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/wire"
)

// controllerKeys are the requests that only the controller handles, whichever broker receives them.
// ListPartitionReassignments is one, because a lagging broker would report a new reassignment as complete.
var controllerKeys = map[wire.Key]bool{
	wire.KeyCreateTopics: true, wire.KeyDeleteTopics: true, wire.KeyCreatePartitions: true, wire.KeyAlterConfigs: true,
	wire.KeyIncrementalAlterConfigs: true,
	wire.KeyCreateACLs:              true, wire.KeyDeleteACLs: true, wire.KeyAlterClientQuotas: true,
	wire.KeyAlterUserSCRAMCredentials: true,
	wire.KeyUpdateFeatures:            true, wire.KeyElectLeaders: true, wire.KeyAlterPartitionReassignments: true,
	wire.KeyListPartitionReassignments: true, wire.KeyUnregisterBroker: true, wire.KeyDescribeQuorum: true,
	wire.KeyAddRaftVoter: true, wire.KeyRemoveRaftVoter: true,
}

// mustForward reports whether the request is for the controller and that is another broker. Without a controller, this
// broker serves the read-only requests from its own metadata.
func mustForward(r *request) bool {
	if r.s.Cluster == nil || !controllerKeys[r.key] || r.s.Store.IsController() {
		return false
	}
	readOnly := r.key == wire.KeyDescribeQuorum || r.key == wire.KeyListPartitionReassignments
	return !readOnly || r.s.Cluster.Lifecycle.Waiting() == ""
}

// handleLocally runs a handler on this broker. If the broker stops being the controller meanwhile, it forwards the
// unfinished items, unless the request was itself forwarded: then the forwarding broker retries.
func handleLocally(r *request, handle func(*request) (listen.Pending, error)) (listen.Pending, error) {
	if r.s.Cluster == nil || !controllerKeys[r.key] {
		return handle(r)
	}
	p, err := withControllerTimeout(r, func(r *request) (listen.Pending, error) { return handleAndPropagate(r, handle) })
	if r.id.Via != "" {
		return p, err
	}
	// DescribeQuorum is served locally once this broker knows that there is no leader
	if errors.Is(err, meta.ErrNotController) && r.key != wire.KeyDescribeQuorum {
		return forward(r, nil)
	}
	if a, ok := p.(*readyResponse); ok && int64(len(r.frame.Body)) <= r.s.forwards.Size() {
		if _, fill := remainder(r, a.m); fill != nil {
			return forward(r, a.m)
		}
	}
	return p, err
}

// handleAndPropagate runs a handler on the controller, and waits until the other brokers have the resulting metadata.
func handleAndPropagate(r *request, handle func(*request) (listen.Pending, error)) (listen.Pending, error) {
	p, err := handle(r)
	if a, ok := p.(*readyResponse); ok && needsPropagation(a.m) && r.s.Store.IsController() {
		begin := time.Now()
		r.s.Cluster.Controller.Propagate(r.ctx)
		r.waited += time.Since(begin)
	}
	return p, err
}

// needsPropagation reports whether a client may conclude from the response that a change is complete. A progress report
// exists to show lag, and must not wait for it.
func needsPropagation(resp wire.Message) bool {
	switch m := resp.(type) {
	case *wire.DescribeQuorumResponse:
		return false
	case *wire.ListPartitionReassignmentsResponse:
		return len(m.Topics) == 0
	}
	return true
}

// withControllerTimeout runs a handler under controllerTimeout.
func withControllerTimeout(r *request, handle func(*request) (listen.Pending, error)) (listen.Pending, error) {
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
	size, limit := int64(len(r.frame.Body)), r.s.forwards.Size()
	if size > limit {
		return nil, fmt.Errorf("the request has %d bytes, but at most %d can be forwarded to the controller; split it into smaller requests", size, limit)
	}
	if err := r.resize(min(max(r.memory.bytes, forwardedFactor*len(r.body)), r.largest())); err != nil {
		return nil, err
	}
	client := r.asForwarded()
	r.frame.Retain()
	type result struct {
		m   wire.Message
		err error
	}
	done := make(chan result, 1)
	go func() { // ends within forwardTimeout
		defer r.frame.Release()
		ctx, cancel := context.WithTimeout(r.ctx, forwardTimeout)
		defer cancel()
		m, err := forwardWithRetry(ctx, r, partial, func(request []byte) (frame []byte, resent bool, err error) {
			if err := r.s.forwards.Acquire(ctx, size); err != nil {
				return nil, false, err
			}
			defer r.s.forwards.Release(size)
			frame, resent, err = r.s.Cluster.Peers.Forward(ctx, client, request)
			if frame != nil { // the change is applied, even if this broker does not catch up in time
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
