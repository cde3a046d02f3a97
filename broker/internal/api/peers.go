package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"runtime/debug"
	"slices"
	"strconv"
	"time"

	members "github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/wire"
)

// What brokers ask of each other: for themselves, and in the name of clients.

// peerCall answers another broker. Who got in by the listener for brokers is one.
func peerCall(r *request) (listen.Pending, error) {
	if !r.id.Broker {
		return nil, fmt.Errorf("%w: only brokers of the cluster may make this call, by their own listener", wire.ErrUnknownKey)
	}
	var req wire.PeerRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	if !members.Answered(req.Call) {
		_, err := r.s.Cluster.Answer(r.ctx, &req)
		return nil, err
	}
	r.frame.Retain()
	done := make(chan *wire.PeerResponse, 1)
	go func() { // it may wait for most brokers to agree; ends with that, or with the connection
		defer r.frame.Release()
		done <- answerPeer(r.ctx, r.s, &req)
	}()
	var got *wire.PeerResponse
	return r.later(func() bool { return len(done) > 0 }, func(ctx context.Context) (wire.Message, error) {
		select {
		case got = <-done:
			return got, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}), nil
}

func answerPeer(ctx context.Context, s *Server, req *wire.PeerRequest) *wire.PeerResponse {
	body, err := func() (_ []byte, err error) {
		defer s.contain(&err)
		return s.Cluster.Answer(ctx, req)
	}()
	refusal := (*peer.Refusal)(nil)
	switch {
	case errors.As(err, &refusal):
		return &wire.PeerResponse{ErrorCode: refusal.Code, ErrorMessage: &refusal.Text}
	case err != nil:
		return &wire.PeerResponse{ErrorCode: s.codeOf(err), ErrorMessage: message(err)}
	}
	return &wire.PeerResponse{Body: body}
}

// contain makes an error of a panic where no connection contains it: a client whose request meets a bug must not end the controller, and then the next one.
func (s *Server) contain(err *error) {
	if p := recover(); p != nil {
		s.Requests.Panics.Add(1)
		s.Logger.Error("BUG: panic in a request that brokers pass on; it is refused, the broker goes on", "panic", p, "stack", string(debug.Stack()))
		*err = fmt.Errorf("panic: %v", p)
	}
}

// forwardTimeout is how long a client's request waits for a controller. Clients have 30 seconds.
const forwardTimeout = 15 * time.Second

// controllerTime is how long the controller takes for a request, since its disk may hang: the broker that has passed it on has to hear what became of it
// before it gives up.
const controllerTime = forwardTimeout - 3*time.Second

// forward has the controller answer a request that changes what all brokers share. There clients' requests share memory with what brokers say to each other:
// a few that are as large as any request may be would have the quorum, and replicas, wait for them. So not many bytes are on their way at a time.
// so is what was answered already, as for carry.
func forward(r *request, so wire.Message) (listen.Pending, error) {
	size, most := int64(len(r.frame.Body)), r.s.forwards.Size()
	if size > most {
		return nil, fmt.Errorf("the request has %d bytes, and another broker, the controller, has to answer it, which takes %d: ask for less at once", size, most)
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
			frame, again, err = r.s.Cluster.Forward(ctx, who, request)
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

// forwardedBy is the client, for the broker that answers in this one's place.
func (c *caller) forwardedBy() members.Caller {
	return members.Caller{
		Principal: c.id.Principal, Client: c.client, Host: c.id.address(), Listener: c.id.Listener, Mechanism: c.id.Mechanism,
		Broker: cmp.Or(c.id.Via, strconv.Itoa(int(c.session.s.NodeID))), Super: c.id.Super, Bound: !c.free(),
	}
}

// forwarded is the controller's answer as this broker gives it. Without one the connection ends, upon which the client tries another broker.
func forwarded(r *request, frame []byte, err error) (wire.Message, error) {
	if err != nil {
		return nil, fmt.Errorf("%v: no controller has answered: %w", r.key, err)
	}
	_, body, err := wire.DecodeResponseHeader(frame, r.key, r.version)
	if err != nil {
		return nil, err
	}
	m := wire.NewResponse(r.key)
	if err := wire.Decode(m, r.version, body); err != nil {
		return nil, err
	}
	if at := throttleOf(m); at != nil { // the controller has no hold on a connection that is here
		r.session.mute(time.Duration(*at) * time.Millisecond)
	}
	return m, nil
}

// Forwarded answers a client's request that came to another broker. The answer is a frame without its size; nil: the request has none.
func (s *Server) Forwarded(ctx context.Context, who members.Caller, frame []byte) (_ []byte, err error) {
	defer s.contain(&err) // it may be this broker's own goroutine
	id := &Identity{Principal: who.Principal, Super: who.Super, Listener: who.Listener, Mechanism: who.Mechanism, Via: who.Broker}
	id.Host, _ = netip.ParseAddr(who.Host) // a client by a socket has none
	c := &session{s: s, bound: who.Bound}
	c.become(id)
	f := listen.NewFrame(slices.Clone(frame))
	defer f.Release()
	p, err := c.Serve(ctx, f)
	if err != nil || p == nil {
		return nil, err
	}
	var out listen.Out
	if err := p.Finish(ctx, &out); err != nil {
		return nil, err
	}
	answer, err := out.Flatten()
	if err != nil {
		return nil, err
	}
	return answer[wire.SizePrefixBytes:], nil
}

// askTimeout is how long another broker may take to say something of itself.
const askTimeout = 5 * time.Second

// askBroker has another broker answer a request in the client's name, in a version that may not be the client's.
func askBroker(ctx context.Context, r *request, id int32, version int16, ask, answer wire.Message) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	frame := wire.AppendRequestFrame(nil, wire.RequestHeader{Version: version, ClientID: r.client, HasClientID: true}, ask)
	got, err := r.s.Cluster.Ask(ctx, id, r.forwardedBy(), frame[wire.SizePrefixBytes:])
	if err != nil {
		return fmt.Errorf("broker %d, which would know, does not answer: %w", id, err)
	}
	_, body, err := wire.DecodeResponseHeader(got, ask.Key(), version)
	if err != nil {
		return err
	}
	return wire.Decode(answer, version, body)
}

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
	return !asks || r.s.Cluster.Waiting() == ""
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

// everywhere has the controller answer when the other brokers know what it says. Who asks how far they are is told at once.
func everywhere(r *request, handle func(*request) (listen.Pending, error)) (listen.Pending, error) {
	p, err := handle(r)
	if err == nil && r.key != wire.KeyDescribeQuorum && r.s.Store.Decides() {
		begin := time.Now()
		r.s.Cluster.Spread(r.ctx)
		r.waited += time.Since(begin)
	}
	return p, err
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
