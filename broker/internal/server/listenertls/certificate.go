// Package listenertls loads, reloads and reports on each listener's certificate, and decides whom the inter-broker listener trusts.
package listenertls

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/internal/text"
)

// HTTPName is the HTTP listener's name. Kafka listeners have upper-case names, so it cannot collide.
const HTTPName = "http"

// Web selects the web listener's certificate.
var Web = config.Listener{Name: api.WebListener, Protocol: config.SASLSSL}

// Certificate is the TLS identity of one listener.
type Certificate struct {
	Listener string
	Reloader *certs.Reloader
	Rules    *certs.Rules // maps client certificates to users; nil if they do not authenticate

	interBroker bool
	trust       atomic.Pointer[PeerTrust] // of the inter-broker listener, once the data directory is open

	mu      sync.Mutex // held by Reload; guards the fields below
	urgency [2]int     // of the last expiry warnings: the server's certificate, and the CAs
	expired bool       // that has been logged
}

var clientAuth = map[string]tls.ClientAuthType{"none": tls.NoClientCert, "requested": tls.VerifyClientCertIfGiven,
	"required": tls.RequireAndVerifyClientCert}

// Load loads a listener's configured certificate. host is its advertised host, or "" if it has none.
func Load(c *config.Config, l config.Listener, host string, now func() time.Time) (*Certificate, error) {
	f := certs.Files{
		Identity: sources(c.Alternatives(l.Name, config.IdentityKeys...), config.IdentityKeys),
		Format:   c.For(l.Name, "ssl.keystore.type").Raw,
		Secrets:  certs.Secrets{Store: c.For(l.Name, "ssl.keystore.password").Raw, Key: c.For(l.Name, "ssl.key.password").Raw},
		KeyFile:  c.For(l.Name, "ssl.key.password.file").Raw, Peers: l.InterBroker,
	}
	if host != "" {
		f.Hosts = []string{host}
	}
	s := certs.Settings{
		Versions: c.For(l.Name, "ssl.enabled.protocols").Items, Suites: c.For(l.Name, "ssl.cipher.suites").Items,
		Auth: clientAuth[c.ClientAuth(l)],
	}
	if l.Name == HTTPName && c.Bool("http.client.certificates.enable") {
		s.Auth = tls.VerifyClientCertIfGiven // probes have no certificate
	}
	name := l.Name
	if mTLS := c.WebAuth().Certificate; l == Web && mTLS != "" { // accept the clients of that listener
		s.Auth, l = tls.VerifyClientCertIfGiven, config.Listener{Name: mTLS, Protocol: config.SSL}
	}
	// otherwise ignore the trust store: Kafka configurations often set one for outgoing connections
	if s.Auth != tls.NoClientCert {
		f.Trust = sources(c.Alternatives(l.Name, config.TrustKeys...), config.TrustKeys)
		if l.Protocol == config.SSL || l.Name == HTTPName { // on SASL_SSL, the principal comes from SASL
			s.Rules = mappingOf(c, l)
		}
		f.TrustFormat, f.TrustSecret = c.For(l.Name, "ssl.truststore.type").Raw, c.For(l.Name, "ssl.truststore.password").Raw
	}
	k, err := certs.NewReloader(f, s, now)
	if err != nil {
		return nil, fmt.Errorf("%w: the certificate of listener %s: %w", config.ErrInvalid, name, err)
	}
	return &Certificate{Listener: name, Reloader: k, Rules: s.Rules, interBroker: l.InterBroker}, nil
}

// mappingOf returns a listener's principal mapping rules.
func mappingOf(c *config.Config, l config.Listener) *certs.Rules {
	rules, err := certs.ParseRules(c.For(l.Name, "ssl.principal.mapping.rules").Raw)
	if err != nil {
		panic("broker: validated principal mapping rules do not parse: " + err.Error())
	}
	return &rules
}

// TrustedIssuers returns the subjects of the CAs for client certificates.
func (c *Certificate) TrustedIssuers() (names []string) {
	for _, x := range c.Reloader.Identity().Trusted {
		name, err := certs.Name(x.RawSubject)
		if err != nil {
			name = x.Subject.String()
		}
		names = append(names, name)
	}
	return names
}

// sources converts the given settings, in the order of keys. A setting that is not a path holds inline PEM.
func sources(given map[string]config.Value, keys []string) (out []certs.Source) {
	for _, key := range keys {
		v, ok := given[key]
		switch {
		case !ok:
		case strings.HasSuffix(key, ".location"), strings.HasSuffix(key, ".file"):
			out = append(out, certs.Source{Path: v.Raw})
		default:
			out = append(out, certs.Source{Text: v.Raw})
		}
	}
	return out
}

// Reload reloads the files if they have changed or force is set, and logs the outcome.
func (c *Certificate) Reload(log *slog.Logger, now time.Time, force bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	failed := c.Reloader.Failure() != nil
	renewed, err := c.Reloader.Reload(force)
	if t := c.trust.Load(); t != nil && renewed {
		t.update()
	}
	switch {
	case err != nil:
		log.Error("TLS certificate reload failed; keeping the previous certificate, and retrying", "listener", c.Listener, "err", err)
	case renewed:
		c.urgency = [2]int{}
		c.logIdentity(log, "TLS certificate reloaded; new connections use it")
	case failed && c.Reloader.Failure() == nil:
		log.Info("TLS certificate files are usable again", "listener", c.Listener)
	case force:
		log.Info("TLS certificate files are unchanged", "listener", c.Listener)
	}
	c.warnExpiry(log, now)
}

