package broker

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/server/listenertls"
	"github.com/streambus/streambus/broker/internal/server/metrics"
)

// listeners holds the configured listeners, in order, and their sockets once they are bound.
type listeners struct {
	configured   []config.Listener
	certificates []*listenertls.Certificate // of the TLS listeners, including HTTPS
	buffers      socketBuffers
	bound        []net.Listener
	socket       *socket // in the data directory; may be nil
}

// check rejects insecure or unavailable addresses and loads the certificates, so that these errors come before a
// possibly long recovery.
func (d *listeners) check(c *config.Config, insecure bool, now func() time.Time) error {
	d.configured = c.Listeners()
	d.buffers = socketBuffersOf(c, memory.Limit(os.DirFS("/")))
	for _, l := range d.configured {
		if missing := c.MissingProtection(l); missing != "" && !insecure {
			return fmt.Errorf("%w on %q, which other machines can reach: listener %s has %s; "+
				"listen on loopback (--set listeners=%s://127.0.0.1:%d), authenticate clients over TLS (`streambus tls init` sets that up), "+
				"or pass --insecure (STREAMBUS_INSECURE=true) on a private network", ErrPlaintext, l.Bind.Addr(), l.Name, missing, l.Name, l.Bind.Port)
		}
		if !l.Protocol.TLS() {
			continue
		}
		x, err := listenertls.Load(c, l, l.AdvertisedHost(), now)
		if err != nil {
			return err
		}
		d.certificates = append(d.certificates, x)
	}
	if e, on, _ := c.HTTP(); on && e.Name == "HTTPS" {
		// As on SASL_SSL, ssl.client.auth does not apply. Clients use the token, or a certificate if
		// http.client.certificates.enable is set.
		x, err := listenertls.Load(c, config.Listener{Name: listenertls.HTTPName, Protocol: config.SASLSSL}, "", now)
		if err != nil {
			return err
		}
		d.certificates = append(d.certificates, x)
	}
	if err := checkWeb(c, insecure); err != nil {
		return err
	}
	if e, on, _ := c.Web(); on && e.Name == "HTTPS" {
		x, err := listenertls.Load(c, listenertls.Web, "", now)
		if err != nil {
			return err
		}
		d.certificates = append(d.certificates, x)
	}
	return d.probe()
}

// probe checks that all listeners can be bound, and leaves their ports free.
func (d *listeners) probe() error {
	for _, l := range d.configured {
		ln, err := d.listen(l)
		if err != nil {
			return err
		}
		defer sockets.CloseProbe(ln)
	}
	return nil
}

// certificate returns a listener's certificate, or nil.
func (d *listeners) certificate(listener string) *listenertls.Certificate {
	for _, c := range d.certificates {
		if c.Listener == listener {
			return c
		}
	}
	return nil
}

// bind binds all listeners, or none.
func (d *listeners) bind(log *slog.Logger) error {
	for _, l := range d.configured {
		ln, err := d.listen(l)
		if err != nil {
			return errors.Join(err, d.close())
		}
		d.bound = append(d.bound, ln)
	}
	// This comes last, because another listener may be configured for the same port of ::1.
	for i, l := range d.configured {
		if !l.InterBroker {
			d.bound[i] = d.buffers.of(l).WithIPv6Loopback(d.bound[i], log)
		}
	}
	return nil
}

func (d *listeners) close() (err error) {
	for _, ln := range d.bound {
		if e := ln.Close(); !errors.Is(e, net.ErrClosed) { // the inter-broker server may have closed its socket
			err = errors.Join(err, e)
		}
	}
	d.bound = nil
	if d.socket != nil {
		err = errors.Join(err, d.socket.Close())
		d.socket = nil
	}
	return err
}

func (d *listeners) listen(l config.Listener) (net.Listener, error) {
	addr := l.Bind
	ln, err := d.buffers.of(l).Listen(addr.Addr())
	switch {
	case err == nil:
		return ln, nil
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("%w on %s: port %d is in use by another program (another broker?); stop it, or choose another port: %s",
			ErrListen, addr.Addr(), addr.Port, d.flagWith(l, addr.Host+":PORT"))
	}
	return nil, fmt.Errorf("%w on %s: %w; choose another address: %s", ErrListen, addr.Addr(), err, d.flagWith(l, "HOST:PORT"))
}

// flagWith returns the --set flag that moves one listener to another address and keeps the others.
func (d *listeners) flagWith(moved config.Listener, address string) string {
	all := make([]string, len(d.configured))
	for i, l := range d.configured {
		all[i] = l.Name + "://" + l.Bind.Addr()
		if l.Name == moved.Name {
			all[i] = l.Name + "://" + address
		}
	}
	return "--set listeners=" + strings.Join(all, ",")
}

