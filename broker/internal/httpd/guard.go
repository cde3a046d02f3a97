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

// Token is what whoever wants more than a probe has to show: the first line of a file, which is read for each request, so that a new one counts at
// once. The zero Token is none.
type Token struct{ File string }

// trusts says whether whoever asks may see everything: by the token, by a certificate, or because neither is wanted.
func (o Options) trusts(r *http.Request) bool {
	return o.Token.File == "" && o.Knows == nil || o.Token.good(r) || o.Knows != nil && o.Knows(r)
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

// good says that a request has shown the token. A file that cannot be read, or is empty, lets nobody in.
func (t Token) good(r *http.Request) bool {
	if t.File == "" {
		return false
	}
	want, err := t.Read()
	word, shown, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if err != nil || !strings.EqualFold(word, "Bearer") {
		return false
	}
	a, b2 := sha256.Sum256([]byte(want)), sha256.Sum256([]byte(strings.TrimSpace(shown)))
	return subtle.ConstantTimeCompare(a[:], b2[:]) == 1
}

// probes need no token: whoever watches over a container has none. They hear less, then.
var probes = []string{"/healthz", "/readyz"}

// guard is what holds for every answer.
func guard(o Options, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Content-Security-Policy", "default-src 'none'")
		if o.Loopback && !local(r.Host) {
			http.Error(w, "this listener is for loopback: ask for localhost or 127.0.0.1", http.StatusMisdirectedRequest)
			return
		}
		if !o.Loopback && o.Hosts != nil && net.ParseIP(hostOf(r.Host)) == nil && !o.Hosts(hostOf(r.Host)) { // an address cannot be pointed elsewhere
			http.Error(w, "this listener has another name: ask for one that its certificate has, or add this one to http.hosts", http.StatusMisdirectedRequest)
			return
		}
		if !slices.Contains(probes, r.URL.Path) && !o.trusts(r) {
			o.refuse(w)
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, 1<<10) // nothing here reads one
		defer func() {
			if p := recover(); p != nil {
				o.Logger.Error("BUG: panic in the HTTP listener; the broker goes on", "path", r.URL.Path, "panic", p, "stack", string(debug.Stack()))
				http.Error(w, "this is a bug; the broker's log says more", http.StatusInternalServerError)
			}
		}()
		next.ServeHTTP(w, r)
	})
}

// refuse says what a stranger needs.
func (o Options) refuse(w http.ResponseWriter) {
	const certificate = "a client's certificate whose owner may describe the cluster"
	if o.Token.File == "" {
		http.Error(w, "this needs "+certificate, http.StatusForbidden)
		return
	}
	needs := "this needs the token of http.token.file: Authorization: Bearer TOKEN"
	if o.Knows != nil {
		needs += "; or " + certificate
	}
	w.Header().Set("WWW-Authenticate", "Bearer")
	http.Error(w, needs, http.StatusUnauthorized)
}

// hostOf is the host of a Host header.
func hostOf(header string) string {
	if h, _, err := net.SplitHostPort(header); err == nil {
		header = h
	}
	return strings.Trim(header, "[]")
}

// local says that a Host header names this machine's loopback.
func local(header string) bool {
	host := hostOf(header)
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}
