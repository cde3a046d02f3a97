package authn

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// OAuthBearer is the SASL mechanism in which a client presents a token from an identity provider.
const OAuthBearer = "OAUTHBEARER"

// Tokens configures token validation. All fields are required unless noted.
type Tokens struct {
	Keys                   Keys
	Issuer                 string
	Audiences              []string         // a token must name at least one
	AnyIssuer, AnyAudience bool             // accept any value, or none, where Issuer or Audiences is empty
	Subject                string           // the claim that holds the user name
	Groups                 string           // optional; the claim that lists the user's groups
	Prefix                 string           // optional; keeps subjects from colliding with other users' names
	Skew                   time.Duration    // allowed clock skew
	Now                    func() time.Time // the wall clock
}

// Keys supplies the provider's public keys.
type Keys interface {
	// Key returns the keys with an ID, which may be several or none. An empty ID matches all keys.
	Key(id string) []jose.JSONWebKey
	// Refresh fetches the keys again, unless it has just done so.
	Refresh(ctx context.Context)
}

// signatures are the accepted algorithms: no symmetric one, and never "none" (CVE-2026-33557).
var signatures = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// check validates a token and returns its user and groups. The error is meant for the log and never contains the token.
func (t *Tokens) check(ctx context.Context, token string) (r Result, err error) {
	parsed, err := jwt.ParseSigned(token, signatures)
	if err != nil {
		return r, fmt.Errorf("the token is not a JWT signed with RSA, ECDSA or EdDSA: %w", withoutToken(err))
	}
	var claims jwt.Claims
	all := map[string]any{}
	if t.verify(parsed, &claims, &all) != nil {
		t.Keys.Refresh(ctx) // the key may be new, even if it has a known ID or none
		if err := t.verify(parsed, &claims, &all); err != nil {
			return r, err
		}
	}
	name, _ := all[t.Subject].(string)
	now := t.Now()
	switch {
	case claims.Issuer != t.Issuer && (t.Issuer != "" || !t.AnyIssuer):
		return r, fmt.Errorf("the token's issuer is %.200q; sasl.oauthbearer.expected.issuer is %q", claims.Issuer, t.Issuer)
	case !hasAudience(claims.Audience, t.Audiences) && (len(t.Audiences) > 0 || !t.AnyAudience):
		return r, fmt.Errorf("the token's audience is %.200q; sasl.oauthbearer.expected.audience is %q",
			[]string(claims.Audience), t.Audiences)
	case claims.Expiry == nil || claims.IssuedAt == nil:
		return r, errors.New("the token lacks the iat or exp claim")
	case !now.Before(claims.Expiry.Time().Add(t.Skew)):
		return r, fmt.Errorf("the token expired %v ago", now.Sub(claims.Expiry.Time()).Round(time.Second))
	case claims.NotBefore != nil && now.Add(t.Skew).Before(claims.NotBefore.Time()), now.Add(t.Skew).Before(claims.IssuedAt.Time()):
		return r, errors.New("the token is not valid yet: check the clocks of the provider and this machine")
	case name == "":
		return r, fmt.Errorf("the token has no string claim %q for the user name (sasl.oauthbearer.sub.claim.name)", t.Subject)
	}
	r = Result{User: t.Prefix + name, Expires: claims.Expiry.Time().Add(t.Skew)}
	r.Groups, err = groupsOf(all, t.Groups)
	return r, err
}

// verify checks a token's signature, and decodes its claims into each of out.
func (t *Tokens) verify(token *jwt.JSONWebToken, out ...any) error {
	head := token.Headers[0] // compact serialization has exactly one
	keys := t.Keys.Key(head.KeyID)
	if len(keys) == 0 {
		return fmt.Errorf("the token's signing key is unknown (kid %.100q)", head.KeyID)
	}
	for _, k := range keys {
		if (k.Algorithm == "" || k.Algorithm == head.Algorithm) && k.Use != "enc" && k.IsPublic() && token.Claims(k.Key, out...) == nil {
			return nil
		}
	}
	return errors.New("the token's signature matches none of the provider's keys")
}

// withoutToken replaces a parser error, which could quote the token, with one that is safe to log.
func withoutToken(err error) error {
	if strings.Contains(err.Error(), "signature algorithm") {
		return errors.New("unsupported algorithm")
	}
	return errors.New("malformed")
}

func hasAudience(have jwt.Audience, want []string) bool {
	for _, w := range want {
		if have.Contains(w) {
			return true
		}
	}
	return false
}

// bearer is a one-step exchange, or two steps on failure (RFC 7628):
//
//	C  n,a=AUTHZID,^Aauth=Bearer TOKEN^A^A     S  (nothing)
//	                                           S  {"status":"invalid_token"}    C  ^A    S  the failure
type bearer struct {
	tokens  *Tokens
	refused error // returned again by the next Step
}

func (b *bearer) Step(ctx context.Context, in []byte) ([]byte, *Result, error) {
	if b.refused != nil {
		return nil, nil, b.refused
	}
	token, authz, err := parseBearer(string(in))
	if err != nil {
		return nil, nil, &Failure{Why: "malformed message: " + err.Error()}
	}
	r, err := b.tokens.check(ctx, token)
	if err == nil && authz != "" && authz != r.User {
		err = fmt.Errorf("authorization identity %.100q differs from the authenticated user", authz)
	}
	if err != nil {
		b.refused = &Failure{r.User, err.Error()}
		return []byte(`{"status":"invalid_token"}`), nil, b.refused
	}
	return []byte{}, &r, nil
}

func parseBearer(in string) (token, authz string, err error) {
	head, rest, ok := strings.Cut(in, ",\x01")
	flag, who, _ := strings.Cut(head, ",")
	if !ok || flag != "n" && flag != "y" || !strings.HasSuffix(rest, "\x01\x01") {
		return "", "", errors.New("not an OAUTHBEARER message")
	}
	if who != "" {
		if authz, err = parseName(who, "a="); err != nil {
			return "", "", err
		}
	}
	for pair := range strings.SplitSeq(strings.TrimSuffix(rest, "\x01\x01"), "\x01") {
		key, value, _ := strings.Cut(pair, "=")
		if key != "auth" {
			continue // extensions are ignored
		}
		scheme, t, _ := strings.Cut(value, " ")
		if token = strings.TrimSpace(t); !strings.EqualFold(scheme, "Bearer") || token == "" {
			break
		}
		return token, authz, nil
	}
	return "", "", errors.New("missing token")
}
