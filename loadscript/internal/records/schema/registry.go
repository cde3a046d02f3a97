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

	"github.com/streambus/streambus/wire/client/registryclient"
)

const requestTimeout = 10 * time.Second

// Options says how to reach a registry.
type Options struct {
	URL            string // can contain user:password@
	User, Password string // override those in URL
	TLS            *tls.Config

	// TokenFile holds a bearer token, and is read for each request.
	TokenFile string
	// ClusterToken returns the OAuth token of the cluster, and may be nil. A registry gets it if there are no other
	// credentials, but never in plaintext on another host.
	ClusterToken func(context.Context) (string, error)
}

// Registry resolves the schemas of a plan. Its errors never contain the password.
type Registry struct {
	base     *url.URL // without credentials
	password string
	client   *registryclient.Client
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
	options := registryclient.Options{URL: base, User: user, Password: password, TokenFile: o.TokenFile,
		TLS: o.TLS, Timeout: requestTimeout, UserAgent: "loadscript", FollowRedirects: true}
	switch {
	case o.TokenFile != "" && user != "":
		return nil, errors.New("there is both a user and --schema-registry-token-file: use one")
	case o.TokenFile == "" && user == "" && password == "" && registryclient.Confidential(base):
		options.Token = o.ClusterToken
	}
	return &Registry{base, password, registryclient.New(options)}, nil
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

// result checks the result of a request for a version, and adds advice to its error.
func (r *Registry) result(v registryclient.Version, err error) (registryclient.Version, error) {
	switch e, responded := errors.AsType[*registryclient.StatusError](err); {
	case responded:
		if r.password != "" {
			e.Message = strings.ReplaceAll(e.Message, r.password, "***")
		}
		if e.Status == http.StatusUnauthorized {
			err = fmt.Errorf("%w; check --schema-registry-user and --schema-registry-password-file, or --schema-registry-token-file", err)
		} else if e.Status == http.StatusNotFound && !registryclient.IsMissing(err) {
			err = fmt.Errorf("%w; check the path of %s", err, r.client)
		}
	case errors.Is(err, registryclient.ErrNotRegistry), err == nil && v.ID == 0 && v.Schema == "":
		err = fmt.Errorf("the response of %s has no schema ID: check that it is a schema registry", r.base.Host)
	case err != nil:
		err = r.explain(err)
	}
	return v, err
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
