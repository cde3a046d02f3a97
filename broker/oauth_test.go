package broker_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

// issuer signs tokens, and returns the settings of a broker that accepts them.
func issuer(t *testing.T) (settings []string, token func(audience string, life time.Duration) string) {
	t.Helper()
	settings, sign := signer(t)
	return settings, func(audience string, life time.Duration) string {
		claims := map[string]any{"aud": audience, "exp": time.Now().Add(life).Unix()}
		if audience == "" {
			claims["aud"] = nil
		}
		return sign(claims)
	}
}

// signer is like issuer. Its tokens are valid ones for alice, except that claims replace theirs, or remove them if nil.
func signer(t *testing.T) (settings []string, sign func(claims map[string]any) string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	text := base64.RawURLEncoding.EncodeToString
	point, err := key.PublicKey.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	keys, err := json.Marshal(map[string]any{"keys": []map[string]string{{"kty": "EC", "crv": "P-256", "kid": "1",
		"x": text(point[1:33]), "y": text(point[33:])}}})
	file := filepath.Join(t.TempDir(), "jwks.json")
	if err == nil {
		err = os.WriteFile(file, keys, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	settings = []string{"sasl.enabled.mechanisms=OAUTHBEARER", "sasl.oauthbearer.jwks.endpoint.url=file://" + file,
		"sasl.oauthbearer.expected.issuer=https://id",
		"sasl.oauthbearer.expected.audience=streambus", "sasl.oauthbearer.clock.skew.seconds=0"}
	return settings, func(own map[string]any) string {
		now := time.Now().Unix()
		all := map[string]any{"iss": "https://id", "aud": "streambus", "sub": "alice", "iat": now - 60, "exp": now + 3600}
		maps.Copy(all, own)
		maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
		claims, err := json.Marshal(all)
		if err != nil {
			t.Fatal(err)
		}
		signed := text([]byte(`{"alg":"ES256","kid":"1"}`)) + "." + text(claims)
		sum := sha256.Sum256([]byte(signed))
		r, s, err := ecdsa.Sign(rand.Reader, key, sum[:])
		if err != nil {
			t.Fatal(err)
		}
		return signed + "." + text(append(r.FillBytes(make([]byte, 32)), s.FillBytes(make([]byte, 32))...))
	}
}

// A valid token authenticates, and the client learns the session lifetime. An invalid one is logged immediately and
// once, because some clients disconnect on the error and others send another message.
func TestOAuthAuthentication(t *testing.T) {
	t.Parallel()
	settings, token := issuer(t)
	b := startSASL(t, memDir(t), settings...)
	in := func(token string) error { return b.authenticate(oauth.Auth{Token: token}.AsMechanism()) }
	if err := in(token("streambus", time.Hour)); err != nil {
		t.Error(err)
	}
	// on arrival: KAFKA-13848
	for audience, why := range map[string]string{"another": `the token's audience is [\"another\"]`, "streambus": "the token expired"} {
		if in(token(audience, -30*time.Second)) == nil {
			t.Errorf("a token for %s is wrongly accepted", audience)
		}
		b.wantLog("authentication failed", why, "user=", "listener=SASL_PLAINTEXT")
	}

	c := dial(t, b.saslAddr)
	c.call(1, &wire.SASLHandshakeRequest{Mechanism: []byte("OAUTHBEARER")}, &wire.SASLHandshakeResponse{})
	var resp wire.SASLAuthenticateResponse
	c.call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte("n,,\x01auth=Bearer " + token("a third", time.Hour) + "\x01\x01")}, &resp)
	if resp.ErrorCode != 0 || string(resp.AuthBytes) != `{"status":"invalid_token"}` {
		t.Errorf("%+v", resp)
	}
	if c.call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte{1}}, &resp); resp.ErrorCode != wire.CodeSaslAuthenticationFailed {
		t.Errorf("%+v", resp)
	}
	c.closed()
	if n := strings.Count(b.logs.String(), "a third"); n != 1 {
		t.Errorf("the log has it %d times:\n%s", n, b.logs)
	}

	c = dial(t, b.saslAddr)
	c.call(1, &wire.SASLHandshakeRequest{Mechanism: []byte("OAUTHBEARER")}, &wire.SASLHandshakeResponse{})
	c.call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte("n,,\x01auth=Bearer " + token("streambus", time.Hour) + "\x01\x01")}, &resp)
	if resp.ErrorCode != 0 || resp.SessionLifetimeMs <= 0 || resp.SessionLifetimeMs > time.Hour.Milliseconds() {
		t.Errorf("%+v", resp)
	}
}

// TestUnverifiedClaims checks that an opt-out applies only where no value is expected, as in Kafka 4.4.
func TestUnverifiedClaims(t *testing.T) {
	t.Parallel()
	settings, token := issuer(t)
	const own = "listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer."
	for _, x := range []struct {
		set, audience string
		admitted      bool
	}{
		{"", "", false},
		{own + "allow.unverified.audience=true", "", false},
		{own + "allow.unverified.audience=true " + own + "expected.audience=", "", true},
		{own + "allow.unverified.issuer=true " + own + "expected.issuer=another", "streambus", false},
		{own + "allow.unverified.issuer=true " + own + "expected.issuer=", "streambus", true},
	} {
		b := startSASL(t, memDir(t), append(strings.Fields(x.set), settings...)...)
		if err := b.authenticate(oauth.Auth{Token: token(x.audience, time.Hour)}.AsMechanism()); (err == nil) != x.admitted {
			t.Errorf("%s, audience %q: %v", x.set, x.audience, err)
		}
	}
}

func TestJWKSWithPrivateCA(t *testing.T) {
	t.Parallel()
	settings, token := issuer(t)
	_, keys, _ := strings.Cut(settings[1], "file://")
	provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, keys) }))
	defer provider.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	// A fetch may time out on a busy machine, so the test waits for one that does not.
	settings = append(settings, "sasl.oauthbearer.jwks.endpoint.url="+provider.URL, "sasl.oauthbearer.jwks.endpoint.refresh.ms=1000")
	startSASL(t, memDir(t), settings...).wantLog("set sasl.oauthbearer.jwks.ca.file")
	b := startSASL(t, memDir(t), append(settings, "sasl.oauthbearer.jwks.ca.file="+ca)...)
	testenv.Eventually(t, "the token is accepted", func() bool {
		return b.authenticate(oauth.Auth{Token: token("streambus", time.Hour)}.AsMechanism()) == nil
	})
}

func TestReauthenticationPerMechanism(t *testing.T) {
	t.Parallel()
	settings, token := issuer(t)
	b := startSASL(t, memDir(t), append(settings, "sasl.enabled.mechanisms=OAUTHBEARER,PLAIN", "connections.max.reauth.ms=70000",
		"listener.name.sasl_plaintext.oauthbearer.connections.max.reauth.ms=60000")...)
	b.user("alice", "secret")
	for _, x := range []struct {
		mechanism, message string
		lifetime           int64
	}{
		{"OAUTHBEARER", "n,,\x01auth=Bearer " + token("streambus", time.Hour) + "\x01\x01", 60000},
		{"PLAIN", "\x00alice\x00secret", 70000},
	} {
		c := dial(t, b.saslAddr)
		c.call(1, &wire.SASLHandshakeRequest{Mechanism: []byte(x.mechanism)}, &wire.SASLHandshakeResponse{})
		var resp wire.SASLAuthenticateResponse
		if c.call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte(x.message)}, &resp); resp.SessionLifetimeMs != x.lifetime {
			t.Errorf("%s: %+v", x.mechanism, resp)
		}
	}
}
