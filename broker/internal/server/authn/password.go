package authn

import (
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// passwords checks passwords against verifiers. PBKDF2 is slow by design, so few checks run at once, and each
// verifier's correct password is cached as an HMAC under a per-process key. 10,000 reconnecting clients of one user
// thus cost as much as one (P4).
type passwords struct {
	slots chan struct{} // semaphore for hashing
	key   [32]byte

	mu    sync.Mutex
	cache map[string][sha256.Size]byte // by salt and stored key, which change with the password
}

// maxCached bounds the cache. A full cache is cleared, which only costs time.
const maxCached = 10_000

func newPasswords(maxHashing int) *passwords {
	p := &passwords{slots: make(chan struct{}, maxHashing), cache: map[string][sha256.Size]byte{}}
	_, _ = rand.Read(p.key[:]) // never fails
	return p
}

// verify reports whether v was derived from the password. Errors: ctx's.
func (p *passwords) verify(ctx context.Context, password string, v meta.Scram) (bool, error) {
	mac := hmac.New(sha256.New, p.key[:])
	mac.Write([]byte(password))
	seen, id := [sha256.Size]byte(mac.Sum(nil)), v.Salt+"\x00"+v.StoredKey
	p.mu.Lock()
	known, ok := p.cache[id]
	p.mu.Unlock()
	if ok && hmac.Equal(known[:], seen[:]) {
		return true, nil
	}
	select {
	case p.slots <- struct{}{}:
		defer func() { <-p.slots }()
	case <-ctx.Done():
		return false, context.Cause(ctx)
	}
	stored, err := storedKey(password, v)
	if err != nil || !hmac.Equal(stored, []byte(v.StoredKey)) {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.cache) >= maxCached {
		clear(p.cache)
	}
	p.cache[id] = seen
	return true, nil
}

// storedKey derives a password's StoredKey (RFC 5802, section 3).
func storedKey(password string, v meta.Scram) ([]byte, error) {
	h := v.Mechanism.Hash()
	salted, err := pbkdf2.Key(h, password, []byte(v.Salt), int(v.Iterations), h().Size())
	if err != nil {
		return nil, fmt.Errorf("hash password: %w", err)
	}
	stored := h()
	stored.Write(sum(v.Mechanism, salted, []byte("Client Key")))
	return stored.Sum(nil), nil
}
