package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Reloader holds a listener's identity and reloads it when its files change.
type Reloader struct {
	files    Files
	settings Settings
	now      func() time.Time
	current  atomic.Pointer[state]
	failure  atomic.Pointer[error] // the last error that Reload returned; nil after a success

	mu          sync.Mutex // held by Reload; guards the fields below
	seen        string     // fingerprint of the files at the last load
	unconfirmed bool       // a load failed once, unreported: the second of two files may be about to change
}

// state is an immutable identity with its TLS configuration.
type state struct {
	identity *Identity
	config   *tls.Config
}

// NewReloader loads the files, which must be valid.
func NewReloader(f Files, s Settings, now func() time.Time) (*Reloader, error) {
	r := &Reloader{files: f, settings: s, now: now, seen: f.fingerprint()}
	id, err := Load(f, now())
	if err != nil {
		return nil, err
	}
	r.current.Store(&state{id, id.Config(s)})
	return r, nil
}

// Config returns the configuration for the next connection. It is safe for concurrent use.
func (r *Reloader) Config() *tls.Config { return r.current.Load().config }

// Identity returns the identity in use.
func (r *Reloader) Identity() *Identity { return r.current.Load().identity }

// Failure returns why the current files are not in use, or nil if they are.
func (r *Reloader) Failure() error {
	if err := r.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Reload loads the files if they have changed, the last attempt failed, or force is set. After a failure it keeps the
// old identity, and it returns each error once. Two files that are replaced one after the other mismatch briefly, so
// without force an error must occur twice before it is returned.
func (r *Reloader) Reload(force bool) (renewed bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fingerprint, failure := r.files.fingerprint(), r.Failure()
	changed, first := fingerprint != r.seen, r.unconfirmed
	// Unchanged files can become usable: the clock reaches their validity, or their permissions are fixed.
	if !changed && !first && !force && failure == nil {
		return false, nil
	}
	r.seen = fingerprint
	id, err := r.load()
	r.unconfirmed = err != nil && changed && !force
	switch {
	case err == nil:
		r.failure.Store(nil)
		old := r.current.Swap(&state{id, id.Config(r.settings)})
		return !old.identity.same(id), nil
	case r.unconfirmed, !force && !first && failure != nil && failure.Error() == err.Error():
		return false, nil
	}
	r.failure.Store(&err)
	return false, err
}

// load loads the files. It refuses an identity that clients or brokers would reject, while they accept the one in use.
func (r *Reloader) load() (*Identity, error) {
	next, err := Load(r.files, r.now())
	if last := r.Identity(); err == nil && len(next.rejections) > 0 && len(last.rejections) == 0 && last.Expired(r.now()) == nil {
		return nil, fmt.Errorf("%s; it will be used anyway after a restart or when the current certificate expires",
			strings.Join(next.rejections, "; "))
	}
	return next, err
}

// same reports whether two identities have the same chain and trusted CAs.
func (id *Identity) same(o *Identity) bool {
	return slices.EqualFunc(id.Chain, o.Chain, (*x509.Certificate).Equal) &&
		slices.EqualFunc(id.Trusted, o.Trusted, (*x509.Certificate).Equal)
}

// fingerprint identifies the current version of the files. It follows symlinks, because Kubernetes swaps their target
// directory.
func (f Files) fingerprint() string {
	var out strings.Builder
	for _, path := range f.Paths() {
		info, err := os.Stat(path)
		if err != nil {
			fmt.Fprintf(&out, "%s: %v\n", path, errors.Unwrap(err))
			continue
		}
		inode := uint64(0)
		if st, ok := info.Sys().(*syscall.Stat_t); ok {
			inode = st.Ino
		}
		fmt.Fprintf(&out, "%s: %d %d %d\n", path, info.Size(), info.ModTime().UnixNano(), inode)
	}
	return out.String()
}

// Paths returns all files that Load reads.
func (f Files) Paths() (paths []string) {
	for _, s := range slices.Concat(f.Identity, f.Trust) {
		if s.Path != "" {
			paths = append(paths, s.Path)
		}
	}
	if f.KeyFile != "" {
		paths = append(paths, f.KeyFile)
	}
	return paths
}

// Expiry returns the expiry of the server certificate, and the earliest expiry among its issuers and the trusted CAs.
func (id *Identity) Expiry() (server, ca time.Time) {
	server = id.Certificate.Leaf.NotAfter
	for _, c := range slices.Concat(id.Chain[1:], id.Trusted) {
		if ca.IsZero() || c.NotAfter.Before(ca) {
			ca = c.NotAfter
		}
	}
	return server, ca
}

// Urgency rates the need to renew a certificate. It rises 30, 7 and 1 days before expiry, and daily from then on.
// Callers warn each time it rises.
func Urgency(end, now time.Time) int {
	const day = 24 * time.Hour
	switch left := end.Sub(now); {
	case left > 30*day:
		return 0
	case left > 7*day:
		return 1
	case left > day:
		return 2
	default:
		return 3 + int((day-left)/day)
	}
}