// endpoints returns each listener's advertised endpoint: the configured one, else the bound one, with this machine's
// host name in place of a wildcard address.
func (d *listeners) endpoints() map[string]api.Endpoint {
	out := make(map[string]api.Endpoint, len(d.configured))
	for i, l := range d.configured {
		bound := d.bound[i].Addr().(*net.TCPAddr)
		e := api.Endpoint{Host: l.AdvertisedHost(), Port: int32(l.Advertised.Port)}
		if e.Port == 0 {
			e.Port = int32(bound.Port)
		}
		out[l.Name] = e
	}
	out[socketListener] = out[d.configured[0].Name] // socket clients ignore it and keep using the socket
	out[api.WebListener] = out[socketListener]
	return out
}

// registered returns the endpoints for this broker's registration.
func (d *listeners) registered() (out []meta.Endpoint) {
	advertisedEndpoints := d.endpoints()
	for _, l := range d.configured {
		out = append(out, meta.Endpoint{Listener: l.Name, Host: advertisedEndpoints[l.Name].Host,
			Port: uint16(advertisedEndpoints[l.Name].Port), Protocol: string(l.Protocol)})
	}
	return out
}

// forClients returns the client listeners. The server that they are passed to takes ownership of their sockets.
func (d *listeners) forClients(session func(listen.Peer) listen.Session) []listen.Listener {
	out := make([]listen.Listener, 0, len(d.configured)+1)
	for i, l := range d.configured {
		if !l.InterBroker {
			out = append(out, d.listenerAt(i, session))
		}
	}
	if d.socket != nil {
		out = append(out, listen.Listener{Socket: d.socket, Name: socketListener, Protocol: string(config.Plaintext),
			NewSession: session, Reserve: socketConns})
	}
	return out
}

// forBrokers returns the inter-broker listener. Its connections bypass ACLs, so with TLS it admits only the certificates
// that peers accepts. If plain is set, it also admits connections without TLS.
func (d *listeners) forBrokers(plain bool, peers *certs.Peers, session func(listen.Peer) listen.Session) listen.Listener {
	out := d.listenerAt(len(d.configured)-1, session)
	out.AllowPlaintext, out.SendsAlerts = plain, true
	if config := out.TLS; config != nil {
		out.User = listenertls.BrokerName // mapping rules are for clients and may not match a broker
		trust := d.certificate(out.Name).Trust()
		out.TLS = func() *tls.Config { return trust.Server(config(), peers) }
	}
	return out
}

func (d *listeners) listenerAt(i int, session func(listen.Peer) listen.Session) listen.Listener {
	l := d.configured[i]
	out := listen.Listener{Socket: d.bound[i], Name: l.Name, Protocol: string(l.Protocol), NewSession: session,
		RequiresAuth: l.Protocol.SASL()}
	if c := d.certificate(l.Name); c != nil {
		out.TLS, out.TrustedIssuers = c.Reloader.Config, c.TrustedIssuers
		if c.Rules != nil {
			out.User = c.Rules.User
		}
	}
	return out
}

// addresses formats the bound and advertised addresses for the log.
func (d *listeners) addresses(advertisedEndpoints map[string]api.Endpoint) (bound, advertised string) {
	var at, advertisedAddrs []string
	for i, l := range d.configured {
		at = append(at, d.bound[i].Addr().String())
		advertisedAddrs = append(advertisedAddrs, advertisedEndpoints[l.Name].String())
	}
	return strings.Join(at, ","), strings.Join(advertisedAddrs, ",")
}

// address returns the address of the named listener, or nil.
func (d *listeners) address(listener string) net.Addr {
	for i, l := range d.configured {
		if l.Name == listener {
			return d.bound[i].Addr()
		}
	}
	return nil
}

// certificatesInterval is how often certificate files are polled. File notifications would miss Kubernetes' directory
// swaps and changes on network mounts.
const certificatesInterval = 10 * time.Second

// reloadCertificates calls reload on every certificate.
func (d *listeners) reloadCertificates(log *slog.Logger, now func() time.Time, force bool) {
	for _, c := range d.certificates {
		c.Reload(log, now(), force)
	}
}

// saveReplacedCA reloads the inter-broker certificate a last time. If a restart follows new files at once, the next
// run could not read the old key anywhere else.
func (d *listeners) saveReplacedCA(log *slog.Logger, now time.Time) {
	for _, c := range d.certificates {
		if c.Trust() != nil {
			c.Reload(log, now, false)
		}
	}
}

// certificateMetrics returns the expiry and reload state of every certificate.
func (d *listeners) certificateMetrics() (all []metrics.Certificate) {
	for _, c := range d.certificates {
		all = append(all, c.Metrics())
	}
	return all
}
