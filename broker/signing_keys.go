package broker

import (
	"crypto/tls"
	"fmt"
	"net/http"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/security/jwks"
	"github.com/streambus/streambus/broker/internal/server/metrics"
)

// signingKeys are the identity provider's keys, with which one listener verifies OAuth tokens.
type signingKeys struct {
	*jwks.Cache
	listener string
}

// jwksOptions returns the source of a listener's signing keys. It checks the CA file and the token file, if they are set.
func jwksOptions(c *config.Config, listener config.Listener) (jwks.Options, error) {
	const caKey, tokenKey = "sasl.oauthbearer.jwks.ca.file", "sasl.oauthbearer.jwks.token.file"
	o := jwks.Options{
		URL:       c.OAuth(listener, "sasl.oauthbearer.jwks.endpoint.url").Raw,
		Refresh:   config.Millis(c.OAuth(listener, "sasl.oauthbearer.jwks.endpoint.refresh.ms").Num),
		TokenFile: c.OAuth(listener, tokenKey).Raw,
	}
	if path := c.OAuth(listener, caKey).Raw; path != "" {
		o.Transport = func() (http.RoundTripper, error) {
			trusted, err := certs.Read(path, "")
			if err != nil {
				return nil, fmt.Errorf("%s: %w", caKey, err)
			}
			return &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: &tls.Config{RootCAs: certs.Pool(trusted)},
				TLSHandshakeTimeout: jwks.FetchTimeout}, nil
		}
		if _, err := o.Transport(); err != nil {
			return o, fmt.Errorf("%w: %w", config.ErrInvalid, err)
		}
	}
	if o.TokenFile != "" {
		if _, err := jwks.ReadToken(o.TokenFile); err != nil {
			return o, fmt.Errorf("%w: %s: %w", config.ErrInvalid, tokenKey, err)
		}
	}
	return o, nil
}

// Problems reports keys that are missing or may be out of date.
func (k signingKeys) Problems() []problem.Problem {
	switch keys, err := k.Status(); {
	case keys == 0:
		return []problem.Problem{{Code: problem.SigningKeysMissing, Listener: k.listener, Rejects: problem.Clients,
			Message: fmt.Sprintf("listener %s rejects all OAuth tokens, because it has no signing keys: %v; check the identity "+
				"provider and sasl.oauthbearer.jwks.endpoint.url", k.listener, err)}}
	case err != nil:
		return []problem.Problem{{Code: problem.SigningKeysStale, Listener: k.listener, WorseAfterRestart: true,
			Message: fmt.Sprintf("listener %s cannot refresh its OAuth signing keys, and would have none after a restart: %v",
				k.listener, err)}}
	}
	return nil
}

// keyMetrics describes the signing keys of every listener.
func (l *authentication) keyMetrics() (all []metrics.SigningKeys) {
	for _, k := range l.keys {
		keys, err := k.Status()
		all = append(all, metrics.SigningKeys{Listener: k.listener, Keys: keys, RefreshFailed: err != nil})
	}
	return all
}
