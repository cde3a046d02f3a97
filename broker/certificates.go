package broker

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/certs"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/metrics"
)

// certificatesInterval is how often the files are looked at. Kubernetes swaps folders and network mounts say nothing, so nobody could tell.
const certificatesInterval = 10 * time.Second

// certificate is that of one listener.
type certificate struct {
	listener string
	keeper   *certs.Reloader
	rules    *certs.Rules // by which clients' certificates make users; nil: they do not

	mu      sync.Mutex // held by look
	urgency int        // of the last warning of its end
}

var clientAuth = map[string]tls.ClientAuthType{"none": tls.NoClientCert, "requested": tls.VerifyClientCertIfGiven, "required": tls.RequireAndVerifyClientCert}

// loadCertificate reads what the settings name for a listener, whose clients are told to connect to host; "": they are told nothing.
func loadCertificate(c *config.Config, l config.Listener, host string, now func() time.Time) (*certificate, error) {
	f := certs.Files{
		Identity: sources(c.Together(l.Name, config.IdentityKeys...), config.IdentityKeys), Format: c.For(l.Name, "ssl.keystore.type").Raw,
		Secrets: certs.Secrets{Store: c.For(l.Name, "ssl.keystore.password").Raw, Key: c.For(l.Name, "ssl.key.password").Raw},
		KeyFile: c.For(l.Name, "ssl.key.password.file").Raw, Peers: l.Brokers,
	}
	if host != "" {
		f.Hosts = []string{host}
	}
	s := certs.Settings{
		Versions: c.For(l.Name, "ssl.enabled.protocols").Items, Suites: c.For(l.Name, "ssl.cipher.suites").Items, Auth: clientAuth[c.ClientAuth(l)],
	}
	if l.Name == httpName && c.Bool("http.client.certificates.enable") {
		s.Auth = tls.VerifyClientCertIfGiven // probes have none
	}
	if s.Auth != tls.NoClientCert { // Kafka's files often name a trust store for the broker as a client, too
		f.Trust = sources(c.Together(l.Name, config.TrustKeys...), config.TrustKeys)
		if l.Protocol == config.SSL || l.Name == httpName { // clients of SASL_SSL are who they log in as, whatever they show
			s.Rules = mappingOf(c, l)
		}
		f.TrustFormat, f.TrustSecret = c.For(l.Name, "ssl.truststore.type").Raw, c.For(l.Name, "ssl.truststore.password").Raw
	}
	k, err := certs.NewReloader(f, s, now)
	if err != nil {
		return nil, fmt.Errorf("%w: the certificate of listener %s: %w", config.ErrInvalid, l.Name, err)
	}
	return &certificate{listener: l.Name, keeper: k, rules: s.Rules}, nil
}

// mappingOf gives the rules by which a certificate makes a user.
func mappingOf(c *config.Config, l config.Listener) *certs.Rules {
	rules, err := certs.ParseRules(c.For(l.Name, "ssl.principal.mapping.rules").Raw)
	if err != nil {
		panic("broker: rules that were checked do not parse: " + err.Error())
	}
	return &rules
}

// trusts names who signs clients' certificates.
func (c *certificate) trusts() (names []string) {
	for _, x := range c.keeper.Identity().Trusted {
		name, err := certs.Name(x.RawSubject)
		if err != nil {
			name = x.Subject.String()
		}
		names = append(names, name)
	}
	return names
}

// forPeers is how this broker shows itself to others, and whom it believes to be one: the same certificates count both ways.
func (x *certificate) forPeers(peers *certs.Peers) *tls.Config {
	id := x.keeper.Identity()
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

// sources are the values given, in the order of keys. Those that are no files have PEM in them.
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

// look reads the files again where they have changed, or always if insist says so, and says what there is to say.
func (c *certificate) look(log *slog.Logger, now time.Time, insist bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	renewed, err := c.keeper.Reload(insist)
	switch {
	case err != nil:
		log.Error("the certificate's files have changed and cannot be used; the one from before stays in use", "listener", c.listener, "err", err)
	case renewed:
		c.urgency = 0
		c.introduce(log, "new certificate: connections get it from now on")
	case insist:
		log.Info("the certificate's files were read again: nothing has changed", "listener", c.listener)
	}
	c.warn(log, now)
}

// introduce says what clients are shown.
func (c *certificate) introduce(log *slog.Logger, what string) {
	id := c.keeper.Identity()
	leaf := id.Certificate.Leaf
	name, err := certs.Name(leaf.RawSubject)
	if err != nil {
		name = leaf.Subject.String()
	}
	log.Info(what, "listener", c.listener, "subject", name, "hosts", strings.Join(certs.Hosts(leaf), ","), "until", leaf.NotAfter.UTC().Format(time.RFC3339))
	for _, w := range id.Warnings {
		log.Warn(w, "listener", c.listener)
	}
}

// warn says 30, 7 and 1 day before a certificate ends that it does, and daily from then on.
func (c *certificate) warn(log *slog.Logger, now time.Time) {
	server, ca := c.keeper.Identity().Expiry()
	end, whose := server, "the broker's own"
	if !ca.IsZero() && ca.Before(server) {
		end, whose = ca, "one above it, or of those that sign clients'"
	}
	u := certs.Urgency(end, now)
	if u > c.urgency {
		log.Warn("a certificate ends soon, and then no client can connect: put a new one in its place, which is taken without a restart",
			"listener", c.listener, "certificate", whose, "until", end.UTC().Format(time.RFC3339))
	}
	c.urgency = u
}

// look looks at the files of all certificates, as certificate.look does.
func (d *doors) look(log *slog.Logger, now func() time.Time, insist bool) {
	for _, c := range d.certificates {
		c.look(log, now(), insist)
	}
}

// ends are the certificates as metrics show them.
func (d *doors) ends() []metrics.Certificate {
	out := make([]metrics.Certificate, len(d.certificates))
	for i, c := range d.certificates {
		out[i] = metrics.Certificate{Listener: c.listener, ReloadFailed: c.keeper.Failed()}
		out[i].Server, out[i].CA = c.keeper.Identity().Expiry()
	}
	return out
}
