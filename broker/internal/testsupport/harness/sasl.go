package harness

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// SASLBroker is a broker with a SASL listener, and a plaintext one for setup.
type SASLBroker struct {
	*Broker
	SASLEndpoint string
}

// StartSASL starts a broker that offers SCRAM and PLAIN.
func StartSASL(t *testing.T, dir string, set ...string) *SASLBroker {
	t.Helper()
	b := Start(t, dir, append([]string{"listeners=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0",
		"sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256,PLAIN",
		"connection.failed.authentication.delay.ms=1", "super.users=User:ANONYMOUS"}, set...)...)
	return &SASLBroker{b, b.Address("SASL_PLAINTEXT").String()}
}

// CreateUser creates a user as kafka-configs does.
func (l *SASLBroker) CreateUser(name, password string, ms ...kadm.ScramMechanism) {
	l.T.Helper()
	if len(ms) == 0 {
		ms = []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512}
	}
	var set []kadm.UpsertSCRAM
	for _, m := range ms {
		set = append(set, kadm.UpsertSCRAM{User: name, Mechanism: m, Iterations: 4096, Password: password})
	}
	done, err := l.Admin().AlterUserSCRAMs(l.T.Context(), nil, set)
	if err = errors.Join(err, done.Error()); err != nil {
		l.T.Fatal(err)
	}
}

// DeleteUser deletes both SCRAM credentials of a user.
func (l *SASLBroker) DeleteUser(name string) {
	l.T.Helper()
	var del []kadm.DeleteSCRAM
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		del = append(del, kadm.DeleteSCRAM{User: name, Mechanism: m})
	}
	done, err := l.Admin().AlterUserSCRAMs(l.T.Context(), del, nil)
	if err = errors.Join(err, done.Error()); err != nil {
		l.T.Fatal(err)
	}
}

// Mechanisms returns a user's SCRAM-SHA-512, SCRAM-SHA-256 and PLAIN mechanisms. zid is the authorization identity.
func Mechanisms(zid, user, password string) []sasl.Mechanism {
	a := scram.Auth{Zid: zid, User: user, Pass: password}
	return []sasl.Mechanism{a.AsSha512Mechanism(), a.AsSha256Mechanism(), plain.Auth{Zid: zid, User: user, Pass: password}.AsMechanism()}
}

// Authenticate sends a request that requires authentication.
func (l *SASLBroker) Authenticate(m sasl.Mechanism) error {
	l.T.Helper()
	c := Client(l.T, l.SASLEndpoint, kgo.SASL(m), kgo.RequestRetries(0))
	defer c.Close()
	_, err := kadm.NewClient(c).Metadata(Context(l.T))
	return err
}

// NewIssuer signs tokens, and returns the settings of a broker that accepts them.
func NewIssuer(t *testing.T) (settings []string, token func(audience string, life time.Duration) string) {
	t.Helper()
	settings, sign := NewSigner(t)
	return settings, func(audience string, life time.Duration) string {
		claims := map[string]any{"aud": audience, "exp": time.Now().Add(life).Unix()}
		if audience == "" {
			claims["aud"] = nil
		}
		return sign(claims)
	}
}

// NewSigner is like issuer. Its tokens are valid ones for alice, except that claims replace theirs, or remove them if nil.
func NewSigner(t *testing.T) (settings []string, sign func(claims map[string]any) string) {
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
