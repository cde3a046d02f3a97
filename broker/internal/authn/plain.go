package authn

import (
	"context"
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/meta"
)

// plain is a conversation of one step. The client sends AUTHZID 0 USER 0 PASSWORD; the answer is empty.
type plain struct{ desk *Desk }

func (p plain) Step(ctx context.Context, in []byte) ([]byte, *Result, error) {
	parts := strings.Split(string(in), "\x00")
	if len(parts) != 3 || parts[1] == "" || parts[2] == "" {
		return nil, nil, &Refusal{Why: "malformed message: it must be a user and a password, neither of them empty"}
	}
	authz, user, password := parts[0], parts[1], parts[2]
	verifier, unknown := p.desk.verifier(user, meta.ScramSHA512, meta.ScramSHA256)
	right, err := p.desk.passwords.fits(ctx, password, verifier)
	switch {
	case err != nil:
		return nil, nil, err
	case unknown != "":
		return nil, nil, &Refusal{user, unknown}
	case !right:
		return nil, nil, &Refusal{user, "wrong password"}
	case authz != "" && authz != user: // old clients of Python's name themselves twice
		return nil, nil, &Refusal{user, fmt.Sprintf("the client wants to act as %.100q", authz)}
	}
	return []byte{}, &Result{User: user, Stored: true}, nil
}
