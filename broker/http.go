package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/streambus/streambus/broker/internal/base/httpd"
	"github.com/streambus/streambus/broker/internal/base/sockets"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/listenertls"
)

// openHTTP starts the HTTP listener, or returns nil if it is disabled. If the default address is in use, the broker
// starts without it.
func (b *Broker) openHTTP() (*httpd.Server, error) {
	o, x := b.o, b.listeners.certificate(listenertls.HTTPName)
	e, on, chosen := o.Config.HTTP()
	if !on {
		return nil, nil
	}
	token := o.Config.Value("http.token.file").Raw
	if warning, err := checkHTTPToken(o.Config); err != nil {
		return nil, err
	} else if warning != "" {
		o.Logger.Warn(warning)
	}
	acceptsCerts := o.Config.Bool("http.client.certificates.enable")
	if !e.Loopback() && !o.Insecure && (token == "" && !acceptsCerts || e.Name != "HTTPS") {
		return nil, fmt.Errorf("%w on %s://%s, which other machines can reach: it would expose topic and group names; "+
			"serve it on loopback (--set http.listeners=http://127.0.0.1:%d), use TLS with a token (https://…, http.token.file) "+
			"or client certificates (http.client.certificates.enable), disable it (--set http.listeners=), "+
			"or pass --insecure on a private network", ErrPlaintext, strings.ToLower(e.Name), e.Addr(), e.Port)
	}
	ln, err := net.Listen("tcp", e.Addr())
	if errors.Is(err, syscall.EADDRINUSE) && !chosen {
		o.Logger.Warn("HTTP port is in use, so health probes and metrics are disabled; choose another with --set http.listeners=http://127.0.0.1:PORT",
			"http", e.Addr())
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w for HTTP on %s: %w; choose another address (--set http.listeners=http://%s) or none (--set http.listeners=)",
			ErrListen, e.Addr(), err, "127.0.0.1:PORT")
	}
	ln = sockets.Buffers{}.WithIPv6Loopback(ln, o.Logger)
	c := httpd.Options{
		Source: b.health, Native: b.metrics.Native(), Kafka: b.metrics.Kafka(),
		Pprof: o.Config.Bool("http.pprof.enable"), Loopback: e.Loopback(), Logger: o.Logger,
		Token: httpd.Token{File: token},
	}
	if x != nil {
		c.TLS = x.Reloader.Config
		if acceptsCerts {
			c.CertAuthorized = (&httpAuthorizer{o.Config, x.Rules, &b.authorizer, b.audit}).allows
		}
		c.Hosts = func(name string) bool {
			return slices.Contains(o.Config.Value("http.hosts").Items, name) ||
				x.Reloader.Identity().Certificate.Leaf.VerifyHostname(name) == nil
		}
	}
	served := httpd.Serve(ln, c)
	o.Logger.Info("health and metrics are served", "http", served.Addr())
	return served, nil
}

// checkHTTPToken reads http.token.file. An empty file is only a warning, because a token written later takes effect.
func checkHTTPToken(c *config.Config) (warning string, err error) {
	token := httpd.Token{File: c.Value("http.token.file").Raw}
	if token.File == "" {
		return "", nil
	}
	if _, err := token.Read(); errors.Is(err, httpd.ErrEmptyToken) {
		return "http.token.file: " + err.Error(), nil
	} else if err != nil {
		return "", fmt.Errorf("%w: http.token.file: %w", config.ErrInvalid, err)
	}
	return "", nil
}

// httpShutdownTimeout is how long shutdown waits for a scrape in flight.
const httpShutdownTimeout = 2 * time.Second

func closeHTTP(s *httpd.Server) error {
	if s == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), httpShutdownTimeout)
	defer cancel()
	return s.Close(ctx)
}
