package client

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
	"time"
)

// RegistryRequests is the number of concurrent requests for which a Registry keeps connections.
const RegistryRequests = 8

const maxRegistryResponse = 64 << 20

// RegistryOptions say how to reach a schema registry.
type RegistryOptions struct {
	URL            *url.URL // its credentials are ignored, and its query goes with every request
	User, Password string   // for HTTP Basic authentication
	TokenFile      string   // replaces them; is reread for each request

	Token func(context.Context) (string, error) // replaces TokenFile

	TLS     *tls.Config
	DialTLS func(ctx context.Context, network, address string) (net.Conn, error) // optional
	Timeout time.Duration                                                        // of a request

	UserAgent       string
	FollowRedirects bool
}

// Registry sends requests to a schema registry with Confluent's REST API. The caller must call Close.
type Registry struct {
	o    RegistryOptions
	base string
	http *http.Client
}

// NewRegistry returns a Registry without contacting it.
func NewRegistry(o RegistryOptions) *Registry {
	if o.Token == nil && o.TokenFile != "" {
		o.Token = tokenFile(o.TokenFile)
	}
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost, transport.TLSClientConfig, transport.DialTLSContext = RegistryRequests, o.TLS, o.DialTLS
	base := *o.URL
	base.User, base.RawQuery, base.ForceQuery, base.Fragment = nil, "", false, ""
	r := &Registry{o: o, base: strings.TrimRight(base.String(), "/"), http: &http.Client{Transport: transport, Timeout: o.Timeout}}
	if !o.FollowRedirects {
		r.http.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	return r
}

// String returns the URL without its credentials and its query, which can hold secrets.
func (r *Registry) String() string { return r.base }

// Close closes the idle connections. The Registry stays usable.
func (r *Registry) Close() { r.http.CloseIdleConnections() }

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

// ErrNotRegistry reports a successful response that cannot be decoded.
var ErrNotRegistry = errors.New("the response is not that of a schema registry")

// Call sends in as JSON, unless it is nil, and decodes the response into out, unless that is nil. path is escaped, and may
// have a query. Errors never quote the URL: *StatusError, ErrNotRegistry, or a failure to get a response.
func (r *Registry) Call(ctx context.Context, method, path string, in, out any) error {
	status, body, err := r.roundTrip(ctx, method, path, in)
	if e, ok := errors.AsType[*url.Error](err); ok {
		return e.Err
	}
	switch {
	case err != nil:
		return err
	case status/100 != 2:
		e := &StatusError{Status: status}
		_ = json.Unmarshal(body, e) // a proxy's error has another form
		return e
	case out != nil && json.Unmarshal(body, out) != nil:
		return ErrNotRegistry
	}
	return nil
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
	req.URL.RawQuery = strings.Trim(r.o.URL.RawQuery+"&"+req.URL.RawQuery, "&")
	req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	req.Header.Set("User-Agent", r.o.UserAgent)
	if r.o.Token != nil {
		token, err := r.o.Token(ctx)
		if err != nil {
			return 0, nil, err
		}
		req.Header.Set("Authorization", "Bearer "+token)
	} else if r.o.User != "" || r.o.Password != "" {
		req.SetBasicAuth(r.o.User, r.o.Password)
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
