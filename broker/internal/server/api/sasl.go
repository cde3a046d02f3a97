package api

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/server/authn"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/internal/sleep"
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
	delay      time.Duration  // before the response to the failure
}

// Restrictions implements listen.Restricter.
func (c *session) Restrictions() listen.Restrictions {
	e := c.sasl
	switch {
	case e == nil || (e.user != "" && !e.closing):
		return listen.Restrictions{}
	case e.closing:
		return listen.Restrictions{Close: true}
	}
	return listen.Restrictions{Unauthenticated: true, MaxBytes: e.MessageBytes + headerBytes, Deadline: e.started.Add(authTimeout)}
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
	case e.user == "" && k != wire.KeyAPIVersions && k != wire.KeySASLAuthenticate:
		// SaslAuthenticate is exempt, because its handler responds with an error.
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
		return wire.CodeUnsupportedSaslMechanism // The client may choose another mechanism.
	case e.user != "" && mechanism != e.mechanism:
		r.s.failures.log(r, e.user,
			fmt.Sprintf("the client authenticated with %s and tried to re-authenticate with %s", e.mechanism, mechanism))
		e.closing = true
		return wire.CodeIllegalSaslState
	}
	exchange, err := e.Authenticator.Begin(mechanism)
	// Begin fails only if the authenticator lacks an enabled mechanism.
	if err != nil {
		return r.s.codeOf(err)
	}
	e.exchange, e.mechanism, e.raw = exchange, mechanism, r.version == 0
	return wire.CodeNone
}

// saslStep passes the client's next message to the exchange. A failure is an *authn.Failure, for the log. It closes the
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
	// The exchange continues if it has no result yet, or if it has one more message to send before it fails.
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

// completeAuth switches the connection to the authenticated user and its current groups. Errors: *authn.Failure.
func (c *session) completeAuth(ctx context.Context, r *authn.Result) (lifetime time.Duration, err error) {
	e := c.sasl
	if e.user != "" && e.user != r.User {
		return 0, &authn.Failure{User: r.User,
			Why: fmt.Sprintf("re-authentication as a different user; the connection belongs to %.100q", e.user)}
	}

	// The session ends at the mechanism's limit or when the token expires, whichever comes first.
	lifetime = e.MaxLife[e.mechanism]
	if !r.Expires.IsZero() {
		left := r.Expires.Sub(c.s.Clock.Wall())
		if left <= 0 {
			return 0, &authn.Failure{User: r.User, Why: fmt.Sprintf("the token expired %v ago", -left.Round(time.Second))}
		}
		if lifetime == 0 || left < lifetime {
			lifetime = left
		}
	}

	// Deleting a user with stored credentials must close its connections, so they are registered.
	if r.Stored && !c.s.userConns.add(ctx, c, r.User) {
		return 0, &authn.Failure{User: r.User, Why: "the user was deleted during authentication"}
	}

	// Requests in flight keep the old identity, so the new one is a copy.
	id := *c.caller.id
	id.Principal, id.Groups, id.Mechanism, id.Expires = "User:"+r.User, r.Groups, e.mechanism, time.Time{}
	if lifetime > 0 {
		id.Expires = time.Now().Add(lifetime)
	}
	e.user = r.User
	c.setIdentity(&id)
	c.caller.client = c.header.ClientID
	c.s.Security.Audit.Authenticated(c.caller.actor(), id.Groups...)
	return lifetime, nil
}

// authFailed logs a failed authentication once, and returns how long to delay its response.
func authFailed(r *request, err error) time.Duration {
	e := r.session.sasl
	if e.logged {
		return e.delay
	}
	user, reason := "", err.Error()
	if failure := (*authn.Failure)(nil); errors.As(err, &failure) {
		user = failure.User
	}
	r.s.Security.Audit.AuthFailed(r.id.Listener, e.mechanism)
	e.logged, e.delay = true, r.s.failures.add(r, user, reason)
	return e.delay
}

