package meta

import (
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"hash"
	"maps"
	"slices"
	"strings"
)

// Errors of credential requests, with their Kafka error codes.
var (
	ErrUser       = errors.New("no such credential")            // RESOURCE_NOT_FOUND
	ErrDuplicate  = errors.New("duplicate user in the request") // DUPLICATE_RESOURCE
	ErrMechanism  = errors.New("unknown SASL mechanism")        // UNSUPPORTED_SASL_MECHANISM
	ErrCredential = errors.New("unacceptable credential")       // UNACCEPTABLE_CREDENTIAL
)

// Mechanism is a SCRAM mechanism, with Kafka's number.
type Mechanism int8

// The mechanisms.
const (
	ScramSHA256 Mechanism = 1
	ScramSHA512 Mechanism = 2
)

func (m Mechanism) String() string {
	switch m {
	case ScramSHA256:
		return "SCRAM-SHA-256"
	case ScramSHA512:
		return "SCRAM-SHA-512"
	}
	return fmt.Sprintf("Mechanism(%d)", int8(m))
}

// Hash returns the mechanism's hash function, or nil for an unknown mechanism.
func (m Mechanism) Hash() func() hash.Hash {
	switch m {
	case ScramSHA256:
		return sha256.New
	case ScramSHA512:
		return sha512.New
	}
	return nil
}

// Limits of the iteration count: RFC 7677's minimum, and a cap on the cost of an authentication.
const (
	MinIterations = 4096
	MaxIterations = 16384
)

// ScramKey identifies a credential.
type ScramKey struct {
	User      string
	Mechanism Mechanism
}

// Scram is a stored credential (RFC 5802). The password cannot be recovered from it, but it allows impersonating the
// server, so it is a secret. The strings hold raw bytes.
type Scram struct {
	Mechanism                  Mechanism
	Iterations                 int32
	Salt, StoredKey, ServerKey string
}

// String omits the secrets.
func (c Scram) String() string { return fmt.Sprintf("%v, %d iterations", c.Mechanism, c.Iterations) }

// ScramUpsert sets a credential. The client derived SaltedPassword from the password, Salt and Iterations. Its fields
// must match rpc.Credential's, to which it is converted.
type ScramUpsert struct {
	User           string
	Mechanism      Mechanism
	Iterations     int32
	Salt           []byte
	SaltedPassword []byte
}

// String omits the secrets.
func (u ScramUpsert) String() string {
	return fmt.Sprintf("%q: %v, %d iterations", u.User, u.Mechanism, u.Iterations)
}

// ScramResult is the outcome of changing or describing one user's credentials.
type ScramResult struct {
	User  string
	Creds []Scram // only for a description; without keys and salt
	Err   error   // ErrUser, ErrDuplicate, ErrMechanism, ErrCredential, ErrTooLong, or the journal's
}

// credential derives the stored credential. Errors: ErrMechanism, ErrCredential.
func (u *ScramUpsert) credential() (Scram, error) {
	h := u.Mechanism.Hash()
	switch {
	case u.User == "":
		return Scram{}, fmt.Errorf("%w: the user name is empty", ErrCredential)
	case h == nil:
		return Scram{}, fmt.Errorf("%w: %v", ErrMechanism, u.Mechanism)
	case u.Iterations < MinIterations || u.Iterations > MaxIterations:
		return Scram{}, fmt.Errorf("%w: %d iterations; they must be from %d to %d", ErrCredential, u.Iterations,
			MinIterations, MaxIterations)
	// as in Kafka, any other length is accepted, though the user may then be unable to authenticate
	case len(u.SaltedPassword) == 0:
		return Scram{}, fmt.Errorf("%w: the salted password is empty", ErrCredential)
	}
	sum := func(text string) []byte {
		m := hmac.New(h, u.SaltedPassword)
		m.Write([]byte(text))
		return m.Sum(nil)
	}
	stored := h()
	stored.Write(sum("Client Key"))
	return Scram{
		Mechanism: u.Mechanism, Iterations: u.Iterations, Salt: string(u.Salt),
		StoredKey: string(stored.Sum(nil)), ServerKey: string(sum("Server Key")),
	}, nil
}

// HasUser reports whether the user has a SCRAM credential.
func (i *Image) HasUser(name string) bool {
	_, a := i.Scram.Lookup(ScramKey{name, ScramSHA256})
	_, b := i.Scram.Lookup(ScramKey{name, ScramSHA512})
	return a || b
}

// DescribeScram returns the credentials of users, or of all users if none is given, without their secrets.
func (i *Image) DescribeScram(users []string) []ScramResult {
	times := map[string]int{}
	for _, u := range users {
		times[u]++
	}
	if len(users) == 0 {
		for k := range i.Scram.Keys() {
			times[k.User] = 1
		}
	}
	var out []ScramResult
	for _, u := range slices.SortedFunc(maps.Keys(times), strings.Compare) {
		r := ScramResult{User: u}
		for _, m := range []Mechanism{ScramSHA256, ScramSHA512} {
			if c, ok := i.Scram.Lookup(ScramKey{u, m}); ok {
				r.Creds = append(r.Creds, Scram{Mechanism: m, Iterations: c.Iterations})
			}
		}
		switch {
		case times[u] > 1:
			r.Creds, r.Err = nil, fmt.Errorf("%w: %q", ErrDuplicate, u)
		case r.Creds == nil:
			r.Err = fmt.Errorf("%w: unknown user %q", ErrUser, u)
		}
		out = append(out, r)
	}
	return out
}
