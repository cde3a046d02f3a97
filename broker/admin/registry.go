package admin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/wire/bearer"
)

// Registry is a client of a schema registry with Confluent's REST API. The caller must call Close.
type Registry struct {
	base      string // without credentials
	http      *http.Client
	authorize func(*http.Request) error
	withheld  bool // there are credentials, but the connection is not safe for them
}

const maxRegistryResponse = 64 << 20

// OpenRegistry returns a client of the registry at an http or https URL, without contacting it. It uses the TLS options
// of o, and the credentials in the URL or else those of o. The latter are never sent to another host in plaintext.
func OpenRegistry(address string, o Options) (*Registry, error) {
	u, err := url.Parse(address)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.RawQuery != "" {
		return nil, fmt.Errorf("%w: the address of a schema registry must be a URL such as http://127.0.0.1:%s", ErrOptions, webPort)
	}
	o.Timeout = cmp.Or(o.Timeout, 10*time.Second)
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = registryRequests
	if transport.TLSClientConfig, err = o.tlsConfig(); err != nil {
		return nil, err
	}
	if o.AllowCommonName {
		transport.DialTLSContext = commonNameDialer(transport.TLSClientConfig.Clone(), o.Timeout)
	}
	r := &Registry{authorize: func(*http.Request) error { return nil }, http: &http.Client{Transport: transport, Timeout: o.Timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
	basic := func(user, password string) {
		r.authorize = func(req *http.Request) error { req.SetBasicAuth(user, password); return nil }
	}
	switch {
	case u.User != nil:
		password, _ := u.User.Password()
		basic(u.User.Username(), password)
	case o.User == "" && o.PasswordFile == "" && o.TokenFile == "":
	case u.Scheme == "http" && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback():
		r.withheld = true
	case o.TokenFile != "":
		r.authorize = func(req *http.Request) error {
			token, err := bearer.Read(o.TokenFile)
			req.Header.Set("Authorization", "Bearer "+token)
			return err
		}
	default:
		password, err := o.password()
		if err != nil {
			return nil, err
		}
		basic(o.User, password)
	}
	u.User = nil
	r.base = strings.TrimSuffix(u.String(), "/")
	return r, nil
}

// webPort is the default port of a broker's web.listeners.
const webPort = "9645"

// Registry returns a client of the cluster's built-in schema registry. It asks the brokers for their web.listeners, and
// accepts only a registry that has the cluster's ID.
func (c *Client) Registry(ctx context.Context) (*Registry, error) {
	limited, done := c.withTimeout(ctx)
	cluster, err := c.kadm.BrokerMetadata(limited)
	if done(); err != nil {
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
	if conf, _ := c.o.tlsConfig(); conf != nil && !net.ParseIP(host).IsLoopback() && host != "localhost" {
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
func (r *Registry) String() string { return r.base }

// Close closes the connections.
func (r *Registry) Close() { r.http.CloseIdleConnections() }

// RegistryError is a registry's refusal of a request.
type RegistryError struct {
	Status  int    `json:"-"` // of HTTP
	Code    int    `json:"error_code"`
	Message string `json:"message"`
}

func (e *RegistryError) Error() string { return fmt.Sprintf("%s (error %d)", e.Message, e.Code) }

// ErrRegistryUnavailable is wrapped by the errors that say nothing about the request: the registry is unreachable,
// fails, or does not accept the credentials.
var ErrRegistryUnavailable = errors.New("cannot use the schema registry")

func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*RegistryError](err)
	return ok && e.Status == status
}

func isNotFound(err error) bool { return hasStatus(err, http.StatusNotFound) }

// call sends in, unless it is nil, and decodes the response into out, unless that is nil.
func (r *Registry) call(ctx context.Context, method, path string, in, out any) error {
	status, body, err := r.roundTrip(ctx, method, path, in)
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	refusal := &RegistryError{Status: status}
	switch {
	case err != nil:
	case status/100 == 2:
		if out == nil || json.Unmarshal(body, out) == nil {
			return nil
		}
		err = errors.New("the response is not that of a schema registry")
	case status == http.StatusUnauthorized:
		refusal.Code = status
		refusal.Message = "authentication failed: use --sasl-user or --sasl-token-file, or USER:PASSWORD@ in the URL"
		if r.withheld {
			refusal.Message = "credentials are not sent to another host in plaintext: use https, or USER:PASSWORD@ in the URL"
		}
		err = refusal
	case json.Unmarshal(body, refusal) != nil || refusal.Code == 0:
		err = fmt.Errorf("HTTP status %d, without a schema registry's error code", status)
	default:
		if refusal.Message = printable(refusal.Message); status < 500 {
			return refusal
		}
		err = refusal
	}
	return fmt.Errorf("%w at %s: %w", ErrRegistryUnavailable, r.base, err)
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

func (r *Registry) roundTrip(ctx context.Context, method, path string, in any) (status int, body []byte, err error) {
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return 0, nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, r.base+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	req.Header.Set("User-Agent", "streambus-cli")
	if err := r.authorize(req); err != nil {
		return 0, nil, err
	}
	resp, err := r.http.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(resp.Body, maxRegistryResponse+1)); len(body) > maxRegistryResponse {
		err = fmt.Errorf("the response is larger than %d MiB", maxRegistryResponse>>20)
	}
	return resp.StatusCode, body, err
}
