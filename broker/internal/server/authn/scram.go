package authn

import (
	"context"
	"crypto/hmac"
	"crypto/subtle"
	"encoding/base64"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// scram is a two-step exchange:
//
//	C  n,,n=alice,r=abc                      S  r=abcXYZ,s=SALT,i=4096
//	C  c=biws,r=abcXYZ,p=PROOF               S  v=SIGNATURE
type scram struct {
	auth      *Authenticator
	mechanism meta.Mechanism

	first       clientFirst
	verifier    meta.Scram
	unknown     string // why verifier is a decoy; "" for a real user
	nonce       string // the client's part, then the server's
	serverFirst string
}

// unbound is the header of a message without channel binding and AUTHZID.
const unbound = "n,,"

func (s *scram) Step(_ context.Context, in []byte) ([]byte, *Result, error) {
	if s.serverFirst == "" {
		return s.begin(in)
	}
	return s.end(in)
}

func (s *scram) begin(in []byte) (out []byte, _ *Result, err error) {
	if s.first, err = parseFirst(in); err != nil {
		return nil, nil, &Failure{Why: "malformed message: " + err.Error()}
	}
	s.verifier, s.unknown = s.auth.verifier(s.first.user, s.mechanism)
	s.nonce = s.first.nonce + s.auth.o.Nonce()
	s.serverFirst = fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, base64.StdEncoding.EncodeToString([]byte(s.verifier.Salt)),
		s.verifier.Iterations)
	return []byte(s.serverFirst), nil, nil
}

// end verifies the proof. librdkafka before 2.6.1, as in Debian's kcat, prefixes the nonce with its own part again.
func (s *scram) end(in []byte) (out []byte, _ *Result, err error) {
	refuse := func(format string, args ...any) ([]byte, *Result, error) {
		return nil, nil, &Failure{s.first.user, fmt.Sprintf(format, args...)}
	}
	f, err := parseFinal(in)
	switch {
	case err != nil:
		return refuse("malformed message: %v", err)
	case f.nonce != s.nonce && f.nonce != s.first.nonce+s.nonce: // compare all of it, to prevent replay (CVE-2024-56128)
		return refuse("nonce mismatch")
	// franz-go sends unbound even with an AUTHZID; Kafka does not check
	case string(f.binding) != s.first.header && string(f.binding) != unbound:
		return refuse("channel binding differs from the client's first message")
	}
	signed := []byte(s.first.bare + "," + s.serverFirst + "," + f.signed)
	proved := s.proves(f.proof, signed)
	switch {
	case s.unknown != "":
		return refuse("%s", s.unknown)
	case !proved:
		return refuse("wrong password")
	case s.first.authz != "" && s.first.authz != s.first.user:
		return refuse("authorization identity %.100q differs from the authenticated user", s.first.authz)
	}
	signature := sum(s.mechanism, []byte(s.verifier.ServerKey), signed)
	return []byte("v=" + base64.StdEncoding.EncodeToString(signature)), &Result{User: s.first.user, Stored: true}, nil
}

// proves reports whether the proof shows knowledge of the password. The proof is ClientKey XOR a signature made with
// StoredKey, and StoredKey is the hash of ClientKey.
func (s *scram) proves(proof, signed []byte) bool {
	stored := []byte(s.verifier.StoredKey)
	key := sum(s.mechanism, stored, signed)
	if len(proof) != len(key) {
		return false
	}
	subtle.XORBytes(key, key, proof)
	h := s.mechanism.Hash()()
	h.Write(key)
	return hmac.Equal(h.Sum(nil), stored)
}

func sum(m meta.Mechanism, key, text []byte) []byte {
	h := hmac.New(m.Hash(), key)
	h.Write(text)
	return h.Sum(nil)
}
