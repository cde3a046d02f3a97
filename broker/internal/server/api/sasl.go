package api

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/security/authn"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// A connection to a SASL listener is served only after authentication:
//
//	ApiVersions?  SaslHandshake 1  SaslAuthenticate…   each SASL message in a request
//	ApiVersions?  SaslHandshake 0  message…            raw SASL messages, as clients before Kafka 1.0 send them
//	…  SaslHandshake  SaslAuthenticate…                re-authentication (KIP-368), which must be as the same user
//
// Any other request before authentication or after the session expires closes the connection without a response, as in
// Kafka. The log gives the reason.

// SASLConfig configures SASL on one listener.
type SASLConfig struct {
	Authenticator *authn.Authenticator
	Protocol      string                   // the listener's security.protocol, for log messages
	Mechanisms    []string                 // enabled, strongest first
	MaxLife       map[string]time.Duration // until re-authentication, by mechanism; 0: never
	MessageBytes  int                      // maximum size of a SASL message
	Delay         time.Duration            // before the response to a failed authentication
}

// authTimeout is how long a client may take to authenticate.
const authTimeout = 10 * time.Second

// headerBytes allows for the request header and client ID around a SASL message.
const headerBytes = 4 << 10

// saslState is a connection's authentication state. Only the reader uses it.
type saslState struct {
	*SASLConfig
	disconnect func()
	started    time.Time
	exchange   authn.Exchange // in progress, or nil
	mechanism  string         // of the current or last successful exchange
	raw        bool           // messages come without request headers
	user       string         // empty until authenticated
	closing    bool           // close after the pending response
	logged     bool           // the failure has been logged
	delay      time.Duration  // of the failure's response
}

// Restrictions implements listen.Restricter.
func (c *session) Restrictions() listen.Restrictions {
	e := c.sasl
	switch {
	case e == nil || e.user != "" && !e.closing:
		return listen.Restrictions{}
	case e.closing:
		return listen.Restrictions{Close: true}
	}
	return listen.Restrictions{Unauthenticated: true, FrameBytes: e.MessageBytes + headerBytes, Deadline: e.started.Add(authTimeout)}
}

// saslRejection explains why a request is not allowed in the current SASL state, or returns "".
func (c *session) saslRejection(k wire.Key) string {
	e := c.sasl
	switch {
	case e == nil:
	case e.exchange != nil:
		if k != wire.KeySASLAuthenticate {
			return fmt.Sprintf("the client sent %v during SASL authentication", k)
		}
	case k == wire.KeySASLHandshake:
	case e.user == "" && k != wire.KeyAPIVersions && k != wire.KeySASLAuthenticate: // SaslAuthenticate gets an error response
		return fmt.Sprintf("the client sent %v before authenticating; set security.protocol=%s and sasl.mechanism=%s on the client",
			k, e.Protocol, e.Mechanisms[0])
	case !c.caller.id.Expires.IsZero() && time.Now().After(c.caller.id.Expires):
		return fmt.Sprintf("the client sent %v after its session expired (connections.max.reauth.ms, or its token); a client that does not re-authenticate will reconnect", k)
	}
	return ""
}

// errNoSASL tells a client that it has the wrong security protocol. Like Kafka, the broker responds instead of
// disconnecting.
var errNoSASL = errors.New("SASL is not enabled on this listener")

// logNoSASL logs a SASL request on a listener without SASL.
func logNoSASL(r *request) {
	r.s.failures.log(r, "", errNoSASL.Error()+": the client's security.protocol must not begin with SASL_")
}

// chooseMechanism starts a SASL exchange.
func chooseMechanism(r *request, mechanism string) wire.ErrorCode {
	e := r.session.sasl
	switch {
	case e == nil:
		logNoSASL(r)
		return wire.CodeIllegalSaslState
	case !slices.Contains(e.Mechanisms, mechanism):
		r.s.failures.log(r, "", fmt.Sprintf("the client requested SASL mechanism %.50q, but sasl.enabled.mechanisms has only %s",
			mechanism, strings.Join(e.Mechanisms, ", ")))
		return wire.CodeUnsupportedSaslMechanism // it may choose another one
	case e.user != "" && mechanism != e.mechanism:
		r.s.failures.log(r, e.user,
			fmt.Sprintf("the client authenticated with %s and tried to re-authenticate with %s", e.mechanism, mechanism))
		e.closing = true
		return wire.CodeIllegalSaslState
	}
	exchange, err := e.Authenticator.Begin(mechanism)
	if err != nil { // the authenticator lacks an enabled mechanism
		return r.s.codeOf(err)
	}
	e.exchange, e.mechanism, e.raw = exchange, mechanism, r.version == 0
	return wire.CodeNone
}

