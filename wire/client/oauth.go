package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/streambus/streambus/internal/keystore"
	"github.com/streambus/streambus/wire/bearer"
)

// oauth configures OAUTHBEARER from the properties of Kafka's Java client, of librdkafka or of Strimzi's OAuth library.
func (p *Properties) oauth(l login) (s Security, err error) {
	const endpointProperty = "sasl.oauthbearer.token.endpoint.url"
	for _, name := range []string{"sasl.oauthbearer.method", "sasl.login.callback.handler.class", "sasl.oauthbearer.jwt.retriever.class",
		"sasl.oauthbearer.grant.type"} {
		p.Take(name) // the table admits only the values that select what follows
	}
	extensions, err := p.extensions(l)
	if err != nil {
		return s, err
	}
	s.Mechanism = OAuthBearer
	var origin string
	switch u, err := url.Parse(cmp.Or(l.take("oauth.token.endpoint.uri"), p.Take(endpointProperty))); {
	case err == nil && u.Scheme == "file":
		path := cmp.Or(u.Path, u.Opaque)
		if _, err := bearer.Read(path); err != nil {
			return s, p.refuse(endpointProperty, "%v", err)
		}
		s.Token, origin = TokenFromFile(path), "in "+path
	case err == nil && (u.Scheme == "https" || u.Scheme == "http") && u.Host != "":
		source, err := p.tokenSource(l, u)
		if err != nil {
			return s, err
		}
		s.Token, origin = source.token, "from "+u.Host
	default:
		return s, p.refuse(endpointProperty, "OAUTHBEARER needs the https:// URL of a token endpoint, or the file: URL of a token")
	}
	s.custom = bearer.Mechanism(origin, extensions, s.Token)
	return s, nil
}

// TokenFromFile returns a function that reads a bearer token from the file at each call.
func TokenFromFile(path string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return bearer.Read(path) }
}

// extensionForm is the form of a SASL extension (RFC 7628, 3.1).
var extensionForm = regexp.MustCompile(`^[A-Za-z]+=[\x20-\x7e]+$`)

