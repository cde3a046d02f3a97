package authn

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/streambus/streambus/broker/internal/meta"
)

// passwords checks them against verifiers. That takes thousands of hashes on purpose, so few are checked at a time, and the last right one of
// each verifier is remembered, by a key that ends with the process: 10,000 clients of one user that come back at once cost as much as one (P4).
type passwords struct {
	turns chan struct{} // one in it for each that is being hashed
	key   [32]byte

	mu    sync.Mutex
	known map[string][sha256.Size]byte // by salt and stored key, which are others when the password is
}

// mostKnown bounds what is remembered; beyond it all is forgotten, which costs time and nothing else.
const mostKnown = 10_000

func newPasswords(hashings int) *passwords {
	p := &passwords{turns: make(chan struct{}, hashings), known: map[string][sha256.Size]byte{}}
	_, _ = rand.Read(p.key[:]) // never fails
	return p
}

// fits says whether v was made of the password. Errors: ctx's.
func (p *passwords) fits(ctx context.Context, password string, v meta.Scram) (bool, error) {
	mac := hmac.New(sha256.New, p.key[:])
	mac.Write([]byte(password))
	seen, id := [sha256.Size]byte(mac.Sum(nil)), v.Salt+"\x00"+v.StoredKey
	p.mu.Lock()
	known, ok := p.known[id]
	p.mu.Unlock()
	if ok && hmac.Equal(known[:], seen[:]) {
		return true, nil
	}
	select {
	case p.turns <- struct{}{}:
		defer func() { <-p.turns }()
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	stored, err := storedKey(password, v)
	if err != nil || !hmac.Equal(stored, []byte(v.StoredKey)) {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.known) >= mostKnown {
		clear(p.known)
	}
	p.known[id] = seen
	return true, nil
}

// storedKey makes of a password what a broker keeps of it (RFC 5802, section 3).
func storedKey(password string, v meta.Scram) ([]byte, error) {
	h := v.Mechanism.Hash()
	salted, err := pbkdf2.Key(h, password, []byte(v.Salt), int(v.Iterations), h().Size())
	if err != nil {
		return nil, fmt.Errorf("hash a password: %w", err)
	}
	stored := h()
	stored.Write(sum(v.Mechanism, salted, []byte("Client Key")))
	return stored.Sum(nil), nil
}
