package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"github.com/streambus/streambus/broker/internal/base/httpd"
	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/authn"
	"github.com/streambus/streambus/broker/internal/server/listenertls"
)

// WebAddr returns the address of the console and the schema registry, or nil if the web listener is not running.
func (b *Broker) WebAddr() net.Addr {
	if b.web == nil {
		return nil
	}
	return b.web.Addr()
}

// checkWeb rejects a web listener that would send credentials and records to other machines in plaintext.
func checkWeb(c *config.Config, insecure bool) error {
	e, on, _ := c.Web()
	if !on || e.Loopback() || insecure || e.Name == "HTTPS" && !c.WebAuth().Anonymous {
		return nil
	}
	return fmt.Errorf("%w on %s://%s, which other machines can reach: it would expose passwords and records; "+
		"serve it on loopback (--set web.listeners=http://127.0.0.1:%d), use https with listeners that authenticate clients, "+
		"or pass --insecure on a private network", ErrPlaintext, strings.ToLower(e.Name), e.Addr(), e.Port)
}

// openWeb starts the web listener, after the Kafka listeners so that it cannot take one of their ports. rest serves
// the paths outside /console/, and may be nil; identityOf gives it each request's client. A failure is only logged,
// because Kafka clients do not depend on this listener.
func (b *Broker) openWeb(handlers *api.Server, rest http.Handler) {
	c, log := b.o.Config, b.o.Logger
	e, on, explicit := c.Web()
	if !on {
		return
	}
	ln, err := net.Listen("tcp", e.Addr())
	if errors.Is(err, syscall.EADDRINUSE) && !explicit {
		log.Info("the default web port is in use, so the broker takes a free one; set web.listeners for a fixed address", "web", e.Addr())
		ln, err = net.Listen("tcp", net.JoinHostPort(e.Host, "0"))
	}
	if err != nil {
		log.Error("cannot open the web listener, so the console and the schema registry's API are unavailable; "+
			"choose another address with --set web.listeners=http://127.0.0.1:PORT", "web", e.Addr(), "err", err)
		return
	}
	ln = sockets.Buffers{}.WithIPv6Loopback(ln, log)
	if port := ln.Addr().(*net.TCPAddr).Port; port != int(e.Port) {
		handlers.WebURL.Store(new(strings.ToLower(e.Name) + "://" + net.JoinHostPort(e.Host, fmt.Sprint(port))))
	}
	hosts := slices.Clone(c.Value("http.hosts").Items)
	for _, l := range c.Listeners() {
		hosts = append(hosts, l.AdvertisedHost())
	}
	x := b.listeners.certificate(api.WebListener)
	o := httpd.WebOptions{API: rest, PathPrefix: c.ConsolePathPrefix(), Credentials: webCredentials(c.WebAuth(), handlers, x), Logger: log,
		Hosts: func(name string) bool {
			return slices.ContainsFunc(hosts, func(h string) bool { return strings.EqualFold(h, name) }) ||
				x != nil && x.Reloader.Identity().Certificate.Leaf.VerifyHostname(name) == nil
		}}
	if x != nil {
		o.TLS = x.Reloader.Config
	}
	if c.Bool("console.enable") {
		o.Console = b.console(handlers)
	}
	b.web = httpd.ServeWeb(ln, o)
	if o.Console != nil {
		log.Info("console is served", "url", consoleURL(c, ln.Addr().(*net.TCPAddr).Port))
	}
}

// webCredentials checks credentials as the Kafka listeners in auth do. x is the web listener's certificate, if any.
func webCredentials(auth config.WebAuth, handlers *api.Server, x *listenertls.Certificate) httpd.Credentials {
	c := httpd.Credentials{Anonymous: auth.Anonymous}
	if auth.Password != "" {
		c.Password = func(r *http.Request, host netip.Addr, user, password string) (string, error) {
			principal, _, err := handlers.AuthenticateHTTP(r.Context(), auth.Password, authn.Plain, "\x00"+user+"\x00"+password, host, r.UserAgent())
			return principal, err
		}
	}
	if auth.Token != "" {
		c.Token = func(r *http.Request, host netip.Addr, token string) (string, []string, error) {
			return handlers.AuthenticateHTTP(r.Context(), auth.Token, authn.OAuthBearer, "n,,\x01auth=Bearer "+token+"\x01\x01", host, r.UserAgent())
		}
	}
	if auth.Certificate != "" {
		c.Certificate = func(s *tls.ConnectionState) (string, error) {
			user, err := x.Rules.User(s)
			if err != nil || user == "" {
				return "", errors.New("ssl.principal.mapping.rules maps the client certificate to no user")
			}
			return "User:" + user, nil
		}
	}
	return c
}

// identityOf returns the client of a request on the web listener, given the request's context.
func identityOf(ctx context.Context) *api.Identity {
	c := httpd.CallerOf(ctx)
	return &api.Identity{Principal: c.Principal, Groups: c.Groups, Mechanism: c.Mechanism, Host: c.Host, Listener: api.WebListener}
}
