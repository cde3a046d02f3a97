package api

import (
	"context"
	"errors"
	"net/netip"

	"github.com/streambus/streambus/broker/internal/server/authn"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/internal/sleep"
)

// WebListener is the listener name of HTTP clients. Kafka listeners have upper-case names, so it cannot collide.
const WebListener = "web"

// ErrCredentials is all that an HTTP client learns of a failed authentication. The log has the reason.
var ErrCredentials = errors.New("authentication failed")

// AuthenticateHTTP checks an HTTP request's credentials as a one-step SASL exchange of the named listener, and returns
// the principal and its groups. A failure is logged, counted and delayed like that of a Kafka client. Errors:
// ErrCredentials, or ctx's.
func (s *Server) AuthenticateHTTP(ctx context.Context, listener, mechanism, message string, host netip.Addr,
	agent string) (principal string, groups []string, err error) {
	// authFailed and the audit log take a request, so this function builds one without a connection.
	c := &session{s: s, sasl: &saslState{SASLConfig: s.Security.SASL[listener], mechanism: mechanism}}
	r := &request{s: s, caller: caller{session: c, client: agent,
		id: &Identity{Host: host, Listener: WebListener, Mechanism: mechanism}}}

	var done *authn.Result
	exchange, err := c.sasl.Authenticator.Begin(mechanism)
	if err == nil {
		_, done, err = exchange.Step(ctx, []byte(message))
	}
	switch {
	case ctx.Err() != nil:
		return "", nil, context.Cause(ctx)
	case err != nil:
		if err := sleep.For(ctx, authFailed(r, err)); err != nil {
			return "", nil, err
		}
		return "", nil, ErrCredentials
	}

	r.id.Principal = "User:" + done.User
	s.Security.Audit.Authenticated(r.actor(), done.Groups...)
	return r.id.Principal, done.Groups, nil
}

// SessionAs returns the sessions of in-process connections that act for an HTTP client. Like clients of the Unix socket,
// they reach other brokers through this one (proxy.go).
func (s *Server) SessionAs(id *Identity) func(listen.Peer) listen.Session {
	return func(peer listen.Peer) listen.Session {
		c := s.Session(peer).(*session)
		c.setIdentity(id)
		return c
	}
}
