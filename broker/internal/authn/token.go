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

// OAuthBearer is the mechanism by which a client shows a token of an identity provider.
const OAuthBearer = "OAUTHBEARER"

// Tokens say which tokens count, and who they are. All are required, but where it says otherwise.
type Tokens struct {
	Keys                   Keys
	Issuer                 string
	Audiences              []string         // of which a token names at least one
	AnyIssuer, AnyAudience bool             // accept any value, or none, where Issuer or Audiences is empty
	Subject                string           // the claim that has the user's name
	Prefix                 string           // put before it, so that nobody's subject is the name of somebody else; "": none
	Skew                   time.Duration    // by which clocks may differ
	Now                    func() time.Time // the wall clock
}

// Keys are the provider's.
type Keys interface {
	// Key gives those of an id; an empty id stands for all. There may be several, or none.
	Key(ctx context.Context, id string) []jose.JSONWebKey
}

// signatures are the algorithms that a provider may sign by: none that needs a secret which it shares with us, and never "none" (CVE-2026-33557).
var signatures = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// check gives the user that a token is of. The error says why it does not count, in words for the log; it never has the token.
func (t *Tokens) check(ctx context.Context, token string) (r Result, err error) {
	parsed, err := jwt.ParseSigned(token, signatures)
	if err != nil {
		return r, fmt.Errorf("the token is no JWT that is signed by RSA, ECDSA or EdDSA: %w", withoutToken(err))
	}
	head := parsed.Headers[0] // a compact one has exactly one
	keys := t.Keys.Key(ctx, head.KeyID)
	if len(keys) == 0 {
		return r, fmt.Errorf("no key is known by which the token would be signed (kid %.100q)", head.KeyID)
	}
	var claims jwt.Claims
	all := map[string]any{}
	err = errors.New("the token's signature fits none of the provider's keys")
	for _, k := range keys {
		if (k.Algorithm == "" || k.Algorithm == head.Algorithm) && k.Use != "enc" && k.IsPublic() && parsed.Claims(k.Key, &claims, &all) == nil {
			err = nil
			break
		}
	}
	if err != nil {
		return r, err
	}
	name, _ := all[t.Subject].(string)
	now := t.Now()
	switch {
	case claims.Issuer != t.Issuer && (t.Issuer != "" || !t.AnyIssuer):
		return r, fmt.Errorf("the token's issuer is %.200q; sasl.oauthbearer.expected.issuer is %q", claims.Issuer, t.Issuer)
	case !named(claims.Audience, t.Audiences) && (len(t.Audiences) > 0 || !t.AnyAudience):
		return r, fmt.Errorf("the token is for %.200q; sasl.oauthbearer.expected.audience is %q", []string(claims.Audience), t.Audiences)
	case claims.Expiry == nil || claims.IssuedAt == nil:
		return r, errors.New("the token does not say from when and until when it is good (iat, exp)")
	case !now.Before(claims.Expiry.Time().Add(t.Skew)):
		return r, fmt.Errorf("the token expired %v ago", now.Sub(claims.Expiry.Time()).Round(time.Second))
	case claims.NotBefore != nil && now.Add(t.Skew).Before(claims.NotBefore.Time()), now.Add(t.Skew).Before(claims.IssuedAt.Time()):
		return r, errors.New("the token is not good yet: do the clocks of the provider and of this machine agree?")
	case name == "":
		return r, fmt.Errorf("the token has no text in its claim %q, which would be the user (sasl.oauthbearer.sub.claim.name)", t.Subject)
	}
	return Result{User: t.Prefix + name, Expires: claims.Expiry.Time().Add(t.Skew)}, nil
}

// withoutToken keeps a parser's words out of the log that could quote what it read.
func withoutToken(err error) error {
	if strings.Contains(err.Error(), "signature algorithm") {
		return errors.New("another algorithm")
	}
	return errors.New("malformed")
}

func named(have jwt.Audience, want []string) bool {
	for _, w := range want {
		if have.Contains(w) {
			return true
		}
	}
	return false
}

// bearer is a conversation of one step, or of two where it fails (RFC 7628):
//
//	C  n,a=AUTHZID,^Aauth=Bearer TOKEN^A^A     S  (nothing)
//	                                           S  {"status":"invalid_token"}    C  ^A    and the refusal
type bearer struct {
	tokens  *Tokens
	refused error // what the client will hear of next
}

func (b *bearer) Step(ctx context.Context, in []byte) ([]byte, *Result, error) {
	if b.refused != nil {
		return nil, nil, b.refused
	}
	token, authz, err := parseBearer(string(in))
	if err != nil {
		return nil, nil, &Refusal{Why: "malformed message: " + err.Error()}
	}
	r, err := b.tokens.check(ctx, token)
	if err == nil && authz != "" && authz != r.User {
		err = fmt.Errorf("the client wants to act as %.100q", authz)
	}
	if err != nil {
		b.refused = &Refusal{r.User, err.Error()}
		return []byte(`{"status":"invalid_token"}`), nil, b.refused
	}
	return []byte{}, &r, nil
}

func parseBearer(in string) (token, authz string, err error) {
	head, rest, ok := strings.Cut(in, ",\x01")
	flag, who, _ := strings.Cut(head, ",")
	if !ok || flag != "n" && flag != "y" || !strings.HasSuffix(rest, "\x01\x01") {
		return "", "", errors.New("no OAUTHBEARER message")
	}
	if who != "" {
		if authz, err = name(who, "a="); err != nil {
			return "", "", err
		}
	}
	for pair := range strings.SplitSeq(strings.TrimSuffix(rest, "\x01\x01"), "\x01") {
		key, value, _ := strings.Cut(pair, "=")
		if key != "auth" {
			continue // extensions mean nothing here
		}
		scheme, t, _ := strings.Cut(value, " ")
		if token = strings.TrimSpace(t); !strings.EqualFold(scheme, "Bearer") || token == "" {
			break
		}
		return token, authz, nil
	}
	return "", "", errors.New("no token")
}
