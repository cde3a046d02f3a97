// Package jwks caches an identity provider's public keys (RFC 7517), with which package authn verifies tokens. The keys
// come from the configured file or https URL; a client cannot name another source.
//
//	J1  Keys are replaced only by valid keys, so a provider outage or a bad response locks no client out.
//	J2  A token of an unknown key triggers a refresh, at most once in ten seconds across all clients.
//	J3  A fetch is limited to 1 MiB and five seconds, and follows no redirect, so the bearer token reaches only the URL.
//	J4  A failed fetch is repeated after ten seconds, and every fetch reads the token and the CAs again.
package jwks

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/streambus/streambus/internal/textfile"
)

// Options configure a Cache.
type Options struct {
	URL       string        // https://… or file:///…; required
	Refresh   time.Duration // interval of background refreshes; default an hour; always ten seconds for files
	TokenFile string        // optional; its first line is a bearer token for the URL
	// Transport returns the transport for one fetch, with the current CAs. Nil selects http.DefaultTransport.
	Transport func() (http.RoundTripper, error)
	Logger    *slog.Logger // required
}

// FetchTimeout limits a fetch (J3).
const FetchTimeout = 5 * time.Second

const (
	minRefreshInterval = 10 * time.Second // J2
	maxBody            = 1 << 20
)

// Cache holds the keys. It is safe for concurrent use.
type Cache struct {
	o         Options
	url       *url.URL
	keys      atomic.Pointer[[]jose.JSONWebKey]
	lastErr   atomic.Pointer[error] // of the last fetch; nil after a success
	fetching  chan struct{}         // held during a fetch; guards the next three fields
	lastFetch time.Time
	failure   error     // the last one that was logged; nil after a success
	skipped   []Skipped // by the last fetch

	ctx  context.Context // of all fetches, which other callers may be waiting for
	stop context.CancelFunc
	done sync.WaitGroup
}

// Check validates a JWKS URL.
func Check(address string) error {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Scheme == "https" && u.Host == "" || u.Scheme == "file" && (u.Path == "" || u.Host != ""):
	case u.Scheme == "https", u.Scheme == "file":
		return nil
	}
	return errors.New("it must be https://host/path or file:///path")
}

// Open fetches the keys and refreshes them until Close. An unreachable provider is not an error: Open logs it and
// retries later.
func Open(ctx context.Context, o Options) (*Cache, error) {
	if err := Check(o.URL); err != nil {
		return nil, err
	}
	if o.Refresh <= 0 {
		o.Refresh = time.Hour
	}
	at, _ := url.Parse(o.URL) // checked above
	c := &Cache{o: o, url: at, fetching: make(chan struct{}, 1)}
	c.keys.Store(&[]jose.JSONWebKey{})
	c.ctx, c.stop = context.WithCancel(context.Background())
	c.refresh(ctx, 0)
	c.done.Go(func() {
		tick := time.NewTicker(min(o.Refresh, minRefreshInterval))
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				c.refresh(c.ctx, c.maxAge())
			case <-c.ctx.Done():
				return
			}
		}
	})
	return c, nil
}

// maxAge returns the age of the last fetch at which a tick of the background refresh fetches again.
func (c *Cache) maxAge() time.Duration {
	if _, err := c.Status(); err != nil || c.url.Scheme == "file" { // J4
		return 0
	}
	return c.o.Refresh - minRefreshInterval // the next tick would be too late
}

// Status returns the number of keys, and the error of the last fetch. It does not wait for one in progress.
func (c *Cache) Status() (keys int, err error) {
	if last := c.lastErr.Load(); last != nil {
		err = *last
	}
	return len(*c.keys.Load()), err
}

// Close stops refreshing.
func (c *Cache) Close() {
	c.stop()
	c.done.Wait()
}

// Refresh fetches the keys for a token that none of them verifies (J2).
func (c *Cache) Refresh(ctx context.Context) { c.refresh(ctx, minRefreshInterval) }

// Key returns the keys with an ID, or all keys if it is empty.
func (c *Cache) Key(id string) (out []jose.JSONWebKey) {
	for _, key := range *c.keys.Load() {
		if id == "" || key.KeyID == id {
			out = append(out, key)
		}
	}
	return out
}

