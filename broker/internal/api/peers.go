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
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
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
	if !members.HasResponse(req.Call) {
		_, err := r.s.Cluster.Handle(r.ctx, &req)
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
		return s.Cluster.Handle(ctx, req)
	}()
	refusal := (*peer.RemoteError)(nil)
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

// forwardedBy is the client, for the broker that answers in this one's place.
func (c *caller) forwardedBy() rpc.Caller {
	return rpc.Caller{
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
func (s *Server) Forwarded(ctx context.Context, who rpc.Caller, frame []byte) (_ []byte, err error) {
	defer s.contain(&err) // it may be this broker's own goroutine
	id := &Identity{Principal: who.Principal, Super: who.Super, Listener: who.Listener, Mechanism: who.Mechanism, Via: who.Broker}
	id.Host, _ = netip.ParseAddr(who.Host) // a client by a socket has none
	c := &session{s: s, bound: who.Bound}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.Memory != nil {
		c.account = s.Memory.Account(func(int64) { cancel() })
	}
	c.become(id)
	f := listen.NewFrame(slices.Clone(frame))
	defer f.Release()
	p, err := c.Serve(ctx, f)
	if err != nil || p == nil {
		return nil, err
	}
	var out listen.Out
	defer out.Discard()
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
	got, err := r.s.Cluster.Peers.Proxy(ctx, id, r.forwardedBy(), frame[wire.SizePrefixBytes:])
	if err != nil {
		return fmt.Errorf("broker %d, which would know, does not answer: %w", id, err)
	}
	_, body, err := wire.DecodeResponseHeader(got, ask.Key(), version)
	if err != nil {
		return err
	}
	return wire.Decode(answer, version, body)
}
