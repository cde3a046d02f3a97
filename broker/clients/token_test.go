//go:build clients

package clients

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// provider is an identity provider that issues a token to any caller and publishes its public key in a file.
type provider struct {
	key      *rsa.PrivateKey
	keys     string // URL of the JWKS file
	endpoint string // token endpoint
}

func startProvider(t *testing.T) *provider {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	text := base64.RawURLEncoding.EncodeToString
	set, err := json.Marshal(map[string]any{"keys": []map[string]string{{
		"kty": "RSA", "kid": "1", "alg": "RS256", "use": "sig", "n": text(key.N.Bytes()), "e": text(big.NewInt(int64(key.E)).Bytes()),
	}}})
	file := filepath.Join(t.TempDir(), "jwks.json")
	if err == nil {
		err = os.WriteFile(file, set, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	p := &provider{key: key, keys: "file://" + file}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]any{"access_token": p.token("streambus"), "token_type": "Bearer", "expires_in": 3600})
	}))
	t.Cleanup(s.Close)
	p.endpoint = s.URL + "/token"
	return p
}

// token returns a token for alice with the given audience.
func (p *provider) token(audience string) string {
	part := func(v any) string {
		b, err := json.Marshal(v)
		if err != nil {
			panic(err)
		}
		return base64.RawURLEncoding.EncodeToString(b)
	}
	now := time.Now().Unix()
	signed := part(map[string]string{"alg": "RS256", "typ": "JWT", "kid": "1"}) + "." +
		part(map[string]any{"iss": "https://id.example.com", "aud": audience, "sub": "alice", "iat": now,
			"exp": now + 3600, "scope": "kafka"})
	sum := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(rand.Reader, p.key, crypto.SHA256, sum[:])
	if err != nil {
		panic(err)
	}
	return signed + "." + base64.RawURLEncoding.EncodeToString(signature)
}

// settings returns the broker settings that accept the provider's tokens.
func (p *provider) settings() []string {
	return []string{"sasl.oauthbearer.jwks.endpoint.url=" + p.keys,
		"sasl.oauthbearer.expected.issuer=https://id.example.com", "sasl.oauthbearer.expected.audience=streambus"}
}

// TestOwnToolsUseTokens authenticates streambus and loadscript with a token, and checks that another audience's token
// is rejected and logged.
func TestOwnToolsUseTokens(t *testing.T) {
	g := startSASLBroker(t)
	address := g.broker.Address("TOKENS").String()
	loadscript := testenv.Program(t, "loadscript")
	script := filepath.Join(t.TempDir(), "hello.star")
	if err := os.WriteFile(script, []byte(`scenario("hello", produce("t"), rate = "100/s", duration = "1s")`), 0o600); err != nil {
		t.Fatal(err)
	}
	for audience, good := range map[string]bool{"streambus": true, "another": false} {
		token := filepath.Join(t.TempDir(), "token")
		if err := os.WriteFile(token, []byte(g.tokens.token(audience)), 0o600); err != nil {
			t.Fatal(err)
		}
		in := []string{"--brokers", address, "--tls-ca", filepath.Join(g.certs, "ca.pem"), "--sasl-token-file", token}
		for name, cmd := range map[string]*exec.Cmd{
			"streambus": exec.Command(g.program, append([]string{"topic", "list"}, in...)...),
			"loadscript": exec.Command(loadscript,
				append([]string{"run", script, "--out", filepath.Join(t.TempDir(), "results")}, in...)...),
		} {
			if out, err := cmd.CombinedOutput(); (err == nil) != good {
				t.Errorf("%s with a token for %s: %v\n%s\n%s", name, audience, err, out, g.logs)
			}
		}
	}
	if !strings.Contains(g.logs.String(), `the token's audience is [\"another\"]`) {
		t.Errorf("the log does not say what is wrong:\n%s", g.logs)
	}
}
