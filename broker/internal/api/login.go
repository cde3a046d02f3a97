package api

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/authn"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

// Logging in on the wire. A connection to a listener with a Login is served once its client has said who it is:
//
//	ApiVersions?  SaslHandshake 1  SaslAuthenticate…            the messages of the mechanism, each in a request
//	ApiVersions?  SaslHandshake 0  message…                     the same without headers, as clients before Kafka 1.0 send them
//	…  SaslHandshake  SaslAuthenticate…                         again, before the login ends (KIP-368): as the same user, or the connection ends
//
// Whatever else comes before a login, or after its end, closes the connection without an answer, as in Kafka. The log says why.

// Login is how the clients of a listener log in.
type Login struct {
	Desk         *authn.Authenticator
	Protocol     string                   // that the clients need, for the log
	Mechanisms   []string                 // that are taken, the best first
	MaxLife      map[string]time.Duration // until re-authentication, by mechanism; 0: never
	MessageBytes int                      // the largest message of a mechanism that is taken
	Delay        time.Duration            // until a failed one is answered
}

// patience is how long a client may take to log in.
const patience = 10 * time.Second

// headerBytes is what a request has around a mechanism's message: its header and its client's name.
const headerBytes = 4 << 10

// entry is where a connection stands with its login. Only its reader touches it.
type entry struct {
	*Login
	hangUp    func()
	began     time.Time
	talk      authn.Exchange // under way; nil: none
	mechanism string         // of talk, or of the login that succeeded
	bare      bool           // talk's messages come without headers
	user      string         // who has logged in; "": nobody yet
	over      bool           // the last answer is on its way
	told      bool           // the log knows that this login has failed
	delay     time.Duration  // of the answer to that
}

// Bounds implements listen.Doorkeeper.
func (c *session) Restrictions() listen.Restrictions {
	e := c.entry
	switch {
	case e == nil || e.user != "" && !e.over:
		return listen.Restrictions{}
	case e.over:
		return listen.Restrictions{Close: true}
	}
	return listen.Restrictions{Unauthenticated: true, FrameBytes: e.MessageBytes + headerBytes, Deadline: e.began.Add(patience)}
}

// bars says why a request is not served at this point; "": it is.
func (c *session) bars(k wire.Key) string {
	e := c.entry
	switch {
	case e == nil:
	case e.talk != nil:
		if k != wire.KeySASLAuthenticate {
			return fmt.Sprintf("the client sent %v in the middle of its login", k)
		}
	case k == wire.KeySASLHandshake:
	case e.user == "" && k != wire.KeyAPIVersions && k != wire.KeySASLAuthenticate: // the second is answered with an error
		return fmt.Sprintf("the client sent %v before a login: it needs security.protocol=%s and sasl.mechanism=%s", k, e.Protocol, e.Mechanisms[0])
	case !c.who.id.Expires.IsZero() && time.Now().After(c.who.id.Expires):
		return fmt.Sprintf("the client sent %v after its login had ended (connections.max.reauth.ms, or its token): if it does not log in again by itself, it connects again", k)
	}
	return ""
}

// errNoSASL: the client has chosen the wrong security protocol, and hears so instead of being cut off, as from Kafka.
var errNoSASL = errors.New("this listener has no login")

// noLogin is for the log.
func noLogin(r *request) {
	r.s.failures.log(r, "", errNoSASL.Error()+": the client's security.protocol must not begin with SASL_ here")
}

// chooseMechanism begins a conversation.
func chooseMechanism(r *request, mechanism string) wire.ErrorCode {
	e := r.session.entry
	switch {
	case e == nil:
		noLogin(r)
		return wire.CodeIllegalSaslState
	case !slices.Contains(e.Mechanisms, mechanism):
		r.s.failures.log(r, "", fmt.Sprintf("the client wants to log in by %.50q; served are %s (sasl.enabled.mechanisms)", mechanism, strings.Join(e.Mechanisms, ", ")))
		return wire.CodeUnsupportedSaslMechanism // it may choose another one
	case e.user != "" && mechanism != e.mechanism:
		r.s.failures.log(r, e.user, fmt.Sprintf("the client logged in by %s, and now wants to by %s", e.mechanism, mechanism))
		e.over = true
		return wire.CodeIllegalSaslState
	}
	talk, err := e.Desk.Begin(mechanism)
	if err != nil { // Mechanisms has one that the Desk lacks
		return r.s.codeOf(err)
	}
	e.talk, e.mechanism, e.bare = talk, mechanism, r.version == 0
	return wire.CodeNone
}

