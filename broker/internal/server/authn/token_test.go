package authn

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	franzoauth "github.com/twmb/franz-go/pkg/sasl/oauth"
)

// ring is a provider's keys by id.
type ring map[string]any

func (ring) Refresh(context.Context) {}

func (r ring) Key(id string) (out []jose.JSONWebKey) {
	for kid, k := range r {
		if id == "" || id == kid {
			out = append(out, jose.JSONWebKey{Key: k, KeyID: kid})
		}
	}
	return out
}

func sign(t testing.TB, alg jose.SignatureAlgorithm, key any, kid string, claims map[string]any) string {
	t.Helper()
	s, err := jose.NewSigner(jose.SigningKey{Algorithm: alg, Key: jose.JSONWebKey{Key: key, KeyID: kid}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	token, err := jwt.Signed(s).Claims(claims).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// A token needs a valid signature, issuer, audience and expiry (CVE-2026-33557, CVE-2026-110985). A Failure has the
// reason but not the token.
func TestTokens(t *testing.T) {
	ec, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	other, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	rs, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Unix(time.Now().Unix(), 0)
	tokens := &Tokens{
		Keys: ring{"ec": &ec.PublicKey, "rsa": &rs.PublicKey}, Issuer: "https://id",
		Audiences: []string{"kafka", "other"}, Subject: "sub", Prefix: "oauth-",
		Skew: 30 * time.Second, Now: func() time.Time { return now },
	}
	d := New(Options{Tokens: tokens})
	good := map[string]any{"iss": "https://id", "aud": "kafka", "sub": "alice", "iat": now.Unix() - 10, "exp": now.Unix() + 100}
	with := func(key string, value any) map[string]any {
		c := maps.Clone(good)
		c[key] = value
		if value == nil {
			delete(c, key)
		}
		return c
	}
	public, err := x509.MarshalPKIXPublicKey(&rs.PublicKey)
	if err != nil {
		t.Fatal(err)
	}
	part := base64.RawURLEncoding.EncodeToString
	for name, x := range map[string]struct{ token, why string }{
		"ECDSA":             {sign(t, jose.ES256, ec, "ec", good), ""},
		"RSA":               {sign(t, jose.PS256, rs, "rsa", good), ""},
		"no key id":         {sign(t, jose.RS256, rs, "", good), ""},
		"several audiences": {sign(t, jose.ES256, ec, "ec", with("aud", []string{"x", "other"})), ""},
		"none": {part([]byte(`{"alg":"none"}`)) + "." +
			part([]byte(`{"iss":"https://id","aud":"kafka","sub":"alice","iat":1,"exp":99999999999}`)) + ".", "unsupported algorithm"},
		"the public key as HMAC": {sign(t, jose.HS256, public, "rsa", good), "unsupported algorithm"},
		"another key":            {sign(t, jose.ES256, other, "ec", good), "signature matches none"},
		"an unknown key":         {sign(t, jose.ES256, ec, "new", good), `the token's signing key is unknown (kid "new")`},
		"another issuer":         {sign(t, jose.ES256, ec, "ec", with("iss", "https://evil")), `the token's issuer is "https://evil"`},
		"no issuer":              {sign(t, jose.ES256, ec, "ec", with("iss", nil)), `the token's issuer is ""`},
		"another audience":       {sign(t, jose.ES256, ec, "ec", with("aud", "x")), `the token's audience is ["x"]`},
		"no audience":            {sign(t, jose.ES256, ec, "ec", with("aud", nil)), "the token's audience is []"},
		"no expiry":              {sign(t, jose.ES256, ec, "ec", with("exp", nil)), "lacks the iat or exp claim"},
		"expired":                {sign(t, jose.ES256, ec, "ec", with("exp", now.Unix()-180)), "the token expired 3m0s ago"},
		"not yet":                {sign(t, jose.ES256, ec, "ec", with("nbf", now.Unix()+100)), "not valid yet"},
		"from the future":        {sign(t, jose.ES256, ec, "ec", with("iat", now.Unix()+100)), "not valid yet"},
		"no subject":             {sign(t, jose.ES256, ec, "ec", with("sub", nil)), `no string claim "sub"`},
		"another case": {sign(t, jose.ES256, ec, "ec",
			func() map[string]any { c := with("sub", nil); c["SUB"] = "alice"; return c }()), `no string claim "sub"`},
		"no token at all": {"secret", "not a JWT"},
	} {
		t.Run(name, func(t *testing.T) {
			done, challenges, err := authenticate(t.Context(), d, franzoauth.Auth{Token: x.token}.AsMechanism())
			if x.why == "" {
				if err != nil || done == nil || done.User != "oauth-alice" ||
					!done.Expires.Equal(time.Unix(now.Unix()+130, 0)) || done.Stored {
					t.Errorf("%+v, %v", done, err)
				}
				return
			}
			if done != nil || len(challenges) == 0 || challenges[0] != `{"status":"invalid_token"}` {
				t.Fatalf("%+v, %q, %v", done, challenges, err)
			}
			c, _ := d.Begin(OAuthBearer)
			_, _, _ = c.Step(t.Context(), []byte("n,,\x01auth=Bearer "+x.token+"\x01\x01"))
			_, _, err = c.Step(t.Context(), []byte("\x01"))
			var refused *Failure
			if !errors.As(err, &refused) || !strings.Contains(refused.Why, x.why) || strings.Contains(refused.Why, x.token) {
				t.Errorf("%v, want %q", err, x.why)
			}
		})
	}
	if _, err := New(Options{}).Begin(OAuthBearer); !errors.Is(err, ErrMechanism) {
		t.Error(err)
	}
}

// rotated is a cache whose provider has other keys by now.
type rotated struct {
	ring
	next ring
}

func (r *rotated) Refresh(context.Context) { r.ring = r.next }

func TestTokenOfANewKey(t *testing.T) {
	old, oldErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	next, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil || oldErr != nil {
		t.Fatal(err, oldErr)
	}
	claims := map[string]any{"sub": "alice", "iat": time.Now().Unix(), "exp": time.Now().Unix() + 100}
	for _, id := range []string{"new", "known", ""} {
		tokens := &Tokens{Keys: &rotated{ring{"known": &old.PublicKey}, ring{id: &next.PublicKey}},
			AnyIssuer: true, AnyAudience: true, Subject: "sub", Now: time.Now}
		if _, err := tokens.check(t.Context(), sign(t, jose.ES256, next, id, claims)); err != nil {
			t.Errorf("kid %q: %v", id, err)
		}
	}
}

// Without keys, no message authenticates.
func FuzzBearer(f *testing.F) {
	d := New(Options{Tokens: &Tokens{Keys: ring{}, Issuer: "i", Audiences: []string{"a"}, Subject: "sub", Now: time.Now}})
	f.Add([]byte("n,,\x01auth=Bearer a.b.c\x01host=x\x01\x01"))
	f.Add([]byte("n,a=al=2Cice,\x01auth=bearer eyJhbGciOiJub25lIn0.e30.\x01\x01"))
	f.Fuzz(func(t *testing.T, in []byte) {
		c, err := d.Begin(OAuthBearer)
		if err != nil {
			t.Fatal(err)
		}
		if _, done, err := c.Step(t.Context(), in); done != nil {
			t.Errorf("%+v, %v", done, err)
		}
	})
}
