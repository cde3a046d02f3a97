package jwks

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-jose/go-jose/v4"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// setOf returns a key set with these IDs; "secret" is a symmetric key.
func setOf(t *testing.T, ids ...string) []byte {
	t.Helper()
	var set jose.JSONWebKeySet
	for _, id := range ids {
		if id == "secret" {
			set.Keys = append(set.Keys, jose.JSONWebKey{Key: []byte("0123456789abcdef0123456789abcdef"), KeyID: id})
			continue
		}
		private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		set.Keys = append(set.Keys, jose.JSONWebKey{Key: &private.PublicKey, KeyID: id})
	}
	b, err := json.Marshal(set)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func open(t *testing.T, o Options) (*Cache, *strings.Builder) {
	t.Helper()
	var log strings.Builder
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	k, err := Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return k, &log
}

func through(t http.RoundTripper) func() (http.RoundTripper, error) {
	return func() (http.RoundTripper, error) { return t, nil }
}

// A new key is found on demand, many lookups share one fetch, and a failing provider removes no keys (J1, J2).
func TestUnknownKeysAreFetched(t *testing.T) {
	var response atomic.Pointer[[]byte]
	var fetches atomic.Int32
	set := func(b []byte) { response.Store(&b) }
	set(setOf(t, "a", "secret"))
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fetches.Add(1)
		if b := *response.Load(); b != nil {
			_, _ = w.Write(b)
			return
		}
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer s.Close()
	k, log := open(t, Options{URL: s.URL, Transport: through(s.Client().Transport)})
	if n := len(k.Key("")); n != 1 || len(k.Key("a")) != 1 || fetches.Load() != 1 {
		t.Fatalf("%d keys after %d fetches; a symmetric key must be skipped", n, fetches.Load())
	}
	set(setOf(t, "a", "b"))
	var wg sync.WaitGroup
	for range 50 {
		wg.Go(func() {
			k.Refresh(t.Context())
			if len(k.Key("b")) > 0 {
				t.Error("refetched within the minimum interval")
			}
		})
	}
	wg.Wait()
	later := func() { k.lastFetch = k.lastFetch.Add(-2 * minRefreshInterval) }
	later()
	for range 50 {
		wg.Go(func() {
			k.Refresh(t.Context())
			if len(k.Key("b")) != 1 {
				t.Error("a new key is not found")
			}
		})
	}
	wg.Wait()
	if fetches.Load() != 2 {
		t.Errorf("%d fetches, want 2", fetches.Load())
	}
	for _, bad := range [][]byte{nil, []byte("{"), []byte(`{"keys":[]}`), []byte(strings.Repeat(" ", maxBody+1)), setOf(t, "secret")} {
		set(bad)
		later()
		k.Refresh(t.Context())
		if len(k.Key("c")) != 0 || len(k.Key("b")) != 1 {
			t.Errorf("J1: %.40q removed the old keys", bad)
		}
	}
	if strings.Count(log.String(), "JWKS refresh failed") != 1 || !strings.Contains(log.String(), "502") {
		t.Errorf("log:\n%s", log)
	}
}

type failingTransport struct{ err error }

func (f *failingTransport) RoundTrip(*http.Request) (*http.Response, error) { return nil, f.err }

// An outage is logged once, and once more if the first failure was only a timeout.
func TestTimeoutHidesNoCause(t *testing.T) {
	provider := &failingTransport{context.DeadlineExceeded}
	k, log := open(t, Options{URL: "https://127.0.0.1", Transport: through(provider)})
	for _, provider.err = range []error{context.DeadlineExceeded, x509.UnknownAuthorityError{}, context.DeadlineExceeded, io.EOF} {
		k.refresh(t.Context(), 0)
	}
	if strings.Count(log.String(), "JWKS refresh failed") != 2 || !strings.Contains(log.String(), "jwks.ca.file") {
		t.Errorf("log:\n%s", log)
	}
}

// Only the configured URL is fetched (J3).
func TestNoRedirects(t *testing.T) {
	elsewhere := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a redirect is followed") }))
	defer elsewhere.Close()
	s := httptest.NewTLSServer(http.RedirectHandler(elsewhere.URL, http.StatusFound))
	defer s.Close()
	k, log := open(t, Options{URL: s.URL, Transport: through(s.Client().Transport)})
	if len(k.Key("")) != 0 || !strings.Contains(log.String(), "302") {
		t.Errorf("log:\n%s", log)
	}
}

// Without any client, a failed fetch is repeated after ten seconds and a successful one after the interval (J4).
func TestBackgroundRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fetches, status atomic.Int32
		status.Store(http.StatusServiceUnavailable)
		k, log := open(t, Options{URL: "https://127.0.0.1", Transport: through(transportFunc(func() *http.Response {
			fetches.Add(1)
			return &http.Response{StatusCode: int(status.Load()), Body: io.NopCloser(bytes.NewReader(setOf(t, "a")))}
		}))})
		after := func(d time.Duration, wantFetches int32, wantKeys int, failing bool) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if keys, err := k.Status(); fetches.Load() != wantFetches || keys != wantKeys || (err != nil) != failing {
				t.Errorf("%d fetches, %d keys, %v", fetches.Load(), keys, err)
			}
		}
		after(minRefreshInterval, 2, 0, true)
		status.Store(http.StatusOK)
		after(minRefreshInterval, 3, 1, false)
		after(time.Hour-2*minRefreshInterval, 3, 1, false)
		status.Store(http.StatusServiceUnavailable)
		after(minRefreshInterval, 4, 1, true)
		after(minRefreshInterval, 5, 1, true)
		if strings.Count(log.String(), "there are no signing keys") != 1 {
			t.Errorf("log:\n%s", log)
		}
	})
}

