package schema

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	requestTimeout = 10 * time.Second
	responseBytes  = 8 << 20 // a response contains the schema
)

// Options says how to reach a registry.
type Options struct {
	URL            string // can contain user:password@
	User, Password string // override those in URL
	TLS            *tls.Config
}

// Registry is a client of Confluent's schema registry API. Its errors never contain the password.
type Registry struct {
	base           *url.URL // without credentials
	user, password string
	client         *http.Client
}

// NewRegistry validates the options. It does not connect.
func NewRegistry(o Options) (*Registry, error) {
	r := &Registry{}
	// url.Parse would take a password with "/", "?" or "#" for a port and a path, and quote it in errors.
	scheme, rest, _ := strings.Cut(o.URL, "://")
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		user, password, _ := strings.Cut(rest[:at], ":")
		r.user, r.password, rest = unescape(user), unescape(password), rest[at+1:]
	}
	base, err := url.Parse(scheme + "://" + strings.TrimRight(rest, "/"))
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, errors.New("want the address of a schema registry, such as http://localhost:8081")
	}
	r.base = base
	if o.User != "" {
		r.user = o.User
	}
	if o.Password != "" {
		r.password = o.Password
	}
	if r.user == "" && o.Password != "" {
		return nil, errors.New("a password needs a user: set --schema-registry-user")
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: o.TLS, ForceAttemptHTTP2: true}
	r.client = &http.Client{Transport: transport, Timeout: requestTimeout}
	return r, nil
}

// Secure reports whether the registry is reached over TLS.
func (r *Registry) Secure() bool { return r.base.Scheme == "https" }

// unescape decodes percent-encoding, and leaves text that is not valid percent-encoding as it is.
func unescape(s string) string {
	if decoded, err := url.PathUnescape(s); err == nil {
		return decoded
	}
	return s
}

// response has the fields of all responses that are used. ID is set in a successful one.
type response struct {
	ID      *uint32 `json:"id"`
	Version int     `json:"version"`
	Type    string  `json:"schemaType"`
	Schema  string  `json:"schema"`
	Message string  `json:"message"`
}

// statusError is a response other than 200.
type statusError struct {
	status  int
	message string
}

func (e *statusError) Error() string {
	text := fmt.Sprintf("the registry responded %d %s", e.status, http.StatusText(e.status))
	if e.message != "" {
		text += fmt.Sprintf(": %.200s", e.message)
	}
	if e.status == http.StatusUnauthorized {
		text += "; check --schema-registry-user and --schema-registry-password-file"
	}
	return text
}

func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*statusError](err)
	return ok && e.status == status
}

// call sends a request about a subject. suffix is the rest of the path, with an optional query.
func (r *Registry) call(ctx context.Context, method, subject, suffix string, body any) (*response, error) {
	var payload []byte
	if body != nil {
		payload, _ = json.Marshal(body) // strings and numbers
	}
	path, query, _ := strings.Cut(suffix, "?")
	at := r.base.JoinPath("subjects", url.PathEscape(subject), path)
	at.RawQuery = strings.Trim(at.RawQuery+"&"+query, "&")
	req, err := http.NewRequestWithContext(ctx, method, at.String(), bytes.NewReader(payload))
	if err != nil {
		return nil, r.explain(err)
	}
	req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	if r.user != "" || r.password != "" {
		req.SetBasicAuth(r.user, r.password)
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return nil, r.explain(err)
	}
	defer resp.Body.Close() // read-only
	var found response
	err = json.NewDecoder(io.LimitReader(resp.Body, responseBytes)).Decode(&found)
	switch {
	case resp.StatusCode != http.StatusOK:
		if r.password != "" {
			found.Message = strings.ReplaceAll(found.Message, r.password, "***")
		}
		return nil, &statusError{resp.StatusCode, found.Message}
	case err != nil || found.ID == nil:
		return nil, fmt.Errorf("the response of %s has no schema ID: check that it is a schema registry", r.base.Host)
	}
	return &found, nil
}

// explain adds advice to a transport error, and drops the URL, whose query can hold a secret.
func (r *Registry) explain(err error) error {
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	advice := ""
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		advice = "; name its CA with --schema-registry-ca"
	} else if strings.Contains(err.Error(), "tls: certificate required") { // crypto/tls does not export alerts
		advice = "; set --schema-registry-cert and --schema-registry-key"
	}
	return fmt.Errorf("%s: %w%s", r.base.Host, err, advice)
}
