package broker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/streambus/streambus/broker/internal/audit"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/httpd"
	"github.com/streambus/streambus/broker/internal/metrics"
)

// openConsole starts the HTTP listener; nil: there is to be none. An address that nobody has chosen is not worth refusing to start for. x is its
// certificate, where it has one.
func openConsole(o Options, h *health, s *metrics.Gatherer, x *certificate, a *audit.Log) (*httpd.Server, error) {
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
	certified := o.Config.Bool("http.client.certificates.enable")
	if !e.Loopback() && !o.Insecure && (token == "" && !certified || e.Name != "HTTPS") {
		return nil, fmt.Errorf("%w on %s://%s, which other machines can reach: anybody there could read the names of topics and groups; "+
			"serve it on loopback (--set http.listeners=http://127.0.0.1:%d), with TLS and a token (https://…, http.token.file) or clients' certificates (http.client.certificates.enable), or not at all (--set http.listeners=), "+
			"or say --insecure if the network is closed", ErrPlaintext, strings.ToLower(e.Name), e.Addr(), e.Port)
	}
	ln, err := net.Listen("tcp", e.Addr())
	if errors.Is(err, syscall.EADDRINUSE) && !chosen {
		o.Logger.Warn("no health and no metrics are served: the port is in use by another program; choose another with --set http.listeners=http://127.0.0.1:PORT", "http", e.Addr())
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%w for HTTP on %s: %w; choose another address (--set http.listeners=http://%s) or none (--set http.listeners=)",
			ErrListen, e.Addr(), err, "127.0.0.1:PORT")
	}
	c := httpd.Options{
		Source: h, Native: s.Native(), Kafka: s.Kafka(), Pprof: o.Config.Bool("http.pprof.enable"), Loopback: e.Loopback(), Logger: o.Logger,
		Token: httpd.Token{File: token},
	}
	if x != nil {
		c.TLS = x.keeper.Config
		if certified {
			c.CertAuthorized = (&watchers{o.Config, x.rules, h, a}).may
		}
		c.Hosts = func(name string) bool {
			return slices.Contains(o.Config.Value("http.hosts").Items, name) || x.keeper.Identity().Certificate.Leaf.VerifyHostname(name) == nil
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

// consoleTimeout is how long a scrape under way may take when the broker is down.
const consoleTimeout = 2 * time.Second

func closeConsole(s *httpd.Server) error {
	if s == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), consoleTimeout)
	defer cancel()
	return s.Close(ctx)
}

// buildVersion names the program for streambus_build_info.
func buildVersion() (version, goVersion string) {
	version = "unknown"
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" {
		version = info.Main.Version
	}
	return version, runtime.Version()
}