type transportFunc func() *http.Response

func (f transportFunc) RoundTrip(*http.Request) (*http.Response, error) { return f(), nil }

func TestFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "keys.json")
	k, log := open(t, Options{URL: "file://" + name})
	if !strings.Contains(log.String(), "no such file") {
		t.Errorf("log:\n%s", log)
	}
	if err := os.WriteFile(name, setOf(t, "a"), 0o600); err != nil {
		t.Fatal(err)
	}
	k.lastFetch = k.lastFetch.Add(-2 * minRefreshInterval)
	k.Refresh(t.Context())
	if len(k.Key("a")) != 1 || !strings.Contains(log.String(), "JWKS refresh succeeded again") {
		t.Errorf("log:\n%s", log)
	}
	for _, address := range []string{"", "keys.json", "http://h/keys", "https:///keys", "file:keys.json", "file://host/keys", "ftp://h/k"} {
		if Check(address) == nil {
			t.Errorf("%q is accepted", address)
		}
	}
}

// TestMalformedOptionalMembers checks that only unusable keys are skipped, each with one log line.
func TestMalformedOptionalMembers(t *testing.T) {
	const point = `"kty":"EC","crv":"P-256","x":"MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4","y":"4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM`
	name := filepath.Join(t.TempDir(), "keys.json")
	if err := os.WriteFile(name, []byte("\ufeff"+`{"keys":[
		{"kid":"thumbprint",`+point+`","x5t":"AA==","x5t#S256":"twice","x5c":["?"]},
		{"kid":"padded",`+point+`="},
		{"kid":"curve","kty":"EC","crv":"secp256k1","x":"AA","y":"AA"},
		{"kid":"shared","kty":"oct","k":"c2VjcmV0"}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	k, log := open(t, Options{URL: "file://" + name})
	k.refresh(t.Context(), 0)
	for kid, usable := range map[string]int{"thumbprint": 1, "padded": 1, "curve": 0, "shared": 0} {
		if keys, lines := len(k.Key(kid)), strings.Count(log.String(), "kid="+kid); keys != usable || lines != 1-usable {
			t.Errorf("%s: %d keys, %d log lines:\n%s", kid, keys, lines, log)
		}
	}
	if warnings := CheckFile("file://" + name); len(warnings) != 2 || strings.Contains(log.String(), "c2VjcmV0") {
		t.Errorf("%q\n%s", warnings, log)
	}
}

// Any input yields usable public keys or an error.
func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"keys":[{"kty":"EC","crv":"P-256","x":"MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4","y":"4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM","kid":"1"}]}`))
	f.Add([]byte(`{"keys":[{"kty":"oct","k":"AyM1SysPpbyDfgZld3umj1qzKObwVMkoqQ"},7,null]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		keys, _, err := Parse(b)
		if (len(keys) == 0) != (err != nil) {
			t.Fatalf("%v, %v", keys, err)
		}
		for _, k := range keys {
			if !k.IsPublic() || !k.Valid() {
				t.Errorf("%+v", k)
			}
		}
	})
}
