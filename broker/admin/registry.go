package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/wire/client"
	"github.com/streambus/streambus/wire/client/registryclient"
)

// Registry is a client of a schema registry with Confluent's REST API. The caller must call Close.
type Registry struct {
	http     *registryclient.Client
	withheld bool // there are credentials, but the connection is not safe for them
}

// OpenRegistry returns a client of the registry at an http or https URL, without contacting it. It uses the TLS options
// of o, and the credentials in the URL or else those of o. The latter are never sent to another host in plaintext.
func OpenRegistry(address string, o Options) (*Registry, error) {
	options, withheld, err := o.registryOptions(address)
	if err != nil {
		return nil, err
	}
	return &Registry{registryclient.New(options), withheld}, nil
}

func (o Options) registryOptions(address string) (r registryclient.Options, withheld bool, err error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" {
		return r, false, fmt.Errorf("%w: the address of a schema registry must be a URL such as http://127.0.0.1:%s", ErrOptions, webPort)
	}
	r = registryclient.Options{URL: u, Timeout: cmp.Or(o.Timeout, 10*time.Second), UserAgent: "streambus-cli"}
	if r.TLS, err = o.tlsConfig(); err != nil {
		return r, false, err
	}
	var token func(context.Context) (string, error)
	if s := o.file; s != nil {
		o.AllowCommonName, o.User, o.Password, o.TokenFile, token = s.AllowCommonName, s.User, s.Password, s.TokenFile, s.Token
	}
	if o.AllowCommonName {
		r.DialTLS = client.CommonNameDialer(r.TLS.Clone(), r.Timeout)
	}
	switch {
	case u.User != nil:
		r.User = u.User.Username()
		r.Password, _ = u.User.Password()
	case o.User == "" && o.PasswordFile == "" && o.TokenFile == "" && token == nil:
	case !registryclient.Confidential(u):
		withheld = true
	case o.TokenFile != "" || token != nil:
		r.TokenFile, r.Token = o.TokenFile, token
	case o.User == "" || o.Password == "" && o.PasswordFile == "":
		return r, false, fmt.Errorf("%w: authentication needs a user and a password file", ErrOptions)
	case o.Password != "":
		r.User, r.Password = o.User, o.Password
	default:
		r.User = o.User
		if r.Password, err = client.ReadPassword("", o.PasswordFile); err != nil {
			return r, false, fmt.Errorf("%w: %w", ErrOptions, err)
		}
	}
	return r, withheld, nil
}

// webPort is the default port of a broker's web.listeners.
const webPort = "9645"

// Registry returns a client of the cluster's built-in schema registry. It asks the brokers for their web.listeners, and
// accepts only a registry that has the cluster's ID.
func (c *Client) Registry(ctx context.Context) (*Registry, error) {
	limited, done := c.withTimeout(ctx)
	cluster, err := c.kadm.BrokerMetadata(limited)
	done()
	if err != nil {
		return nil, c.explain("find the schema registry", err)
	}
	failure := errors.New("web.listeners is disabled")
	for _, b := range cluster.Brokers {
		address := c.webAddress(ctx, b.NodeID, b.Host)
		if address == "" {
			continue
		}
		r, err := OpenRegistry(address, c.o)
		if err != nil {
			return nil, err
		}
		var id struct {
			Scope struct{ Clusters map[string]string }
		}
		switch failure = r.call(ctx, http.MethodGet, "/v1/metadata/id", nil, &id); {
		case failure == nil && id.Scope.Clusters["kafka-cluster"] == cluster.Cluster:
			return r, nil
		case hasStatus(failure, http.StatusUnauthorized):
			r.Close()
			return nil, failure
		case failure == nil:
			failure = fmt.Errorf("the one at %s belongs to another cluster", address)
		}
		r.Close()
	}
	return nil, fmt.Errorf("cannot find the cluster's schema registry: %w; give its URL with --schema-registry", failure)
}

