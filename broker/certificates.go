package broker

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
	"github.com/streambus/streambus/broker/internal/server/metrics"
)

// certificatesInterval is how often certificate files are polled. File notifications would miss Kubernetes' directory
// swaps and changes on network mounts.
const certificatesInterval = 10 * time.Second

// certificate is the TLS identity of one listener.
type certificate struct {
	listener string
	reloader *certs.Reloader
	rules    *certs.Rules // maps client certificates to users; nil if they do not authenticate

	interBroker bool
	trust       atomic.Pointer[peerTrust] // of the inter-broker listener, once the data directory is open

	mu      sync.Mutex // held by reload; guards the fields below
	urgency [2]int     // of the last expiry warnings: the server's certificate, and the CAs
	expired bool       // that has been logged
}

var clientAuth = map[string]tls.ClientAuthType{"none": tls.NoClientCert, "requested": tls.VerifyClientCertIfGiven,
	"required": tls.RequireAndVerifyClientCert}

// loadCertificate loads a listener's configured certificate. host is its advertised host, or "" if it has none.
func loadCertificate(c *config.Config, l config.Listener, host string, now func() time.Time) (*certificate, error) {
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
	if l.Name == httpName && c.Bool("http.client.certificates.enable") {
		s.Auth = tls.VerifyClientCertIfGiven // probes have no certificate
	}
	name := l.Name
	if mTLS := c.WebAuth().Certificate; l == webListener && mTLS != "" { // accept the clients of that listener
		s.Auth, l = tls.VerifyClientCertIfGiven, config.Listener{Name: mTLS, Protocol: config.SSL}
	}
	// otherwise ignore the trust store: Kafka configurations often set one for outgoing connections
	if s.Auth != tls.NoClientCert {
		f.Trust = sources(c.Alternatives(l.Name, config.TrustKeys...), config.TrustKeys)
		if l.Protocol == config.SSL || l.Name == httpName { // on SASL_SSL, the principal comes from SASL
			s.Rules = mappingOf(c, l)
		}
		f.TrustFormat, f.TrustSecret = c.For(l.Name, "ssl.truststore.type").Raw, c.For(l.Name, "ssl.truststore.password").Raw
	}
	k, err := certs.NewReloader(f, s, now)
	if err != nil {
		return nil, fmt.Errorf("%w: the certificate of listener %s: %w", config.ErrInvalid, name, err)
	}
	return &certificate{listener: name, reloader: k, rules: s.Rules, interBroker: l.InterBroker}, nil
}

// mappingOf returns a listener's principal mapping rules.
func mappingOf(c *config.Config, l config.Listener) *certs.Rules {
	rules, err := certs.ParseRules(c.For(l.Name, "ssl.principal.mapping.rules").Raw)
	if err != nil {
		panic("broker: validated principal mapping rules do not parse: " + err.Error())
	}
	return &rules
}

