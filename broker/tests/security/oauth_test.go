package security

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

// A valid token authenticates, and the client learns the session lifetime. An invalid one is logged immediately and
// once, because some clients disconnect on the error and others send another message.
func TestOAuthAuthentication(t *testing.T) {
	t.Parallel()
	settings, token := harness.NewIssuer(t)
	b := harness.StartSASL(t, harness.MemDir(t), settings...)
	in := func(token string) error { return b.Authenticate(oauth.Auth{Token: token}.AsMechanism()) }
	if err := in(token("streambus", time.Hour)); err != nil {
		t.Error(err)
	}
	// on arrival: KAFKA-13848
	for audience, why := range map[string]string{"another": `the token's audience is [\"another\"]`, "streambus": "the token expired"} {
		if in(token(audience, -30*time.Second)) == nil {
			t.Errorf("a token for %s is wrongly accepted", audience)
		}
		b.WantLog("authentication failed", why, "user=", "listener=SASL_PLAINTEXT")
	}

	c := harness.Dial(t, b.SASLEndpoint)
	c.Call(1, &wire.SASLHandshakeRequest{Mechanism: []byte("OAUTHBEARER")}, &wire.SASLHandshakeResponse{})
	var resp wire.SASLAuthenticateResponse
	c.Call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte("n,,\x01auth=Bearer " + token("a third", time.Hour) + "\x01\x01")}, &resp)
	if resp.ErrorCode != 0 || string(resp.AuthBytes) != `{"status":"invalid_token"}` {
		t.Errorf("%+v", resp)
	}
	c.Call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte{1}}, &resp)
	if resp.ErrorCode != wire.CodeSaslAuthenticationFailed {
		t.Errorf("%+v", resp)
	}
	c.WantClosed()
	if n := strings.Count(b.Logs.String(), "a third"); n != 1 {
		t.Errorf("the log has it %d times:\n%s", n, b.Logs)
	}

	c = harness.Dial(t, b.SASLEndpoint)
	c.Call(1, &wire.SASLHandshakeRequest{Mechanism: []byte("OAUTHBEARER")}, &wire.SASLHandshakeResponse{})
	c.Call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte("n,,\x01auth=Bearer " + token("streambus", time.Hour) + "\x01\x01")}, &resp)
	if resp.ErrorCode != 0 || resp.SessionLifetimeMs <= 0 || resp.SessionLifetimeMs > time.Hour.Milliseconds() {
		t.Errorf("%+v", resp)
	}
}

// TestUnverifiedClaims checks that an opt-out applies only where no value is expected, as in Kafka 4.4.
func TestUnverifiedClaims(t *testing.T) {
	t.Parallel()
	settings, token := harness.NewIssuer(t)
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
		b := harness.StartSASL(t, harness.MemDir(t), append(strings.Fields(x.set), settings...)...)
		if err := b.Authenticate(oauth.Auth{Token: token(x.audience, time.Hour)}.AsMechanism()); (err == nil) != x.admitted {
			t.Errorf("%s, audience %q: %v", x.set, x.audience, err)
		}
	}
}

func TestJWKSWithPrivateCA(t *testing.T) {
	t.Parallel()
	settings, token := harness.NewIssuer(t)
	_, keys, _ := strings.Cut(settings[1], "file://")
	provider := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, keys) }))
	defer provider.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	// A fetch may time out on a busy machine, so the test waits for one that does not.
	settings = append(settings, "sasl.oauthbearer.jwks.endpoint.url="+provider.URL, "sasl.oauthbearer.jwks.endpoint.refresh.ms=1000")
	harness.StartSASL(t, harness.MemDir(t), settings...).WantLog("set sasl.oauthbearer.jwks.ca.file")
	b := harness.StartSASL(t, harness.MemDir(t), append(settings, "sasl.oauthbearer.jwks.ca.file="+ca)...)
	testenv.Eventually(t, "the token is accepted", func() bool {
		return b.Authenticate(oauth.Auth{Token: token("streambus", time.Hour)}.AsMechanism()) == nil
	})
}

func TestReauthenticationPerMechanism(t *testing.T) {
	t.Parallel()
	settings, token := harness.NewIssuer(t)
	b := harness.StartSASL(t, harness.MemDir(t), append(settings, "sasl.enabled.mechanisms=OAUTHBEARER,PLAIN", "connections.max.reauth.ms=70000",
		"listener.name.sasl_plaintext.oauthbearer.connections.max.reauth.ms=60000")...)
	b.CreateUser("alice", "secret")
	for _, x := range []struct {
		mechanism, message string
		lifetime           int64
	}{
		{"OAUTHBEARER", "n,,\x01auth=Bearer " + token("streambus", time.Hour) + "\x01\x01", 60000},
		{"PLAIN", "\x00alice\x00secret", 70000},
	} {
		c := harness.Dial(t, b.SASLEndpoint)
		c.Call(1, &wire.SASLHandshakeRequest{Mechanism: []byte(x.mechanism)}, &wire.SASLHandshakeResponse{})
		var resp wire.SASLAuthenticateResponse
		c.Call(2, &wire.SASLAuthenticateRequest{AuthBytes: []byte(x.message)}, &resp)
		if resp.SessionLifetimeMs != x.lifetime {
			t.Errorf("%s: %+v", x.mechanism, resp)
		}
	}
}
