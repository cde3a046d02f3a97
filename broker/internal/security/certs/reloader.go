package certs

import (
	"crypto/tls"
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
	failed   atomic.Bool

	mu          sync.Mutex // held by Reload; guards the fields below
	seen        string     // fingerprint of the files at the last load
	unconfirmed bool       // a load failed once, unreported: the second of two files may be about to change
	withheld    bool       // the files load, but clients or brokers would reject the certificate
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

// Failed reports whether the current files are unusable, so that an older identity is in use.
func (r *Reloader) Failed() bool { return r.failed.Load() }

// Reload loads the files if they have changed or force is set. It returns an error once per change and keeps the old
// identity. It also keeps the old identity, while that is valid, if clients or brokers would reject only the new one.
// Two files that are replaced one after the other mismatch briefly, so without force an error must occur twice before
// it is returned.
func (r *Reloader) Reload(force bool) (renewed bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fingerprint := r.files.fingerprint()
	last := r.Identity()
	lastValid := last.checkValidity(r.now()) == nil
	if fingerprint == r.seen && !r.unconfirmed && !force && (lastValid || !r.withheld) {
		return false, nil
	}
	again := fingerprint == r.seen
	r.seen = fingerprint
	id, err := Load(r.files, r.now())
	var rejection string
	if err == nil && lastValid {
		rejection = r.newRejection(id, last)
	}
	if r.withheld = rejection != ""; r.withheld {
		err = fmt.Errorf("%s; it will be used anyway after a restart or when the current certificate expires", rejection)
	}
	if err != nil {
		if r.unconfirmed = !again && !force; r.unconfirmed {
			return false, nil
		}
		r.failed.Store(true)
		return false, err
	}
	r.unconfirmed = false
	r.failed.Store(false)
	old := r.current.Swap(&state{id, id.Config(r.settings)})
	return !old.identity.same(id), nil
}

// newRejection says why clients or brokers that accept the last identity would reject the next, or returns "".
func (r *Reloader) newRejection(next, last *Identity) string {
	switch {
	case len(next.rejections) > 0 && len(last.rejections) == 0:
		return strings.Join(next.rejections, "; ")
	case r.files.Peers:
		return next.successionWarning(last, r.now())
	}
	return ""
}

// same reports whether two identities have the same chain and trusted CAs.
func (id *Identity) same(o *Identity) bool {
	if len(id.Chain) != len(o.Chain) || len(id.Trusted) != len(o.Trusted) {
		return false
	}
	for i, c := range id.Chain {
		if !c.Equal(o.Chain[i]) {
			return false
		}
	}
	for i, c := range id.Trusted {
		if !c.Equal(o.Trusted[i]) {
			return false
		}
	}
	return true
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
