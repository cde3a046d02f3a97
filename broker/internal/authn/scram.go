package authn

import (
	"context"
	"crypto/hmac"
	"crypto/subtle"
	"encoding/base64"
	"fmt"

	"github.com/streambus/streambus/broker/internal/meta"
)

// scram is a conversation of two steps:
//
//	C  n,,n=alice,r=abc                      S  r=abcXYZ,s=SALT,i=4096
//	C  c=biws,r=abcXYZ,p=PROOF               S  v=SIGNATURE
type scram struct {
	desk      *Desk
	mechanism meta.Mechanism

	first    first // of the client
	verifier meta.Scram
	unknown  string // why nobody can log in as this user; "" where somebody can
	nonce    string // both parts
	answer   string // to first
}

// unbound is the header of a message without channel binding and AUTHZID.
const unbound = "n,,"

func (s *scram) Step(_ context.Context, in []byte) ([]byte, *Result, error) {
	if s.answer == "" {
		return s.begin(in)
	}
	return s.end(in)
}

func (s *scram) begin(in []byte) (out []byte, _ *Result, err error) {
	if s.first, err = parseFirst(in); err != nil {
		return nil, nil, &Refusal{Why: "malformed message: " + err.Error()}
	}
	s.verifier, s.unknown = s.desk.verifier(s.first.user, s.mechanism)
	s.nonce = s.first.nonce + s.desk.o.Nonce()
	s.answer = fmt.Sprintf("r=%s,s=%s,i=%d", s.nonce, base64.StdEncoding.EncodeToString([]byte(s.verifier.Salt)), s.verifier.Iterations)
	return []byte(s.answer), nil, nil
}

// end takes the proof. librdkafka before 2.6.1, which Debian's kcat has, repeats its own part of the nonce before the whole.
func (s *scram) end(in []byte) (out []byte, _ *Result, err error) {
	refuse := func(format string, args ...any) ([]byte, *Result, error) {
		return nil, nil, &Refusal{s.first.user, fmt.Sprintf(format, args...)}
	}
	f, err := parseFinal(in)
	switch {
	case err != nil:
		return refuse("malformed message: %v", err)
	case f.nonce != s.nonce && f.nonce != s.first.nonce+s.nonce: // all of it, or an old answer could be used again (CVE-2024-56128)
		return refuse("the client's nonce is not the one agreed on")
	case string(f.binding) != s.first.header && string(f.binding) != unbound: // franz-go says unbound though it named an AUTHZID; Kafka compares nothing
		return refuse("the client binds to another channel than it said")
	}
	signed := []byte(s.first.bare + "," + s.answer + "," + f.signed)
	proved := s.proves(f.proof, signed)
	switch {
	case s.unknown != "":
		return refuse("%s", s.unknown)
	case !proved:
		return refuse("wrong password")
	case s.first.authz != "" && s.first.authz != s.first.user:
		return refuse("the client wants to act as %.100q", s.first.authz)
	}
	signature := sum(s.mechanism, []byte(s.verifier.ServerKey), signed)
	return []byte("v=" + base64.StdEncoding.EncodeToString(signature)), &Result{User: s.first.user, Stored: true}, nil
}

// proves says whether who made the proof knows the password: the proof is the client's key, hidden under a signature that the stored
// key can make, and the stored key is the hash of the client's.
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
