// Package jwks keeps the public keys of an identity provider (RFC 7517), by which package login checks tokens. They come from a file or an
// https address that the settings name; nothing that a client sends can name another.
//
//	J1  Keys that were good stay until others are: a provider that is down, or answers nonsense, locks nobody out.
//	J2  A key that is not known has the keys fetched anew, but at most once in ten seconds, whoever asks.
//	J3  What is fetched has at most 1 MiB, comes within five seconds, and from the address itself: no redirect is followed.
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
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
)

// Options configure a Keeper.
type Options struct {
	URL       string        // https://… or file:///…; required
	Refresh   time.Duration // between two fetches that nobody asks for; default an hour. Files are read every ten seconds
	Transport http.RoundTripper
	Logger    *slog.Logger // required
}

const (
	pause   = 10 * time.Second // J2
	limit   = 5 * time.Second  // J3
	maxBody = 1 << 20
)

// Keeper has the keys. Any goroutine may use it.
type Keeper struct {
	o       Options
	at      *url.URL
	http    http.Client
	keys    atomic.Pointer[[]jose.JSONWebKey]
	turn    chan struct{} // who has put the token in may fetch
	asked   time.Time     // when it was fetched last; owned by who has the turn
	ill     bool          // the last fetch failed, and it was said so; likewise
	skipped []Skipped     // by the last fetch; likewise

	ctx  context.Context // of all fetches: others may wait for one than who began it
	stop context.CancelFunc
	done sync.WaitGroup
}

// Check says whether keys could be had from an address.
func Check(address string) error {
	u, err := url.Parse(address)
	switch {
	case err != nil || u.Scheme == "https" && u.Host == "" || u.Scheme == "file" && (u.Path == "" || u.Host != ""):
	case u.Scheme == "https", u.Scheme == "file":
		return nil
	}
	return errors.New("it must be https://host/path or file:///path")
}

// Open fetches the keys, and goes on doing so until Close. A provider that does not answer is no error: the log says so, and it is asked again.
func Open(ctx context.Context, o Options) (*Keeper, error) {
	if err := Check(o.URL); err != nil {
		return nil, err
	}
	if o.Refresh <= 0 {
		o.Refresh = time.Hour
	}
	at, _ := url.Parse(o.URL) // checked above
	k := &Keeper{o: o, at: at, turn: make(chan struct{}, 1)}
	k.http = http.Client{Transport: o.Transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	k.keys.Store(&[]jose.JSONWebKey{})
	k.ctx, k.stop = context.WithCancel(context.Background())
	k.renew(ctx, 0)
	if at.Scheme == "file" {
		o.Refresh = pause
	}
	k.done.Go(func() {
		tick := time.NewTicker(o.Refresh)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				k.renew(k.ctx, 0)
			case <-k.ctx.Done():
				return
			}
		}
	})
	return k, nil
}

// Close ends the fetching.
func (k *Keeper) Close() {
	k.stop()
	k.done.Wait()
	k.http.CloseIdleConnections()
}

// Key gives the keys of an id, or all where it is empty. An id that is not known may be new, so the provider is asked.
func (k *Keeper) Key(ctx context.Context, id string) []jose.JSONWebKey {
	if found := k.find(id); len(found) > 0 {
		return found
	}
	k.renew(ctx, pause)
	return k.find(id)
}

func (k *Keeper) find(id string) (out []jose.JSONWebKey) {
	for _, key := range *k.keys.Load() {
		if id == "" || key.KeyID == id {
			out = append(out, key)
		}
	}
	return out
}

// renew fetches the keys, unless that was done less than a time ago.
func (k *Keeper) renew(ctx context.Context, ago time.Duration) {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return
	}
	if !k.asked.IsZero() && time.Since(k.asked) < ago {
		return
	}
	ctx, cancel := context.WithTimeout(k.ctx, limit)
	defer cancel()
	keys, skipped, err := k.fetch(ctx)
	k.asked = time.Now()
	if err == nil || len(skipped) > 0 {
		k.logSkipped(skipped)
	}
	switch {
	case err == nil:
		k.keys.Store(&keys)
		if k.ill {
			k.o.Logger.Info("the keys for tokens can be had again", "url", k.o.URL, "keys", len(keys))
		}
	case !k.ill:
		k.o.Logger.Warn("the keys for tokens cannot be had: who logs in by a key that is not known is refused", "url", k.o.URL, "keys", len(*k.keys.Load()), "err", err)
	}
	k.ill = err != nil
}

// logSkipped logs each key that the previous fetch did not skip for the same reason.
func (k *Keeper) logSkipped(skipped []Skipped) {
	const maxLogged = 100 // a response of 1 MiB can hold far more
	skipped = skipped[:min(len(skipped), maxLogged)]
	for _, s := range skipped {
		if !slices.Contains(k.skipped, s) {
			k.o.Logger.Warn("JWKS key skipped; tokens signed with it are rejected", "url", k.o.URL, "kid", s.ID, "why", s.Why)
		}
	}
	k.skipped = slices.Clone(skipped)
}

func (k *Keeper) fetch(ctx context.Context) ([]jose.JSONWebKey, []Skipped, error) {
	body, err := k.open(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer body.Close()
	b, err := io.ReadAll(io.LimitReader(body, maxBody+1))
	switch {
	case err != nil:
		return nil, nil, err
	case len(b) > maxBody:
		return nil, nil, fmt.Errorf("more than %d bytes", maxBody)
	}
	return Parse(b)
}

func (k *Keeper) open(ctx context.Context) (io.ReadCloser, error) {
	if k.at.Scheme == "file" {
		return os.Open(k.at.Path)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, k.o.URL, nil)
	if err != nil {
		return nil, err
	}
	resp, err := k.http.Do(req)
	if errors.As(err, new(x509.UnknownAuthorityError)) {
		return nil, fmt.Errorf("%w; if the provider uses a private CA, set sasl.oauthbearer.jwks.ca.file", err)
	} else if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close() // it says nothing that counts
		return nil, fmt.Errorf("the answer is %s", resp.Status)
	}
	return resp.Body, nil
}

// CheckFile returns the warnings that a Keeper would log for a file:// address. It does not contact other addresses.
func CheckFile(address string) (warnings []string) {
	at, err := url.Parse(address)
	if err != nil || at.Scheme != "file" {
		return nil
	}
	_, skipped, err := (&Keeper{at: at}).fetch(context.Background())
	for _, s := range skipped {
		warnings = append(warnings, fmt.Sprintf("%s: key %q is skipped: %s", address, s.ID, s.Why))
	}
	if err != nil {
		warnings = append(warnings, fmt.Sprintf("%s: %v; all OAuth tokens are rejected until that is fixed", address, err))
	}
	return warnings
}