// step hands the client's next message to the conversation. A refusal is a *authn.Refusal, for the log; the connection ends with it, unless there is an
// answer as well.
func (c *session) step(ctx context.Context, in []byte) (out []byte, life time.Duration, err error) {
	e := c.entry
	if len(in) > e.MessageBytes {
		e.over = true
		return nil, 0, &authn.Failure{Why: fmt.Sprintf("a message of %d bytes; at most %d are taken (sasl.server.max.receive.size)", len(in), e.MessageBytes)}
	}
	within, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	out, done, err := e.talk.Step(within, in)
	if done == nil && (err == nil || out != nil) {
		return out, 0, err
	}
	e.talk = nil
	if err == nil {
		life, err = c.enter(ctx, done)
	}
	if err != nil {
		e.over = true
		return nil, 0, err
	}
	return out, life, nil
}

// enter makes who has proved a name that user. Errors: *authn.Refusal.
func (c *session) enter(ctx context.Context, r *authn.Result) (life time.Duration, err error) {
	e := c.entry
	if e.user != "" && e.user != r.User {
		return 0, &authn.Failure{User: r.User, Why: fmt.Sprintf("the connection was that of %.100q", e.user)}
	}
	life = e.MaxLife[e.mechanism]
	if !r.Expires.IsZero() {
		left := r.Expires.Sub(c.s.Now())
		if left <= 0 {
			return 0, &authn.Failure{User: r.User, Why: fmt.Sprintf("the token expired %v ago", -left.Round(time.Second))}
		}
		if life == 0 || left < life {
			life = left
		}
	}
	if r.Stored && !c.s.present.add(ctx, c, r.User) {
		return 0, &authn.Failure{User: r.User, Why: "the user was deleted meanwhile"}
	}
	id := *c.who.id
	id.Principal, id.Mechanism, id.Expires = "User:"+r.User, e.mechanism, time.Time{}
	if life > 0 {
		id.Expires = time.Now().Add(life)
	}
	e.user = r.User
	c.become(&id)
	c.who.client = c.header.ClientID
	c.s.Security.Audit.Authenticated(c.who.who())
	return life, nil
}

// loginFailed logs a failed login, once, and gives for how long its answer waits.
func loginFailed(r *request, err error) time.Duration {
	e := r.session.entry
	if e.told {
		return e.delay
	}
	user, why := "", err.Error()
	if refusal := (*authn.Failure)(nil); errors.As(err, &refusal) {
		user = refusal.User
	}
	r.s.Security.Audit.AuthFailed(r.id.Listener, e.mechanism)
	e.told, e.delay = true, r.s.failures.add(r, user, why)
	return e.delay
}

// bareMessage takes a message that came without a header. It is answered likewise; a failure is the end of the connection.
func (c *session) bareMessage(ctx context.Context, f *listen.Frame) (listen.Pending, error) {
	c.header.Key, c.header.Version = wire.KeySASLAuthenticate, 0
	c.who.client, c.who.key = c.header.ClientID, c.header.Key
	r := &request{caller: c.who, ctx: ctx, s: c.s}
	c.s.Requests.Begin(r.key, r.version)
	out, _, err := c.step(ctx, f.Body)
	if ctx.Err() != nil {
		return nil, err
	}
	if err != nil {
		if after := loginFailed(r, err); out == nil {
			return &silence{after}, nil
		}
	}
	return bare(append(binary.BigEndian.AppendUint32(nil, uint32(len(out))), out...)), nil
}

// bare is an answer without a header.
type bare []byte

func (bare) Ready() bool { return true }

func (b bare) Finish(_ context.Context, o *listen.Out) error {
	o.SetBytes(append(o.Bytes(), b...))
	return nil
}

// silence is no answer, after some time.
type silence struct{ after time.Duration }

func (*silence) Ready() bool { return false }

func (s *silence) Finish(ctx context.Context, _ *listen.Out) error { return rest(ctx, s.after) }

// rest waits. Errors: ctx's.
func rest(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
