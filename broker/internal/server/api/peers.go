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
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// This file handles inter-broker requests: the brokers' own calls, and the client requests that they forward.

// peerCall handles a call from another broker, which is any client of the inter-broker listener.
func peerCall(r *request) (listen.Pending, error) {
	if !r.id.Broker {
		return nil, fmt.Errorf("%w: this request is accepted only on the inter-broker listener", wire.ErrUnknownKey)
	}
	var req wire.PeerRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	if !members.HasResponse(req.Call) {
		_, err := r.s.Cluster.Handle(r.ctx, &req)
		return nil, err
	}

	// A call may wait for the quorum, so it must not block the connection's reader. The goroutine ends with the call or
	// with the connection.
	r.buffer.Retain()
	done := make(chan *wire.PeerResponse, 1)
	go func() {
		defer r.buffer.Release()
		done <- handlePeer(r.ctx, r.s, &req)
	}()
	var got *wire.PeerResponse
	return r.respondLater(func() bool { return len(done) > 0 }, func(ctx context.Context) (wire.Message, error) {
		select {
		case got = <-done:
			return got, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}), nil
}

func handlePeer(ctx context.Context, s *Server, req *wire.PeerRequest) *wire.PeerResponse {
	body, err := func() (_ []byte, err error) {
		defer s.recoverPanic(&err)
		return s.Cluster.Handle(ctx, req)
	}()
	refusal := (*transport.RemoteError)(nil)
	switch {
	case errors.As(err, &refusal):
		return &wire.PeerResponse{ErrorCode: refusal.Code, ErrorMessage: &refusal.Text}
	case err != nil:
		return &wire.PeerResponse{ErrorCode: s.codeOf(err), ErrorMessage: message(err)}
	}
	return &wire.PeerResponse{Body: body}
}

// recoverPanic turns a panic into an error where no connection would recover it. Otherwise one client request that hits
// a bug would crash each controller in turn.
func (s *Server) recoverPanic(err *error) {
	if p := recover(); p != nil {
		s.Requests.Panics.Add(1)
		s.Logger.Error("BUG: panic in a forwarded request; refusing it", "panic", p, "stack", string(debug.Stack()))
		*err = fmt.Errorf("panic: %v", p)
	}
}

// asForwarded describes the client to the broker that handles its request.
func (c *caller) asForwarded() rpc.Caller {
	return rpc.Caller{
		Principal: c.id.Principal, Client: c.client, Host: c.id.address(), Listener: c.id.Listener, Mechanism: c.id.Mechanism,
		Broker: cmp.Or(c.id.Via, strconv.Itoa(int(c.session.s.NodeID))), Super: c.id.Super, Bound: !c.unrestricted(),
		Groups: c.id.Groups,
	}
}

// forwardedIdentity reverses asForwarded.
func forwardedIdentity(client rpc.Caller) *Identity {
	id := &Identity{Principal: client.Principal, Groups: client.Groups, Super: client.Super, Listener: client.Listener,
		Mechanism: client.Mechanism, Via: client.Broker}
	id.Host, _ = netip.ParseAddr(client.Host) // a Unix socket client has no address
	return id
}

// decodeForwarded decodes the controller's response. An error closes the connection, so that the client tries another
// broker.
func decodeForwarded(r *request, frame []byte, err error) (wire.Message, error) {
	if err != nil {
		return nil, fmt.Errorf("%v: no controller responded: %w", r.key, err)
	}
	_, body, err := wire.DecodeResponseHeader(frame, r.key, r.version)
	if err != nil {
		return nil, err
	}
	m := wire.NewResponse(r.key)
	if err := wire.Decode(m, r.version, body); err != nil {
		return nil, err
	}

	// The controller cannot mute the client's connection, so this broker applies the throttle time.
	if at := throttleOf(m); at != nil {
		r.session.mute(time.Duration(*at) * time.Millisecond)
	}
	return m, nil
}

// Forwarded handles a client request that another broker received. It returns the response frame without its size, or
// nil if there is no response.
func (s *Server) Forwarded(ctx context.Context, client rpc.Caller, frame []byte) (_ []byte, err error) {
	// The request may run outside any connection, where nothing else would recover a panic.
	defer s.recoverPanic(&err)

	// The request runs in a session of its own, with the client's identity.
	c := &session{s: s, enforceACLs: client.Bound}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.Memory != nil {
		c.account = s.Memory.Account(func(int64) { cancel() })
	}
	c.setIdentity(forwardedIdentity(client))

	f := listen.NewRequestBuffer(slices.Clone(frame))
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
	resp, err := out.Flatten()
	if err != nil {
		return nil, err
	}
	return resp[wire.SizePrefixBytes:], nil
}

// askTimeout limits askBroker.
const askTimeout = 5 * time.Second

// askBroker sends a request to another broker on the client's behalf, possibly in another version than the client's.
func askBroker(ctx context.Context, r *request, id int32, version int16, req, resp wire.Message) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	frame := wire.AppendRequestFrame(nil, wire.RequestHeader{Version: version, ClientID: r.client, HasClientID: true}, req)
	got, err := r.s.Cluster.Peers.Proxy(ctx, id, r.asForwarded(), frame[wire.SizePrefixBytes:])
	if err != nil {
		return fmt.Errorf("broker %d did not respond: %w", id, err)
	}
	_, body, err := wire.DecodeResponseHeader(got, req.Key(), version)
	if err != nil {
		return err
	}
	return wire.Decode(resp, version, body)
}
