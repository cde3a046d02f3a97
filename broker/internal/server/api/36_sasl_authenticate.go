package api

import (
	"context"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire"
)

// authFailedMessage is the only failure that a client sees, so that it cannot tell an unknown user from a wrong
// password.
const authFailedMessage = "Authentication failed: unknown user, wrong password, or an invalid token; the broker's log says which"

// saslAuthenticate carries one message of the mechanism that saslHandshake selected.
func saslAuthenticate(r *request) (listen.Pending, error) {
	var req wire.SASLAuthenticateRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	e := r.session.sasl
	fail := func(code wire.ErrorCode, text string) *wire.SASLAuthenticateResponse {
		return &wire.SASLAuthenticateResponse{ErrorCode: code, ErrorMessage: &text, AuthBytes: []byte{}}
	}
	switch {
	case e == nil:
		logNoSASL(r)
		return r.respond(fail(wire.CodeIllegalSaslState, errNoSASL.Error())), nil
	case e.exchange == nil:
		e.closing = true
		return r.respond(fail(wire.CodeIllegalSaslState, "SaslAuthenticate received before SaslHandshake")), nil
	}

	out, lifetime, err := r.session.saslStep(r.ctx, req.AuthBytes)
	switch {
	case r.ctx.Err() != nil:
		// The client has disconnected.
		return nil, err
	case err != nil && out != nil:
		// The mechanism has one more message for the client before the final error. The failure is logged now, because
		// the client may disconnect instead of responding.
		authFailed(r, err)
	case err != nil:
		after := authFailed(r, err)
		return r.respondLater(func() bool { return false }, func(ctx context.Context) (wire.Message, error) {
			return fail(wire.CodeSaslAuthenticationFailed, authFailedMessage), sleep.For(ctx, after)
		}), nil
	}
	return r.respond(&wire.SASLAuthenticateResponse{AuthBytes: out, SessionLifetimeMs: lifetime.Milliseconds()}), nil
}
