package authn

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
)

// Plain is the mechanism by which a client sends its password as it is. The others are meta.Mechanisms.
const Plain = "PLAIN"

// Mechanisms are those served, the best first: that is the order in which clients are told them, and some take the first that they know.
var Mechanisms = []string{meta.ScramSHA512.String(), meta.ScramSHA256.String(), Plain}

// Conversation is one login. It is used by one goroutine, and to no end once it gave a Result or an error.
type Conversation interface {
	// Step takes the client's next message and gives the answer, which is the last one when there is a Result. in is only read
	// during the call. Errors: a *Refusal, or ctx's. A Refusal with an answer is not the end: the client says one more thing
	// before it may hear of it, or goes away.
	Step(ctx context.Context, in []byte) (out []byte, done *Result, err error)
}

// Result is who has logged in.
type Result struct {
	User    string
	Stored  bool      // known by what is stored of the password: when that is deleted, so is the user
	Expires time.Time // zero: never
}

// Refusal is why somebody is not let in. The client must not see its text (P2).
type Refusal struct {
	User string // as the client says; "" where it did not get so far
	Why  string
}

func (r *Refusal) Error() string { return r.Why }

// ErrMechanism: a mechanism that is not served.
var ErrMechanism = errors.New("unknown SASL mechanism")

// Verifiers know what is stored of passwords. meta.Store is one.
type Verifiers interface{ Image() *meta.Image }

// Options configure a Desk.
type Options struct {
	Verifiers Verifiers     // required, but for OAUTHBEARER
	Secret    []byte        // likewise: what salts of unknown users are made of. It must outlive the process, or a salt that changes tells them apart (P2)
	Tokens    *Tokens       // nil: OAUTHBEARER is not served
	Hashings  int           // of passwords at a time; default 1
	Nonce     func() string // default: of crypto/rand. Tests use another
}

// Desk begins the logins of a broker. Any goroutine may use it.
type Desk struct {
	o         Options
	passwords *passwords
	crowd     atomic.Pointer[crowd] // of the users that there were last
}

// New makes a Desk.
func New(o Options) *Desk {
	if o.Nonce == nil {
		o.Nonce = rand.Text
	}
	return &Desk{o: o, passwords: newPasswords(max(o.Hashings, 1))}
}

// WithTokens returns a Desk for a listener with its own OAuth settings. Both share the limit on password hashing.
func (d *Desk) WithTokens(t *Tokens) *Desk {
	o := d.o
	o.Tokens = t
	return &Desk{o: o, passwords: d.passwords}
}

// Begin starts a login by one of Mechanisms. Errors: ErrMechanism.
func (d *Desk) Begin(mechanism string) (Conversation, error) {
	switch mechanism {
	case meta.ScramSHA512.String():
		return &scram{desk: d, mechanism: meta.ScramSHA512}, nil
	case meta.ScramSHA256.String():
		return &scram{desk: d, mechanism: meta.ScramSHA256}, nil
	case Plain:
		return plain{d}, nil
	case OAuthBearer:
		if d.o.Tokens != nil {
			return &bearer{tokens: d.o.Tokens}, nil
		}
	}
	return nil, fmt.Errorf("%w: %.100q", ErrMechanism, mechanism)
}

// verifier gives what is stored of a user for the first of ms for which there is something. For an unknown user it is made up, for the
// first of ms, and fits no password; why says then what is wrong. It is made up for the others too, so that both take the same time.
func (d *Desk) verifier(user string, ms ...meta.Mechanism) (v meta.Scram, why string) {
	i := d.o.Verifiers.Image()
	c := d.crowd.Load()
	if !c.isOf(i) {
		c = newCrowd(i)
		d.crowd.Store(c)
	}
	l := c.pick(d.o.Secret, user)
	why = "there is no such user"
	if own, half := looksOf(i, user); half {
		l, why = own, fmt.Sprintf("the user has a password for %v only: set it again for both", meta.ScramSHA256+meta.ScramSHA512-ms[0])
	}
	v = madeUp(d.o.Secret, user, ms[0], l[ms[0]-meta.ScramSHA256])
	for _, m := range ms {
		if stored, ok := i.Scram[meta.ScramKey{User: user, Mechanism: m}]; ok {
			return stored, ""
		}
	}
	return v, why
}
