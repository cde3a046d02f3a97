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

// Requests that are the controller's to answer, whichever broker they come to.

// controlled are the requests that only the controller can answer. Another broker may not have heard yet that a partition moves, and would say that the
// move is over.
var controlled = map[wire.Key]bool{
	wire.KeyCreateTopics: true, wire.KeyDeleteTopics: true, wire.KeyCreatePartitions: true, wire.KeyAlterConfigs: true, wire.KeyIncrementalAlterConfigs: true,
	wire.KeyCreateACLs: true, wire.KeyDeleteACLs: true, wire.KeyAlterClientQuotas: true, wire.KeyAlterUserSCRAMCredentials: true,
	wire.KeyUpdateFeatures: true, wire.KeyElectLeaders: true, wire.KeyAlterPartitionReassignments: true,
	wire.KeyListPartitionReassignments: true, wire.KeyUnregisterBroker: true, wire.KeyDescribeQuorum: true, wire.KeyAddRaftVoter: true, wire.KeyRemoveRaftVoter: true,
}

// elsewhere says whether the request is the controller's to answer, and that is another broker. If nobody is, this broker says what it knows.
func elsewhere(r *request) bool {
	if r.s.Cluster == nil || !controlled[r.key] || r.s.Store.Decides() {
		return false
	}
	asks := r.key == wire.KeyDescribeQuorum || r.key == wire.KeyListPartitionReassignments
	return !asks || r.s.Cluster.Lifecycle.Waiting() == ""
}

// answerHere has this broker answer a request. What it leaves undone since another one is the controller by now, it passes on, unless another broker has
// asked in a client's name: that one does.
func answerHere(r *request, handle func(*request) (listen.Pending, error)) (listen.Pending, error) {
	if r.s.Cluster == nil || !controlled[r.key] {
		return handle(r)
	}
	p, err := inTime(r, func(r *request) (listen.Pending, error) { return everywhere(r, handle) })
	if r.id.Via != "" {
		return p, err
	}
	if errors.Is(err, meta.ErrNotController) && r.key != wire.KeyDescribeQuorum { // who only asks has this broker's word as soon as it knows that nobody leads
		return forward(r, nil)
	}
	if a, ok := p.(*answered); ok && int64(len(r.frame.Body)) <= r.s.forwards.Size() {
		if _, fill := remainder(r, a.m); fill != nil {
			return forward(r, a.m)
		}
	}
	return p, err
}

// everywhere has the controller answer when the other brokers know what it says.
func everywhere(r *request, handle func(*request) (listen.Pending, error)) (listen.Pending, error) {
	p, err := handle(r)
	if a, ok := p.(*answered); ok && settles(a.m) && r.s.Store.Decides() {
		begin := time.Now()
		r.s.Cluster.Controller.Propagate(r.ctx)
		r.waited += time.Since(begin)
	}
	return p, err
}

// settles says that a client may take something for done by an answer. Who is told how far brokers or moves are looks for what lags, and must not
// wait for it.
func settles(answer wire.Message) bool {
	switch m := answer.(type) {
	case *wire.DescribeQuorumResponse:
		return false
	case *wire.ListPartitionReassignmentsResponse:
		return len(m.Topics) == 0
	}
	return true
}

// inTime has the controller answer within controllerTime.
func inTime(r *request, handle func(*request) (listen.Pending, error)) (listen.Pending, error) {
	whole := r.ctx
	ctx, cancel := context.WithTimeout(whole, controllerTime)
	defer func() {
		cancel()
		r.ctx = whole
	}()
	r.ctx = ctx
	return handle(r)
}

// forwardTimeout is how long a client's request waits for a controller. Clients have 30 seconds.
const forwardTimeout = 15 * time.Second

// controllerTime is how long the controller takes for a request, since its disk may hang: the broker that has passed it on has to hear what became of it
// before it gives up.
const controllerTime = forwardTimeout - 3*time.Second

// forwardedFactor estimates the memory for the controller's response from the size of a request that is not decoded here.
const forwardedFactor = 64

// forward has the controller answer a request that changes what all brokers share. There clients' requests share memory with what brokers say to each other:
// a few that are as large as any request may be would have the quorum, and replicas, wait for them. So not many bytes are on their way at a time.
// so is what was answered already, as for carry.
func forward(r *request, so wire.Message) (listen.Pending, error) {
	size, most := int64(len(r.frame.Body)), r.s.forwards.Size()
	if size > most {
		return nil, fmt.Errorf("the request has %d bytes, and another broker, the controller, has to answer it, which takes %d: ask for less at once", size, most)
	}
	if err := r.resize(min(max(r.memory.bytes, forwardedFactor*len(r.body)), r.largest())); err != nil {
		return nil, err
	}
	who := r.forwardedBy()
	r.frame.Retain()
	type result struct {
		m   wire.Message
		err error
	}
	done := make(chan result, 1)
	go func() { // ends with the answer, or after forwardTimeout
		defer r.frame.Release()
		ctx, cancel := context.WithTimeout(r.ctx, forwardTimeout)
		defer cancel()
		m, err := carry(ctx, r, so, func(request []byte) (frame []byte, again bool, err error) {
			if err := r.s.forwards.Acquire(ctx, size); err != nil {
				return nil, false, err
			}
			defer r.s.forwards.Release(size)
			frame, again, err = r.s.Cluster.Peers.Forward(ctx, who, request)
			if frame != nil { // it is done, also if this broker does not hear of it in time
				_ = r.s.Topics.Await(ctx, r.s.Store.Image().Index())
				err = nil
			}
			return frame, again, err
		})
		done <- result{m, err}
	}()
	return r.later(func() bool { return len(done) > 0 }, func(ctx context.Context) (wire.Message, error) {
		select {
		case got := <-done:
			return got.m, got.err
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}), nil
}