// refresh fetches the keys, unless the last fetch is more recent than minAge.
func (c *Cache) refresh(ctx context.Context, minAge time.Duration) {
	select {
	case c.fetching <- struct{}{}:
		defer func() { <-c.fetching }()
	case <-ctx.Done():
		return
	}
	if !c.lastFetch.IsZero() && time.Since(c.lastFetch) < minAge {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, FetchTimeout)
	defer cancel()
	keys, skipped, err := c.fetch(ctx)
	c.lastFetch = time.Now()
	if err == nil || len(skipped) > 0 {
		c.logSkipped(skipped)
	}
	if err != nil {
		c.lastErr.Store(&err)
	}
	switch {
	case err == nil:
		c.keys.Store(&keys)
		c.lastErr.Store(nil)
		if c.failure != nil {
			c.o.Logger.Info("JWKS refresh succeeded again", "url", c.o.URL, "keys", len(keys))
		}
		c.failure = nil
	case c.failure == nil || timedOut(c.failure) && !timedOut(err): // a timeout must not hide a lasting cause
		c.failure = err
		if n := len(*c.keys.Load()); n > 0 {
			c.o.Logger.Warn("JWKS refresh failed; tokens signed with unknown keys are rejected", "url", c.o.URL, "keys", n, "err", err)
		} else {
			c.o.Logger.Error("JWKS refresh failed, and there are no signing keys; all tokens are rejected until a retry succeeds",
				"url", c.o.URL, "err", err)
		}
	}
}

func timedOut(err error) bool { return errors.Is(err, context.DeadlineExceeded) }

// logSkipped logs each key that the previous fetch did not skip for the same reason.
func (c *Cache) logSkipped(skipped []Skipped) {
	const maxLogged = 100 // a response of 1 MiB can hold far more
	skipped = skipped[:min(len(skipped), maxLogged)]
	for _, s := range skipped {
		if !slices.Contains(c.skipped, s) {
			c.o.Logger.Warn("JWKS key skipped; tokens signed with it are rejected", "url", c.o.URL, "kid", s.ID, "why", s.Why)
		}
	}
	c.skipped = slices.Clone(skipped)
}

func (c *Cache) fetch(ctx context.Context) ([]jose.JSONWebKey, []Skipped, error) {
	body, err := c.open(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer body.Close()
	b, err := io.ReadAll(io.LimitReader(body, maxBody+1))
	switch {
	case err != nil:
		return nil, nil, err
	case len(b) > maxBody:
		return nil, nil, fmt.Errorf("key set exceeds %d bytes", maxBody)
	}
	return Parse(b)
}

func (c *Cache) open(ctx context.Context) (io.ReadCloser, error) {
	if c.url.Scheme == "file" {
		return os.Open(c.url.Path)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.o.URL, nil)
	if err != nil {
		return nil, err
	}
	if c.o.TokenFile != "" {
		token, err := ReadToken(c.o.TokenFile)
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+token)
	}
	req.Close = true // the next fetch may have another transport
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	if c.o.Transport != nil {
		if client.Transport, err = c.o.Transport(); err != nil {
			return nil, err
		}
	}
	resp, err := client.Do(req)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return nil, fmt.Errorf("%w; if the provider uses a private CA, set sasl.oauthbearer.jwks.ca.file", err)
	} else if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close() // the body is irrelevant
		err = fmt.Errorf("unexpected HTTP status %s", resp.Status)
		if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden {
			err = fmt.Errorf("%w; if the provider requires a bearer token, check sasl.oauthbearer.jwks.token.file", err)
		}
		return nil, err
	}
	return resp.Body, nil
}

// ReadToken returns the bearer token in a file. Errors never contain it.
func ReadToken(path string) (string, error) {
	line, err := textfile.FirstLine(path)
	if err != nil {
		return "", fmt.Errorf("read the bearer token: %w", err)
	}
	token := strings.TrimSpace(line)
	if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return "", fmt.Errorf("the first line of %s is not a bearer token", path)
	}
	return token, nil
}

// CheckFile returns the warnings that a Cache would log for a file:// address. It does not contact other addresses.
func CheckFile(address string) (warnings []string) {
	at, err := url.Parse(address)
	if err != nil || at.Scheme != "file" {
		return nil
	}
	_, skipped, err := (&Cache{url: at}).fetch(context.Background())
	for _, s := range skipped {
		warnings = append(warnings, fmt.Sprintf("%s: key %q is skipped: %s", address, s.ID, s.Why))
	}
	if err != nil {
		warnings = append(warnings, fmt.Sprintf("%s: %v; all OAuth tokens are rejected until that is fixed", address, err))
	}
	return warnings
}