// trustedIssuers returns the subjects of the CAs for client certificates.
func (c *certificate) trustedIssuers() (names []string) {
	for _, x := range c.reloader.Identity().Trusted {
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

// reload reloads the files if they have changed or force is set, and logs the outcome.
func (c *certificate) reload(log *slog.Logger, now time.Time, force bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	failed := c.reloader.Failure() != nil
	renewed, err := c.reloader.Reload(force)
	if t := c.trust.Load(); t != nil && renewed {
		t.update()
	}
	switch {
	case err != nil:
		log.Error("TLS certificate reload failed; keeping the previous certificate, and retrying", "listener", c.listener, "err", err)
	case renewed:
		c.urgency = [2]int{}
		c.logIdentity(log, "TLS certificate reloaded; new connections use it")
	case failed && c.reloader.Failure() == nil:
		log.Info("TLS certificate files are usable again", "listener", c.listener)
	case force:
		log.Info("TLS certificate files are unchanged", "listener", c.listener)
	}
	c.warnExpiry(log, now)
}

// logIdentity logs the certificate in use and its warnings.
func (c *certificate) logIdentity(log *slog.Logger, what string) {
	id := c.reloader.Identity()
	leaf := id.Certificate.Leaf
	name, err := certs.Name(leaf.RawSubject)
	if err != nil {
		name = leaf.Subject.String()
	}
	log.Info(what, "listener", c.listener, "subject", name, "hosts", strings.Join(certs.Hosts(leaf), ","), "until",
		leaf.NotAfter.UTC().Format(time.RFC3339))
	if names := c.trustedIssuers(); len(names) > 0 {
		log.Info("trusting client certificates from these subjects", "listener", c.listener, "count", len(names), "subjects", abbreviate(names))
	}
	for _, w := range id.Warnings {
		log.Warn(w, "listener", c.listener)
	}
}

// warnExpiry warns 30, 7 and 1 days before a certificate expires, when it does, and daily from then on.
func (c *certificate) warnExpiry(log *slog.Logger, now time.Time) {
	id := c.reloader.Identity()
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
		details := []any{"listener", c.listener, "certificate", [...]string{"server", "ca"}[i], "until", end.UTC().Format(time.RFC3339)}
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
			"listener", c.listener, "err", expired)
	}
	c.expired = expired != nil
}

// replacedCAs returns the CAs that the listener trusts beyond its files.
func (c *certificate) replacedCAs() []certs.ReplacedCA {
	if t := c.trust.Load(); t != nil {
		return t.Replaced()
	}
	return nil
}

// problems lists what is wrong with the certificate.
func (c *certificate) problems(now time.Time) (all []problem.Problem) {
	if err := c.reloader.Identity().Expired(now); err != nil {
		p := problem.Problem{Code: "certificate_expired", Listener: c.listener,
			Message: fmt.Sprintf("new TLS connections on listener %s fail: %v; replace the files (no restart is needed)", c.listener, err)}
		if c.interBroker {
			p.Rejects = problem.Brokers
		} else if c.listener != httpName && c.listener != webListener.Name {
			p.Rejects = problem.Clients
		}
		all = append(all, p)
	}
	if err := c.reloader.Failure(); err != nil {
		all = append(all, problem.Problem{Code: "certificate_reload_failed", Listener: c.listener, WorseAfterRestart: true,
			Message: fmt.Sprintf("listener %s keeps its previous certificate, because the new files are refused: %v", c.listener, err)})
	}
	return all
}

// reloadCertificates calls reload on every certificate.
func (d *listeners) reloadCertificates(log *slog.Logger, now func() time.Time, force bool) {
	for _, c := range d.certificates {
		c.reload(log, now(), force)
	}
}

// saveReplacedCA reloads the inter-broker certificate a last time. If a restart follows new files at once, the next
// run could not read the old key anywhere else.
func (d *listeners) saveReplacedCA(log *slog.Logger, now time.Time) {
	for _, c := range d.certificates {
		if c.trust.Load() != nil {
			c.reload(log, now, false)
		}
	}
}

// certificateMetrics returns the expiry and reload state of every certificate.
func (d *listeners) certificateMetrics() []metrics.Certificate {
	out := make([]metrics.Certificate, len(d.certificates))
	for i, c := range d.certificates {
		id := c.reloader.Identity()
		out[i] = metrics.Certificate{Listener: c.listener, ReloadFailed: c.reloader.Failure() != nil, Expired: id.Expired(time.Now()) != nil}
		out[i].Server, out[i].CA = id.Expiry()
		for _, ca := range c.replacedCAs() {
			if ca.Until.After(out[i].ReplacedCA) {
				out[i].ReplacedCA = ca.Until
			}
		}
		out[i].ServerLifetime = out[i].Server.Sub(id.Certificate.Leaf.NotBefore)
		for _, ca := range slices.Concat(id.Chain[1:], id.Trusted) {
			if ca.NotAfter.Equal(out[i].CA) {
				out[i].CALifetime = ca.NotAfter.Sub(ca.NotBefore)
			}
		}
	}
	return out
}