// saslStep passes the client's next message to the exchange. A failure is an *authn.Refusal, for the log. It closes the
// connection, unless the mechanism also has a message to send.
func (c *session) saslStep(ctx context.Context, in []byte) (out []byte, lifetime time.Duration, err error) {
	e := c.sasl
	if len(in) > e.MessageBytes {
		e.closing = true
		return nil, 0, &authn.Failure{Why: fmt.Sprintf("a SASL message of %d bytes exceeds the limit of %d (sasl.server.max.receive.size)",
			len(in), e.MessageBytes)}
	}
	within, cancel := context.WithTimeout(ctx, authTimeout)
	defer cancel()
	out, done, err := e.exchange.Step(within, in)
	if done == nil && (err == nil || out != nil) {
		return out, 0, err
	}
	e.exchange = nil
	if err == nil {
		lifetime, err = c.completeAuth(ctx, done)
	}
	if err != nil {
		e.closing = true
		return nil, 0, err
	}
	return out, lifetime, nil
}

// completeAuth switches the connection to the authenticated user. Errors: *authn.Refusal.
func (c *session) completeAuth(ctx context.Context, r *authn.Result) (lifetime time.Duration, err error) {
	e := c.sasl
	if e.user != "" && e.user != r.User {
		return 0, &authn.Failure{User: r.User,
			Why: fmt.Sprintf("re-authentication as a different user; the connection belongs to %.100q", e.user)}
	}
	lifetime = e.MaxLife[e.mechanism]
	if !r.Expires.IsZero() {
		left := r.Expires.Sub(c.s.Now())
		if left <= 0 {
			return 0, &authn.Failure{User: r.User, Why: fmt.Sprintf("the token expired %v ago", -left.Round(time.Second))}
		}
		if lifetime == 0 || left < lifetime {
			lifetime = left
		}
	}
	if r.Stored && !c.s.userConns.add(ctx, c, r.User) {
		return 0, &authn.Failure{User: r.User, Why: "the user was deleted during authentication"}
	}
	id := *c.caller.id
	id.Principal, id.Mechanism, id.Expires = "User:"+r.User, e.mechanism, time.Time{}
	if lifetime > 0 {
		id.Expires = time.Now().Add(lifetime)
	}
	e.user = r.User
	c.setIdentity(&id)
	c.caller.client = c.header.ClientID
	c.s.Security.Audit.Authenticated(c.caller.actor())
	return lifetime, nil
}

// authFailed logs a failed authentication once, and returns how long to delay its response.
func authFailed(r *request, err error) time.Duration {
	e := r.session.sasl
	if e.logged {
		return e.delay
	}
	user, reason := "", err.Error()
	if refusal := (*authn.Failure)(nil); errors.As(err, &refusal) {
		user = refusal.User
	}
	r.s.Security.Audit.AuthFailed(r.id.Listener, e.mechanism)
	e.logged, e.delay = true, r.s.failures.add(r, user, reason)
	return e.delay
}

// serveRawSASL handles a SASL message without a request header, and responds in kind. A failure closes the connection.
func (c *session) serveRawSASL(ctx context.Context, f *listen.Frame) (listen.Pending, error) {
	c.header.Key, c.header.Version = wire.KeySASLAuthenticate, 0
	c.caller.client, c.caller.key = c.header.ClientID, c.header.Key
	r := &request{caller: c.caller, ctx: ctx, s: c.s}
	c.s.Requests.Begin(r.key, r.version)
	out, _, err := c.saslStep(ctx, f.Body)
	if ctx.Err() != nil {
		return nil, err
	}
	if err != nil {
		if after := authFailed(r, err); out == nil {
			return &delayedClose{after}, nil
		}
	}
	return rawResponse(append(binary.BigEndian.AppendUint32(nil, uint32(len(out))), out...)), nil
}

// rawResponse is a response without a header.
type rawResponse []byte

func (rawResponse) Ready() bool { return true }

func (b rawResponse) Finish(_ context.Context, o *listen.Out) error {
	o.SetBytes(append(o.Bytes(), b...))
	return nil
}

// delayedClose sends nothing, and delays closing the connection.
type delayedClose struct{ after time.Duration }

func (*delayedClose) Ready() bool { return false }

func (s *delayedClose) Finish(ctx context.Context, _ *listen.Out) error { return sleep(ctx, s.after) }

// sleep waits for d. Errors: ctx's.
func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
