package authn

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Plain is the SASL mechanism that sends the password itself. The SCRAM mechanisms are meta.Mechanism values.
const Plain = "PLAIN"

// Mechanisms lists the password mechanisms, strongest first, because some clients take the first one that they support.
var Mechanisms = []string{meta.ScramSHA512.String(), meta.ScramSHA256.String(), Plain}

// Exchange is one SASL exchange. It is not safe for concurrent use, and is over once it returns a Result or an error.
type Exchange interface {
	// Step processes the client's next message and returns the response, which is the last if there is a Result. It
	// does not retain in. Errors: a *Failure, or ctx's. After a Failure that comes with a response, the client sends
	// one more message before it is told of the failure, or disconnects.
	Step(ctx context.Context, in []byte) (out []byte, done *Result, err error)
}

// Result identifies an authenticated user.
type Result struct {
	User    string
	Groups  []string  // from a token; sorted and distinct
	Stored  bool      // authenticated by stored credentials, whose deletion revokes the user
	Expires time.Time // zero: never
}

// Failure is the reason why authentication failed. The client must not see its text (P2).
type Failure struct {
	User string // as claimed by the client; "" if the exchange did not get that far
	Why  string
}

func (r *Failure) Error() string { return r.Why }

// ErrMechanism reports an unsupported mechanism.
var ErrMechanism = errors.New("unknown SASL mechanism")

// Verifiers supplies the stored SCRAM credentials. meta.Store implements it.
type Verifiers interface{ Image() *meta.Image }

// Options configure an Authenticator.
type Options struct {
	Verifiers  Verifiers     // required, except for OAUTHBEARER
	Secret     []byte        // likewise; seeds decoy salts, and must survive restarts (P2)
	Tokens     *Tokens       // nil disables OAUTHBEARER
	MaxHashing int           // concurrent password hashes; default 1
	Nonce      func() string // default rand.Text; tests override it
}

// Authenticator starts SASL exchanges. It is safe for concurrent use.
type Authenticator struct {
	o          Options
	passwords  *passwords
	population atomic.Pointer[population] // cached for the latest set of users
}

// New returns an Authenticator.
func New(o Options) *Authenticator {
	if o.Nonce == nil {
		o.Nonce = rand.Text
	}
	return &Authenticator{o: o, passwords: newPasswords(max(o.MaxHashing, 1))}
}

// WithTokens returns an Authenticator for a listener with its own OAuth settings. Both share the limit on password
// hashing.
func (a *Authenticator) WithTokens(t *Tokens) *Authenticator {
	o := a.o
	o.Tokens = t
	return &Authenticator{o: o, passwords: a.passwords}
}

// Begin starts an exchange. Errors: ErrMechanism.
func (a *Authenticator) Begin(mechanism string) (Exchange, error) {
	switch mechanism {
	case meta.ScramSHA512.String():
		return &scram{auth: a, mechanism: meta.ScramSHA512}, nil
	case meta.ScramSHA256.String():
		return &scram{auth: a, mechanism: meta.ScramSHA256}, nil
	case Plain:
		return plain{a}, nil
	case OAuthBearer:
		if a.o.Tokens != nil {
			return &bearer{tokens: a.o.Tokens}, nil
		}
	}
	return nil, fmt.Errorf("%w: %.100q", ErrMechanism, mechanism)
}

// verifier returns the user's verifier for the first of ms that has one. Otherwise it returns a decoy for ms[0], which
// matches no password, and the reason. It computes the decoy for known users too, so that both cases take the same
// time.
func (a *Authenticator) verifier(user string, ms ...meta.Mechanism) (v meta.Scram, why string) {
	i := a.o.Verifiers.Image()
	c := a.population.Load()
	if !c.isOf(i) {
		c = newPopulation(c, i.Scram)
		a.population.Store(c)
	}
	l := c.pick(a.o.Secret, user)
	why = "unknown user"
	if own, exists := shapesOf(i.Scram, user); exists {
		l, why = own, fmt.Sprintf("the user has credentials for %v only: set the password again for both mechanisms",
			meta.ScramSHA256+meta.ScramSHA512-ms[0])
	}
	v = decoy(a.o.Secret, user, ms[0], l[ms[0]-meta.ScramSHA256])
	for _, m := range ms {
		if stored, ok := i.Scram.Lookup(meta.ScramKey{User: user, Mechanism: m}); ok {
			return stored, ""
		}
	}
	return v, why
}
