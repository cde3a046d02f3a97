package authn

import (
	"context"
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// plain is a one-step exchange. The client sends AUTHZID NUL USER NUL PASSWORD; the response is empty.
type plain struct{ auth *Authenticator }

func (p plain) Step(ctx context.Context, in []byte) ([]byte, *Result, error) {
	parts := strings.Split(string(in), "\x00")
	if len(parts) != 3 || parts[1] == "" || parts[2] == "" {
		return nil, nil, &Failure{Why: "malformed message: want a non-empty user and password"}
	}
	authz, user, password := parts[0], parts[1], parts[2]
	verifier, unknown := p.auth.verifier(user, meta.ScramSHA512, meta.ScramSHA256)
	right, err := p.auth.passwords.verify(ctx, password, verifier)
	switch {
	case err != nil:
		return nil, nil, err
	case unknown != "":
		return nil, nil, &Failure{user, unknown}
	case !right:
		return nil, nil, &Failure{user, "wrong password"}
	case authz != "" && authz != user: // old Python clients send the user as AUTHZID too
		return nil, nil, &Failure{user, fmt.Sprintf("authorization identity %.100q differs from the authenticated user", authz)}
	}
	return []byte{}, &Result{User: user, Stored: true}, nil
}
