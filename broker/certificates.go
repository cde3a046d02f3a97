package broker

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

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

	mu      sync.Mutex // held by reload
	urgency int        // of the last expiry warning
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
	return &certificate{listener: name, reloader: k, rules: s.Rules}, nil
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

// forPeers returns the TLS configuration for dialing other brokers. It uses the listener's certificate and trusted CAs.
func (x *certificate) forPeers(peers *certs.Peers) *tls.Config {
	id := x.reloader.Identity()
	roots := x509.NewCertPool()
	for _, c := range id.Trusted {
		roots.AddCert(c)
	}
	return &tls.Config{
		Certificates: []tls.Certificate{id.Certificate}, RootCAs: roots, MinVersion: tls.VersionTLS12,
		VerifyConnection: func(s tls.ConnectionState) error { // runs after the chain and the host name are verified
			peers.Dialed(s.PeerCertificates[0])
			return nil
		},
	}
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
	renewed, err := c.reloader.Reload(force)
	switch {
	case err != nil:
		log.Error("TLS certificate reload failed; keeping the previous certificate", "listener", c.listener, "err", err)
	case renewed:
		c.urgency = 0
		c.logIdentity(log, "TLS certificate reloaded; new connections use it")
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
	for _, w := range id.Warnings {
		log.Warn(w, "listener", c.listener)
	}
}

// warnExpiry warns 30, 7 and 1 days before a certificate expires, and daily from then on.
func (c *certificate) warnExpiry(log *slog.Logger, now time.Time) {
	server, ca := c.reloader.Identity().Expiry()
	end, role := server, "server"
	if !ca.IsZero() && ca.Before(server) {
		end, role = ca, "ca"
	}
	u := certs.Urgency(end, now)
	if u > c.urgency {
		log.Warn("TLS certificate expires soon, after which clients cannot connect; replace it (no restart is needed)",
			"listener", c.listener, "certificate", role, "until", end.UTC().Format(time.RFC3339))
	}
	c.urgency = u
}

// reloadCertificates calls reload on every certificate.
func (d *listeners) reloadCertificates(log *slog.Logger, now func() time.Time, force bool) {
	for _, c := range d.certificates {
		c.reload(log, now(), force)
	}
}

// certificateMetrics returns the expiry and reload state of every certificate.
func (d *listeners) certificateMetrics() []metrics.Certificate {
	out := make([]metrics.Certificate, len(d.certificates))
	for i, c := range d.certificates {
		out[i] = metrics.Certificate{Listener: c.listener, ReloadFailed: c.reloader.Failed()}
		id := c.reloader.Identity()
		out[i].Server, out[i].CA = id.Expiry()
		out[i].ServerLifetime = out[i].Server.Sub(id.Certificate.Leaf.NotBefore)
		for _, ca := range slices.Concat(id.Chain[1:], id.Trusted) {
			if ca.NotAfter.Equal(out[i].CA) {
				out[i].CALifetime = ca.NotAfter.Sub(ca.NotBefore)
			}
		}
	}
	return out
}