// logIdentity logs the certificate in use and its warnings.
func (c *Certificate) logIdentity(log *slog.Logger, what string) {
	id := c.Reloader.Identity()
	leaf := id.Certificate.Leaf
	name, err := certs.Name(leaf.RawSubject)
	if err != nil {
		name = leaf.Subject.String()
	}
	log.Info(what, "listener", c.Listener, "subject", name, "hosts", strings.Join(certs.Hosts(leaf), ","), "until",
		leaf.NotAfter.UTC().Format(time.RFC3339))
	if names := c.TrustedIssuers(); len(names) > 0 {
		log.Info("trusting client certificates from these subjects", "listener", c.Listener, "count", len(names), "subjects", text.Abridge(names, 5, ", "))
	}
	for _, w := range id.Warnings {
		log.Warn(w, "listener", c.Listener)
	}
}

// warnExpiry warns 30, 7 and 1 days before a certificate expires, when it does, and daily from then on.
func (c *Certificate) warnExpiry(log *slog.Logger, now time.Time) {
	id := c.Reloader.Identity()
	server, ca := id.Expiry()
	expired := id.Expired(now)
	rose := false
	for i, end := range []time.Time{server, ca} {
		if end.IsZero() {
			continue
		}
		last := c.urgency[i]
		if c.urgency[i] = certs.Urgency(end, now); c.urgency[i] <= last {
			continue
		}
		rose = true
		details := []any{"listener", c.Listener, "certificate", [...]string{"server", "ca"}[i], "until", end.UTC().Format(time.RFC3339)}
		switch {
		case expired != nil:
		case now.After(end):
			log.Warn("one of the trusted CAs has expired, so the certificates that it signed are rejected; remove or replace it", details...)
		default:
			log.Warn("TLS certificate expires soon, after which clients cannot connect; replace it (no restart is needed)", details...)
		}
	}
	if expired != nil && (rose || !c.expired) {
		log.Error("TLS certificate has expired, so new connections fail; replace it (no restart is needed)",
			"listener", c.Listener, "err", expired)
	}
	c.expired = expired != nil
}

// Trust returns the trust of the inter-broker listener after OpenTrust, and otherwise nil.
func (c *Certificate) Trust() *PeerTrust { return c.trust.Load() }

// Announce logs the certificate at startup.
func (c *Certificate) Announce(log *slog.Logger, now time.Time) {
	c.logIdentity(log, "TLS certificate loaded")
	c.warnExpiry(log, now)
}

// replacedCAs returns the CAs that the listener trusts beyond its files.
func (c *Certificate) replacedCAs() []certs.ReplacedCA {
	if t := c.trust.Load(); t != nil {
		return t.Replaced()
	}
	return nil
}

// Problems implements problem.Reporter.
func (c *Certificate) Problems() (all []problem.Problem) {
	for _, ca := range c.replacedCAs() {
		all = append(all, problem.Problem{Code: problem.ReplacedCATrusted,
			Message: fmt.Sprintf("brokers may still authenticate with the replaced CA %s until %s (%s)", ca.Subject,
				ca.Until.UTC().Format(time.RFC3339), caGraceKey)})
	}
	if err := c.Reloader.Identity().Expired(time.Now()); err != nil {
		p := problem.Problem{Code: problem.CertificateExpired, Listener: c.Listener,
			Message: fmt.Sprintf("new TLS connections on listener %s fail: %v; replace the files (no restart is needed)", c.Listener, err)}
		if c.interBroker {
			p.Rejects = problem.Brokers
		} else if c.Listener != HTTPName && c.Listener != Web.Name {
			p.Rejects = problem.Clients
		}
		all = append(all, p)
	}
	if err := c.Reloader.Failure(); err != nil {
		all = append(all, problem.Problem{Code: problem.CertificateReloadFailed, Listener: c.Listener, WorseAfterRestart: true,
			Message: fmt.Sprintf("listener %s keeps its previous certificate, because the new files are refused: %v", c.Listener, err)})
	}
	return all
}

// Metrics returns the expiry and the reload state.
func (c *Certificate) Metrics() metrics.Certificate {
	id := c.Reloader.Identity()
	out := metrics.Certificate{Listener: c.Listener, ReloadFailed: c.Reloader.Failure() != nil, Expired: id.Expired(time.Now()) != nil}
	out.Server, out.CA = id.Expiry()
	for _, ca := range c.replacedCAs() {
		if ca.Until.After(out.ReplacedCA) {
			out.ReplacedCA = ca.Until
		}
	}
	out.ServerLifetime = out.Server.Sub(id.Certificate.Leaf.NotBefore)
	for _, ca := range slices.Concat(id.Chain[1:], id.Trusted) {
		if ca.NotAfter.Equal(out.CA) {
			out.CALifetime = ca.NotAfter.Sub(ca.NotBefore)
		}
	}
	return out
}