// serveRawSASL handles a SASL message without a request header, and responds in kind. A failure closes the connection.
func (c *session) serveRawSASL(ctx context.Context, f *listen.RequestBuffer) (listen.Pending, error) {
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

func (s *delayedClose) Finish(ctx context.Context, _ *listen.Out) error {
	return sleep.For(ctx, s.after)
}

// authFailures counts the authentication failures of the current minute. Repeated failures from an address get growing
// delays, and each kind is logged at its 1st, 10th, 100th … occurrence.
type authFailures struct {
	logger  *slog.Logger
	console *Console // may be nil

	hosts loglimit.Counter[string]      // by client address
	kinds loglimit.Counter[authFailure] // for rate-limiting the log
}

// authFailure is one kind of failure in the log.
type authFailure struct{ host, client, listener, user, reason string }

// Limits on the entries per minute. Further failures share one entry.
const (
	maxHosts = 10_000
	maxKinds = 100
)

// After freeFailures failures in a minute, an address's delay grows, up to maxDelay.
const (
	freeFailures = 10
	maxDelay     = time.Second
)

// add records a failure, and returns how long to delay its response.
func (f *authFailures) add(r *request, user, reason string) time.Duration {
	f.log(r, user, reason)
	_, times := f.hosts.Add(time.Now(), r.clientHost(), maxHosts)
	return delayOf(r.session.sasl.Delay, times)
}

// delayOf returns the delay of the nth failure in a minute.
func delayOf(first time.Duration, n int) time.Duration {
	return min(first*time.Duration(max(n-freeFailures+1, 1)), max(first, maxDelay))
}

// log logs the reason for a failure, which the client is not told.
func (f *authFailures) log(r *request, user, reason string) {
	f.console.authFailed(r, user, reason)
	k, times := f.kinds.Add(time.Now(), authFailure{r.clientHost(), clip(r.client), r.id.Listener, clip(user), reason}, maxKinds)
	if !loglimit.PowerOfTen(times) {
		return
	}
	if k == (authFailure{}) {
		k.reason = "many other clients also failed to authenticate"
	}
	f.logger.Warn("authentication failed", "why", k.reason, "user", k.user, "listener", k.listener, "remote", k.host,
		"client_id", k.client, "times_this_minute", times)
}

// clip truncates a client-supplied string, and copies it so that it does not pin a larger one.
func clip(s string) string { return strings.Clone(s[:min(len(s), 100)]) }

// userConns tracks the connections of users with stored credentials, so that deleting a user closes them.
type userConns struct {
	store *meta.Store

	mu          sync.Mutex
	byUser      map[string]map[*session]struct{}
	credentials immutable.Map[meta.ScramKey, meta.Scram] // of the last image
}

// add registers a user's connection until ctx, the connection's context, ends. It returns false if the user no longer
// exists.
func (p *userConns) add(ctx context.Context, c *session, user string) bool {
	p.mu.Lock()
	if p.byUser[user] == nil {
		p.byUser[user] = map[*session]struct{}{}
	}
	_, known := p.byUser[user][c]
	p.byUser[user][c] = struct{}{}
	p.mu.Unlock()
	if !known {
		context.AfterFunc(ctx, func() { p.remove(c, user) })
	}

	// The user is checked after the registration, so that follow closes the connection after any later deletion.
	return p.store.Image().HasUser(user)
}

func (p *userConns) remove(c *session, user string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byUser[user], c)
	if len(p.byUser[user]) == 0 {
		delete(p.byUser, user)
	}
}

// follow closes the connections of the users that were deleted since the last image.
func (p *userConns) follow(i *meta.Image) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for k := range immutable.Changed(p.credentials, i.Scram) {
		if i.HasUser(k.User) {
			continue
		}
		for c := range p.byUser[k.User] {
			c.sasl.disconnect()
		}
	}
	p.credentials = i.Scram
}
