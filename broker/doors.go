package broker

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/streambus/streambus/broker/internal/api"
	"github.com/streambus/streambus/broker/internal/certs"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
)

// doors are the listeners as the settings have them, in their order, and, once they are bound, their sockets.
type doors struct {
	listeners    []config.Listener
	certificates []*certificate // of those with TLS, and of the HTTP listener
	bound        []net.Listener
	socket       *socket // of the data directory; nil: there is none
}

// check refuses what may not face the network, and what cannot be had, before a recovery that may be long. It loads the certificates.
func (d *doors) check(c *config.Config, insecure bool, now func() time.Time) error {
	d.listeners = c.Listeners()
	for _, l := range d.listeners {
		if lacks := c.Reachable(l); lacks != "" && !insecure {
			return fmt.Errorf("%w on %q, which other machines can reach: listener %s has %s; "+
				"listen on loopback (--set listeners=%s://127.0.0.1:%d), have clients log in over TLS (`streambus tls init` makes all that takes), or say --insecure if the network is closed", ErrPlaintext, l.Bind.Addr(), l.Name, lacks, l.Name, l.Bind.Port)
		}
		if !l.Protocol.TLS() {
			continue
		}
		x, err := loadCertificate(c, l, hostTold(l), now)
		if err != nil {
			return err
		}
		d.certificates = append(d.certificates, x)
	}
	if e, on, _ := c.HTTP(); on && e.Name == "HTTPS" {
		// As where clients log in, ssl.client.auth does not count: who asks has a token, or http.client.certificates.enable says otherwise.
		x, err := loadCertificate(c, config.Listener{Name: httpName, Protocol: config.SASLSSL}, "", now)
		if err != nil {
			return err
		}
		d.certificates = append(d.certificates, x)
	}
	return errors.Join(d.bind(), d.close())
}

// httpName is the HTTP listener among the certificates. The others have names in capitals.
const httpName = "http"

// certificate is that of a listener, or nil.
func (d *doors) certificate(listener string) *certificate {
	for _, c := range d.certificates {
		if c.listener == listener {
			return c
		}
	}
	return nil
}

// bind opens all of them, or none.
func (d *doors) bind() error {
	for _, l := range d.listeners {
		ln, err := d.listen(l)
		if err != nil {
			return errors.Join(err, d.close())
		}
		d.bound = append(d.bound, ln)
	}
	return nil
}