func (p *Properties) extensions(l login) (map[string]string, error) {
	all := map[string]string{}
	add := func(property, name, value string) error {
		all[name] = value
		if name == "auth" || !extensionForm.MatchString(name+"="+value) {
			return p.refuse(property, "a SASL extension needs a name of letters other than auth, and a value of printable ASCII")
		}
		return nil
	}
	for pair := range strings.FieldsFuncSeq(p.Take("sasl.oauthbearer.extensions"), func(r rune) bool { return r == ',' }) {
		name, value, _ := strings.Cut(strings.TrimSpace(pair), "=")
		if err := add("sasl.oauthbearer.extensions", name, value); err != nil {
			return nil, err
		}
	}
	for option := range maps.Keys(l.options) {
		if name, ok := strings.CutPrefix(option, "extension_"); ok {
			if err := add("sasl.jaas.config", name, l.take(option)); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

func (p *Properties) tokenSource(l login, endpoint *url.URL) (*tokenSource, error) {
	c := clientcredentials.Config{
		TokenURL: endpoint.String(),
		ClientID: cmp.Or(p.Take("sasl.oauthbearer.client.credentials.client.id"), p.Take("sasl.oauthbearer.client.id"),
			l.take("clientId", "oauth.client.id")),
		ClientSecret: cmp.Or(p.Take("sasl.oauthbearer.client.credentials.client.secret"), p.Take("sasl.oauthbearer.client.secret"),
			l.take("clientSecret", "oauth.client.secret")),
		Scopes: strings.Fields(cmp.Or(p.Take("sasl.oauthbearer.scope"), l.take("scope", "oauth.scope"))),
	}
	if c.ClientID == "" || c.ClientSecret == "" {
		return nil, p.refuse("sasl.mechanism", "OAUTHBEARER needs clientId and clientSecret in sasl.jaas.config, "+
			"or sasl.oauthbearer.client.id and sasl.oauthbearer.client.secret")
	}
	if audience := l.take("oauth.audience"); audience != "" {
		c.EndpointParams = url.Values{"audience": {audience}}
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.DisableKeepAlives = true // requests are minutes apart

	// As in both clients, the brokers' trust store does not apply to the identity provider.
	l.take("ssl.truststore.type", "oauth.ssl.truststore.type")
	secret := keystore.Secrets{Store: l.take("ssl.truststore.password", "oauth.ssl.truststore.password")}
	if path := l.take("ssl.truststore.location", "oauth.ssl.truststore.location"); path != "" {
		b := keystore.Bundle{Client: true, SkipInvalid: true}
		if err := b.Read(keystore.Source{Path: path}, secret, true); err != nil {
			return nil, fmt.Errorf("%s: the trust store for the token endpoint: %w", p.Path, err)
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: poolOf(b.Certs)}
		if len(b.Skipped) > 0 {
			p.omit("sasl.jaas.config", b.Skipped[0]+" of its trust store")
		}
	} else if b, name, err := p.readSources(secret, true, "it to a PEM file", "https.ca.location", "https.ca.pem"); err != nil {
		return nil, err
	} else if name != "" {
		transport.TLSClientConfig = &tls.Config{RootCAs: poolOf(b.Certs)}
	}
	client := &http.Client{Transport: transport, Timeout: credentialsTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }} // keeps the secret here
	return newTokenSource(endpoint.Host, time.Now, fetchToken(c, client)), nil
}

// fetchToken returns a function that requests a token. Kafka's clients send the ID and the secret in Basic authentication
// as they are, but RFC 6749 encodes them first. If that differs, it tries both, and then keeps the form that was accepted.
func fetchToken(c clientcredentials.Config, client *http.Client) func(context.Context) (*oauth2.Token, error) {
	type form struct {
		config *clientcredentials.Config
		client *http.Client
	}
	forms := []form{{&c, client}} // the library also tries the request's body
	if both := c.ClientID + c.ClientSecret; url.QueryEscape(both) != both {
		config, unencoded := c, *client
		config.AuthStyle, unencoded.Transport = oauth2.AuthStyleInHeader, basicAuth{client.Transport, c.ClientID, c.ClientSecret}
		forms = []form{{&config, &unencoded}, forms[0]}
	}
	return func(ctx context.Context) (t *oauth2.Token, err error) {
		for _, f := range forms {
			if t, err = f.config.Token(context.WithValue(ctx, oauth2.HTTPClient, f.client)); err == nil {
				forms = []form{f}
			}
			if _, rejected := errors.AsType[*oauth2.RetrieveError](err); !rejected {
				break
			}
		}
		return t, err
	}
}

// basicAuth replaces the credentials of each request.
type basicAuth struct {
	next       http.RoundTripper
	id, secret string
}

func (b basicAuth) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.SetBasicAuth(b.id, b.secret)
	return b.next.RoundTrip(r)
}

const (
	credentialsTimeout = 10 * time.Second // of a request for a token or for AWS credentials
	tokenRetryDelay    = time.Second      // keeps many connections from flooding a failing identity provider
	unknownLifetime    = time.Minute      // of a token whose response has no expires_in
)

// ErrNoCredentials is wrapped by errors about a token or AWS credentials that could not be obtained. These errors wrap no
// network error, which callers would take for a broker's.
var ErrNoCredentials = errors.New("cannot get credentials")

// tokenSource shares one token among all connections. Like the Java client, it replaces the token after 80 % of its
// lifetime, and uses it until its expiry if that fails.
type tokenSource struct {
	host  string
	now   func() time.Time
	fetch func(context.Context) (*oauth2.Token, error)

	busy            chan struct{} // guards the fields below; unlike a mutex, it lets a waiter give up
	current         string
	refresh, expiry time.Time
	err             error // of the last request
}

func newTokenSource(host string, now func() time.Time, fetch func(context.Context) (*oauth2.Token, error)) *tokenSource {
	return &tokenSource{host: host, now: now, fetch: fetch, busy: make(chan struct{}, 1)}
}

func (s *tokenSource) token(ctx context.Context) (string, error) {
	select {
	case s.busy <- struct{}{}:
		defer func() { <-s.busy }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	if start := s.now(); !start.Before(s.refresh) {
		if t, err := s.fetch(ctx); err != nil {
			s.err, s.refresh = s.explain(err), s.now().Add(tokenRetryDelay)
		} else {
			lifetime := unknownLifetime
			if !t.Expiry.IsZero() {
				lifetime = time.Until(t.Expiry)
			}
			s.current, s.err, s.refresh, s.expiry = t.AccessToken, nil, start.Add(lifetime/5*4), start.Add(lifetime)
		}
	}
	if s.err != nil && !s.now().Before(s.expiry) {
		return "", s.err
	}
	return s.current, nil
}

// errorCodeForm is the form of the error codes of RFC 6749. The rest of a response may repeat the request's secret.
var errorCodeForm = regexp.MustCompile(`^(invalid|unauthorized|unsupported|access)_[a-z_]{1,30}$`)

func (s *tokenSource) explain(err error) error {
	reason := "its response is not a token"
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		reason = fmt.Sprintf("it responded %d %s", e.Response.StatusCode, http.StatusText(e.Response.StatusCode))
		if errorCodeForm.MatchString(e.ErrorCode) {
			reason += " (" + e.ErrorCode + ")"
		}
		reason += "; check the URL, the client ID, the secret and the scope"
	} else if e, ok := errors.AsType[*url.Error](err); ok {
		reason = e.Err.Error()
	}
	return fmt.Errorf("%w from the token endpoint at %s: %s", ErrNoCredentials, s.host, reason)
}
