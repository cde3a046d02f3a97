package schema

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/client"
)

const requestTimeout = 10 * time.Second

// Options says how to reach a registry.
type Options struct {
	URL            string // can contain user:password@
	User, Password string // override those in URL
	TLS            *tls.Config
}

// Registry is a client of Confluent's schema registry API. Its errors never contain the password.
type Registry struct {
	base     *url.URL // without credentials
	password string
	client   *client.Registry
}

// NewRegistry validates the options. It does not connect.
func NewRegistry(o Options) (*Registry, error) {
	// url.Parse would take a password with "/", "?" or "#" for a port and a path, and quote it in errors.
	scheme, rest, _ := strings.Cut(o.URL, "://")
	var user, password string
	if at := strings.LastIndexByte(rest, '@'); at >= 0 {
		user, password, _ = strings.Cut(rest[:at], ":")
		rest = rest[at+1:]
	}
	base, err := url.Parse(scheme + "://" + strings.TrimRight(rest, "/"))
	if err != nil || base.Host == "" || base.Scheme != "http" && base.Scheme != "https" {
		return nil, errors.New("want the address of a schema registry, such as http://localhost:8081")
	}
	user, password = cmp.Or(o.User, unescape(user)), cmp.Or(o.Password, unescape(password))
	if user == "" && o.Password != "" {
		return nil, errors.New("a password needs a user: set --schema-registry-user")
	}
	return &Registry{base, password, client.NewRegistry(client.RegistryOptions{URL: base, User: user, Password: password,
		TLS: o.TLS, Timeout: requestTimeout, UserAgent: "loadscript", FollowRedirects: true})}, nil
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

	References []reference `json:"references"`
}

func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*client.StatusError](err)
	return ok && e.Status == status
}

// call sends a request about a subject. suffix is the rest of the path, with an optional query.
func (r *Registry) call(ctx context.Context, method, subject, suffix string, body any) (*response, error) {
	var found response
	err := r.client.Call(ctx, method, "/subjects/"+url.PathEscape(subject)+suffix, body, &found)
	switch e, responded := errors.AsType[*client.StatusError](err); {
	case responded:
		if r.password != "" {
			e.Message = strings.ReplaceAll(e.Message, r.password, "***")
		}
		if e.Status == http.StatusUnauthorized {
			err = fmt.Errorf("%w; check --schema-registry-user and --schema-registry-password-file", err)
		}
		return nil, err
	case errors.Is(err, client.ErrNotRegistry), err == nil && found.ID == nil:
		return nil, fmt.Errorf("the response of %s has no schema ID: check that it is a schema registry", r.base.Host)
	case err != nil:
		return nil, r.explain(err)
	}
	return &found, nil
}

// explain adds advice to a transport error.
func (r *Registry) explain(err error) error {
	advice := ""
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		advice = "; name its CA with --schema-registry-ca"
	} else if strings.Contains(err.Error(), "tls: certificate required") { // crypto/tls does not export alerts
		advice = "; set --schema-registry-cert and --schema-registry-key"
	}
	return fmt.Errorf("%s: %w%s", r.base.Host, err, advice)
}