// webAddress returns the URL of a broker's web listener, or "" if it is disabled. It assumes the default port if the
// user may not read the setting.
func (c *Client) webAddress(ctx context.Context, broker int32, host string) string {
	u := &url.URL{Scheme: "http", Host: ":" + webPort}
	if c.o.usesTLS() && !net.ParseIP(host).IsLoopback() && host != "localhost" {
		u.Scheme = "https"
	}
	settings, err := c.Settings(ctx, Resource{Broker: strconv.Itoa(int(broker))}, true, "web.listeners")
	if err == nil && len(settings) == 1 {
		if u, err = url.Parse(settings[0].Value); err != nil || u.Host == "" {
			return ""
		}
	}
	if u.Hostname() == "" || net.ParseIP(u.Hostname()).IsUnspecified() {
		if c.o.Dial != nil { // the admin socket
			host = "127.0.0.1"
		}
		u.Host = net.JoinHostPort(host, u.Port())
	}
	return u.String()
}

// String returns the registry's URL.
func (r *Registry) String() string { return r.http.String() }

// Close closes the connections.
func (r *Registry) Close() { r.http.Close() }

// RegistryError is a registry's refusal of a request.
type RegistryError struct {
	Status  int    `json:"-"` // of HTTP
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (e *RegistryError) Error() string { return fmt.Sprintf("%s (error %d)", e.Message, e.Code) }

// ErrRegistryUnavailable is wrapped by the errors that say nothing about the request: the registry is unreachable,
// fails, keeps throttling, or does not accept the credentials.
var ErrRegistryUnavailable = errors.New("cannot use the schema registry")

func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*RegistryError](err)
	return ok && e.Status == status
}

func hasCode(err error, code int) bool {
	e, ok := errors.AsType[*RegistryError](err)
	return ok && e.Code == code
}

// noEndpointError is a lasting response that is not a registry's, such as a web server sends for a path that it lacks.
type noEndpointError struct {
	error
	status int // of HTTP; 0 if it reports no error
}

func (e noEndpointError) Unwrap() error { return e.error }

// inconclusive reports whether a request has failed without showing that the registry lacks or refuses what it asked for.
func inconclusive(err error) bool {
	return errors.Is(err, ErrRegistryUnavailable) && !errors.As(err, new(noEndpointError)) && !hasStatus(err, http.StatusNotImplemented)
}

// isDenied reports whether the registry, or a proxy in front of it, has forbidden a request.
func isDenied(err error) bool {
	e, _ := errors.AsType[noEndpointError](err)
	return e.status == http.StatusForbidden || hasStatus(err, http.StatusForbidden)
}

func isNotFound(err error) bool { return hasStatus(err, http.StatusNotFound) }

// call sends in, unless it is nil, and decodes the response into out, unless that is nil.
func (r *Registry) call(ctx context.Context, method, path string, in, out any) error {
	return r.explain(r.http.Call(ctx, method, path, in, out))
}

// list returns all pages of a listing.
func list[T comparable](ctx context.Context, r *Registry, path string) ([]T, error) {
	all, err := registryclient.List[T](ctx, r.http, path)
	return all, r.explain(err)
}

// explain converts an error of the HTTP client to this package's errors. It returns nil for nil.
func (r *Registry) explain(err error) error {
	switch e, responded := errors.AsType[*registryclient.StatusError](err); {
	case err == nil:
		return nil
	case errors.Is(err, registryclient.ErrNotRegistry):
		err = noEndpointError{error: err}
	case !responded:
	case e.Status == http.StatusUnauthorized:
		message := "authentication failed: use --sasl-user or --sasl-token-file, or USER:PASSWORD@ in the URL"
		if r.withheld {
			message = "credentials are not sent to another host in plaintext: use https, or USER:PASSWORD@ in the URL"
		}
		err = &RegistryError{e.Status, e.Status, message}
	case e.Code == 0:
		err = fmt.Errorf("HTTP status %d, without a schema registry's error code", e.Status)
		if !e.Transient() {
			err = noEndpointError{err, e.Status}
		}
	default:
		err = &RegistryError{e.Status, e.Code, printable(e.Message)}
		if e.Status < 500 && !e.Transient() {
			return err
		}
	}
	return fmt.Errorf("%w at %s: %w", ErrRegistryUnavailable, r, err)
}

// printable replaces the control characters in a server's text, and bounds its length.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if !strconv.IsPrint(r) {
			return ' '
		}
		return r
	}, fmt.Sprintf("%.8000s", s))
}
