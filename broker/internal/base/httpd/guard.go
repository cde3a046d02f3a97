package httpd

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/textfile"
)

// Token is the bearer token that every route but the probes requires: the first line of a file. The file is read for
// each request, so a new token applies immediately. The zero value means no token.
type Token struct{ File string }

// authorized reports whether a request has the token or an accepted certificate, or neither is required.
func (o Options) authorized(r *http.Request) bool {
	return o.Token.File == "" && o.CertAuthorized == nil || o.Token.matches(r) || o.CertAuthorized != nil && o.CertAuthorized(r)
}

// ErrEmptyToken reports a token file whose first line is blank.
var ErrEmptyToken = errors.New("the first line is empty, so no token is accepted")

// Read returns the current token. Errors: ErrEmptyToken, or those of textfile.FirstLine.
func (t Token) Read() (string, error) {
	line, err := textfile.FirstLine(t.File)
	if line = strings.TrimSpace(line); err == nil && line == "" {
		err = fmt.Errorf("%s: %w", t.File, ErrEmptyToken)
	}
	return line, err
}

// matches reports whether a request carries the token. An unreadable or empty file matches nothing.
func (t Token) matches(r *http.Request) bool {
	if t.File == "" {
		return false
	}
	want, err := t.Read()
	scheme, presented, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if err != nil || !strings.EqualFold(scheme, "Bearer") {
		return false
	}
	a, b2 := sha256.Sum256([]byte(want)), sha256.Sum256([]byte(strings.TrimSpace(presented)))
	return subtle.ConstantTimeCompare(a[:], b2[:]) == 1
}

// probes need no token, because container orchestrators have none.
var probes = []string{"/healthz", "/readyz"}

// guard applies security headers, the host check, authorization and panic recovery to every request.
func guard(o Options, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Content-Security-Policy", "default-src 'none'")
		if o.Loopback && !isLoopback(r.Host) {
			http.Error(w, "this listener is on loopback: use the host localhost or 127.0.0.1", http.StatusMisdirectedRequest)
			return
		}
		// an IP address cannot be rebound
		if !o.Loopback && o.Hosts != nil && net.ParseIP(hostOf(r.Host)) == nil && !o.Hosts(hostOf(r.Host)) {
			http.Error(w, "unknown host name: use a name in the listener's certificate, or add this one to http.hosts",
				http.StatusMisdirectedRequest)
			return
		}
		if !slices.Contains(probes, r.URL.Path) && !o.authorized(r) {
			o.refuse(w)
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, 1<<10) // no route reads a body
		defer func() {
			if p := recover(); p != nil {
				o.Logger.Error("BUG: recovered from a panic in an HTTP handler", "path", r.URL.Path, "panic", p, "stack",
					string(debug.Stack()))
				http.Error(w, "internal error; see the broker's log", http.StatusInternalServerError)
			}
		}()
		next.ServeHTTP(w, r)
	})
}

// refuse tells an unauthorized client which credentials it needs.
func (o Options) refuse(w http.ResponseWriter) {
	const certificate = "a client certificate whose principal may describe the cluster"
	if o.Token.File == "" {
		http.Error(w, "this endpoint requires "+certificate, http.StatusForbidden)
		return
	}
	needs := "this endpoint requires the token in http.token.file (Authorization: Bearer TOKEN)"
	if o.CertAuthorized != nil {
		needs += "; or " + certificate
	}
	w.Header().Set("WWW-Authenticate", "Bearer")
	http.Error(w, needs, http.StatusUnauthorized)
}

// hostOf strips the port and brackets from a Host header.
func hostOf(header string) string {
	if h, _, err := net.SplitHostPort(header); err == nil {
		header = h
	}
	return strings.Trim(header, "[]")
}

// isLoopback reports whether a Host header names the loopback interface.
func isLoopback(header string) bool {
	host := hostOf(header)
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
