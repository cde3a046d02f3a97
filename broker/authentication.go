package broker

import (
	"context"
	"log/slog"
	"runtime"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/jwks"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/authn"
)

// authentication sets up SASL for the listeners.
type authentication struct {
	config *config.Config
	logger *slog.Logger
	now    func() time.Time // the wall clock
	store  *meta.Store
	users  users
	keys   []signingKeys // one for each listener that accepts OAUTHBEARER
}

// users stores credentials: in the local metadata or, in a cluster, through the controller.
type users interface {
	FirstUsers(ctx context.Context, all []meta.ScramUpsert) (made bool, err error)
	LoginSecret(ctx context.Context) (meta.UUID, error)
}

// byListener returns the SASL configuration of each listener that requires SASL.
func (l *authentication) byListener(ctx context.Context) (map[string]*api.SASLConfig, error) {
	c, out := l.config, map[string]*api.SASLConfig{}
	var authenticator *authn.Authenticator
	for _, listener := range c.Listeners() {
		if !listener.Protocol.SASL() {
			continue
		}
		if authenticator == nil { // create the secret only for SASL, because older releases cannot read its record
			secret, err := l.users.LoginSecret(ctx)
			if err != nil {
				return nil, err
			}
			authenticator = authn.New(authn.Options{Verifiers: l.store, Secret: secret[:], MaxHashing: max(runtime.GOMAXPROCS(0)/2, 1)})
		}
		x := &api.SASLConfig{
			Authenticator: authenticator, Protocol: string(listener.Protocol),
			Mechanisms: c.For(listener.Name, "sasl.enabled.mechanisms").Items,
			MaxLife:    map[string]time.Duration{}, MessageBytes: c.Int("sasl.server.max.receive.size"),
			Delay: millis(c, "connection.failed.authentication.delay.ms"),
		}
		for _, mechanism := range x.Mechanisms {
			x.MaxLife[mechanism] = config.Millis(c.ForMechanism(listener.Name, mechanism, "connections.max.reauth.ms").Num)
		}
		if c.UsesOAuth(listener) {
			tokens, err := l.tokens(ctx, listener)
			if err != nil {
				return nil, err
			}
			x.Authenticator = authenticator.WithTokens(tokens)
		}
		out[listener.Name] = x
	}
	return out, nil
}

// tokens returns a listener's OAUTHBEARER validator. Its keys are refreshed until the broker closes.
func (l *authentication) tokens(ctx context.Context, listener config.Listener) (*authn.Tokens, error) {
	o, err := jwksOptions(l.config, listener)
	if err != nil {
		return nil, err
	}
	o.Logger = l.logger.With("listener", listener.Name)
	keys, err := jwks.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	l.keys = append(l.keys, signingKeys{keys, listener.Name})
	get := func(key string) config.Value { return l.config.OAuth(listener, key) }
	return &authn.Tokens{
		Keys: keys, Issuer: get("sasl.oauthbearer.expected.issuer").Raw, Audiences: get("sasl.oauthbearer.expected.audience").Items,
		AnyIssuer: get("sasl.oauthbearer.allow.unverified.issuer").On, AnyAudience: get("sasl.oauthbearer.allow.unverified.audience").On,
		Subject: get("sasl.oauthbearer.sub.claim.name").Raw, Prefix: get("sasl.oauthbearer.principal.prefix").Raw,
		Groups: get(config.GroupsClaim).Raw,
		Skew:   config.Duration(get("sasl.oauthbearer.clock.skew.seconds").Num, time.Second), Now: l.now,
	}, nil
}

// close stops the JWKS refreshes.
func (l *authentication) close() {
	for _, keys := range l.keys {
		keys.Close()
	}
}