func (d *doors) close() (err error) {
	for _, ln := range d.bound {
		if e := ln.Close(); !errors.Is(e, net.ErrClosed) { // that for brokers may have been served already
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

func (d *doors) listen(l config.Listener) (net.Listener, error) {
	addr := l.Bind
	ln, err := net.Listen("tcp", addr.Addr())
	switch {
	case err == nil:
		return ln, nil
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("%w on %s: port %d is in use by another program (another broker?); stop that, or choose another port: %s",
			ErrListen, addr.Addr(), addr.Port, d.elsewhere(l, addr.Host+":PORT"))
	}
	return nil, fmt.Errorf("%w on %s: %w; choose another address: %s", ErrListen, addr.Addr(), err, d.elsewhere(l, "HOST:PORT"))
}

// elsewhere is the flag that has one listener at another address, and the others where they are.
func (d *doors) elsewhere(moved config.Listener, address string) string {
	all := make([]string, len(d.listeners))
	for i, l := range d.listeners {
		if all[i] = l.Name + "://" + l.Bind.Addr(); l.Name == moved.Name {
			all[i] = l.Name + "://" + address
		}
	}
	return "--set listeners=" + strings.Join(all, ",")
}

// endpoints are what the clients of each listener are told: the address that is set, else the one listened on, else, when that is all
// addresses, this machine's name.
func (d *doors) endpoints() map[string]api.Endpoint {
	out := make(map[string]api.Endpoint, len(d.listeners))
	for i, l := range d.listeners {
		bound := d.bound[i].Addr().(*net.TCPAddr)
		e := api.Endpoint{Host: hostTold(l), Port: int32(l.Advertised.Port)}
		if e.Port == 0 {
			e.Port = int32(bound.Port)
		}
		out[l.Name] = e
	}
	out[socketDoor] = out[d.listeners[0].Name] // who comes by it goes on by it, whatever he is told
	return out
}

// registered are the listeners as other brokers and their clients are told of them.
func (d *doors) registered() (out []meta.Endpoint) {
	told := d.endpoints()
	for _, l := range d.listeners {
		out = append(out, meta.Endpoint{Listener: l.Name, Host: told[l.Name].Host, Port: uint16(told[l.Name].Port), Protocol: string(l.Protocol)})
	}
	return out
}

// hostTold is the host that a listener's clients are told.
func hostTold(l config.Listener) string {
	switch {
	case l.Advertised.Host != "":
		return l.Advertised.Host
	case l.Bind.Everywhere():
		return hostName()
	}
	return l.Bind.Host
}

// forListen gives them to the server, which owns their sockets from then on.
func (d *doors) forListen(session func(listen.Peer) listen.Session) []listen.Listener {
	out := make([]listen.Listener, 0, len(d.listeners)+1)
	for i, l := range d.listeners {
		if !l.Brokers {
			out = append(out, d.door(i, session))
		}
	}
	if d.socket != nil {
		out = append(out, listen.Listener{Socket: d.socket, Name: socketDoor, Protocol: string(config.Plaintext), NewSession: session, Reserve: socketPlaces})
	}
	return out
}

// forBrokers returns the inter-broker listener. Its connections bypass ACLs, so with TLS it admits only the certificates
// that peers accepts. If plain is set, it also admits connections without TLS.
func (d *doors) forBrokers(plain bool, peers *certs.Peers, session func(listen.Peer) listen.Session) listen.Listener {
	out := d.door(len(d.listeners)-1, session)
	out.AllowPlaintext, out.SendsAlerts = plain, true
	if config := out.TLS; config != nil {
		out.User = brokerName // rules of names are for clients, and may fit none of the brokers
		out.TLS = func() *tls.Config {
			c := config().Clone()
			// The listener requires a client certificate, and crypto/tls has verified its chain by now.
			c.VerifyConnection = func(s tls.ConnectionState) error { return peers.Admit(s.PeerCertificates[0]) }
			return c
		}
	}
	return out
}

// brokerName is a broker as the audit log has it. Its certificate may have nothing but hosts.
func brokerName(s *tls.ConnectionState) (string, error) {
	c := s.PeerCertificates[0] // the listener requires one
	name, err := certs.Name(c.RawSubject)
	if err != nil || name == "" {
		name = strings.Join(certs.Hosts(c), ",")
	}
	return name, nil
}

func (d *doors) door(i int, session func(listen.Peer) listen.Session) listen.Listener {
	l := d.listeners[i]
	out := listen.Listener{Socket: d.bound[i], Name: l.Name, Protocol: string(l.Protocol), NewSession: session, RequiresAuth: l.Protocol.SASL()}
	if c := d.certificate(l.Name); c != nil {
		out.TLS, out.TrustedIssuers = c.keeper.Config, c.trusts
		if c.rules != nil {
			out.User = c.rules.User
		}
	}
	return out
}

// addresses are where the sockets are, and what clients are told, for the log.
func (d *doors) addresses(told map[string]api.Endpoint) (bound, advertised string) {
	var at, say []string
	for i, l := range d.listeners {
		at = append(at, d.bound[i].Addr().String())
		say = append(say, told[l.Name].String())
	}
	return strings.Join(at, ","), strings.Join(say, ",")
}

// address is where a listener is, by its name; nil: there is none of that name.
func (d *doors) address(listener string) net.Addr {
	for i, l := range d.listeners {
		if l.Name == listener {
			return d.bound[i].Addr()
		}
	}
	return nil
}
