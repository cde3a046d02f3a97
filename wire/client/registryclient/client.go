// Package registryclient is the client of a schema registry with Confluent's REST API that both programs use. It knows
// the API's paths, contexts and references. Each program adds the advice that names its own flags to the errors.
package registryclient

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire/client"
)

// Requests is the number of concurrent requests for which a Client keeps connections.
const Requests = 8

const maxResponse = 64 << 20

// Options say how to reach a schema registry.
type Options struct {
	URL            *url.URL // its credentials are ignored, and its query goes with every request
	User, Password string   // for HTTP Basic authentication
	TokenFile      string   // replaces them; is reread for each request

	Token func(context.Context) (string, error) // replaces TokenFile

	TLS     *tls.Config
	DialTLS func(ctx context.Context, network, address string) (net.Conn, error) // optional
	Timeout time.Duration                                                        // of each attempt of a request

	UserAgent       string
	FollowRedirects bool
}

// Client sends requests to a schema registry with Confluent's REST API. The caller must call Close.
type Client struct {
	o    Options
	base string
	http *http.Client

	reached atomic.Bool // the registry has responded to some request
}

// New returns a Client without contacting it.
func New(o Options) *Client {
	if o.Token == nil && o.TokenFile != "" {
		o.Token = client.TokenFromFile(o.TokenFile)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost, transport.TLSClientConfig, transport.DialTLSContext = Requests, o.TLS, o.DialTLS
	base := *o.URL
	base.User, base.RawQuery, base.ForceQuery, base.Fragment = nil, "", false, ""
	c := &Client{o: o, base: strings.TrimRight(base.String(), "/"), http: &http.Client{Transport: transport, Timeout: o.Timeout}}
	if !o.FollowRedirects {
		c.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	return c
}

// String returns the URL without its credentials and its query, which can hold secrets.
func (c *Client) String() string { return c.base }

// Close closes the idle connections. The Client stays usable.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// StatusError is a response that is not a success. Its Message is the server's text.
type StatusError struct {
	Status  int    `json:"-"`          // of HTTP
	Code    int    `json:"error_code"` // 0 if the body is not a registry's error
	Message string `json:"message"`
}

func (e *StatusError) Error() string {
	text := fmt.Sprintf("the registry responded %d %s", e.Status, http.StatusText(e.Status))
	if e.Message != "" {
		text += fmt.Sprintf(": %.200s", e.Message)
	}
	return text
}

// HasStatus reports whether err is a response with the given HTTP status.
func HasStatus(err error, status int) bool {
	e, ok := errors.AsType[*StatusError](err)
	return ok && e.Status == status
}

// IsMissing reports whether a registry has said that it lacks a subject, version or schema. A wrong URL also gets the
// status 404, but not one of the five-digit error codes that start with it.
func IsMissing(err error) bool {
	e, ok := errors.AsType[*StatusError](err)
	return ok && e.Status == http.StatusNotFound && e.Code/100 == http.StatusNotFound
}

// Confidential reports whether requests to u are encrypted or stay on this host. The credentials of a cluster are sent
// only to such a registry.
func Confidential(u *url.URL) bool {
	return u.Scheme == "https" || u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
}

// ErrNotRegistry reports a successful response that cannot be decoded.
var ErrNotRegistry = errors.New("the response is not that of a schema registry")

// Call sends in as JSON, unless it is nil, and decodes the response into out, unless that is nil. path is escaped, and may
// have a query. Errors never quote the URL: *StatusError, ErrNotRegistry, or a failure to get a response.
// Call retries throttled requests and transient failures, within bounds.
func (c *Client) Call(ctx context.Context, method, path string, in, out any) error {
	var r retries
	for {
		asked, err := c.attempt(ctx, method, path, in, out)
		if err == nil || !retriable(method, err, c.reached.Load()) {
			return err
		}
		delay, ok := r.next(err, asked)
		if !ok || sleep.For(ctx, delay) != nil {
			return err
		}
	}
}

// attempt sends a request once. Beside an error, it returns the delay that the registry asks for.
func (c *Client) attempt(ctx context.Context, method, path string, in, out any) (time.Duration, error) {
	resp, body, err := c.roundTrip(ctx, method, path, in)
	if e, ok := errors.AsType[*url.Error](err); ok {
		return 0, e.Err
	}
	switch {
	case err != nil:
		return 0, err
	case resp.StatusCode/100 != 2:
		e := &StatusError{Status: resp.StatusCode}
		_ = json.Unmarshal(body, e) // a proxy's error has another form
		return retryAfter(resp.Header, time.Now()), e
	case out != nil && json.Unmarshal(body, out) != nil:
		return 0, ErrNotRegistry
	}
	return 0, nil
}

func (c *Client) roundTrip(ctx context.Context, method, path string, in any) (resp *http.Response, body []byte, err error) {
	if in != nil {
		if body, err = json.Marshal(in); err != nil {
			return nil, nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	req.URL.RawQuery = strings.Trim(c.o.URL.RawQuery+"&"+req.URL.RawQuery, "&")
	req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	req.Header.Set("User-Agent", c.o.UserAgent)
	if c.o.Token != nil {
		token, err := c.o.Token(ctx)
		if err != nil {
			return nil, nil, err
		}
		req.Header.Set("Authorization", "Bearer "+token)
	} else if c.o.User != "" || c.o.Password != "" {
		req.SetBasicAuth(c.o.User, c.o.Password)
	}
	resp, err = c.http.Do(req)
	if err != nil {
		return nil, nil, err
	}
	c.reached.Store(true)
	defer resp.Body.Close()
	if body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponse+1)); len(body) > maxResponse {
		err = fmt.Errorf("the response is larger than %d MiB", maxResponse>>20)
	}
	return resp, body, err
}
