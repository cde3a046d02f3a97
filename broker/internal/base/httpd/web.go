package httpd

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"runtime/debug"
	"strings"
	"sync"
	"time"
)

// Caller is the authenticated client of a request on the web listener.
type Caller struct {
	Principal string     // as in User:alice
	Mechanism string     // PLAIN, OAUTHBEARER or SSL; empty for User:ANONYMOUS
	Host      netip.Addr // the TCP peer; X-Forwarded-For is ignored
	Groups    []string   // from a token
}

type callerKey struct{}

// CallerOf returns the client of a request that passed the web listener's guards.
func CallerOf(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller) // the zero Caller matches no ACL
	return c
}

// WithCaller returns a context for CallerOf.
func WithCaller(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// Credentials check each kind of credentials and return the principal. A nil function means that the kind is not
// accepted. The text of an error is sent to the client.
type Credentials struct {
	Password    func(r *http.Request, host netip.Addr, user, password string) (string, error)
	Token       func(r *http.Request, host netip.Addr, token string) (principal string, groups []string, err error)
	Certificate func(*tls.ConnectionState) (string, error)
	Anonymous   bool // admit requests without credentials
}

// WebOptions configure the web listener.
type WebOptions struct {
	Console     http.Handler // serves ConsolePath; nil if disabled
	PathPrefix  string       // that a proxy puts before ConsolePath, and may or may not remove; empty, or as in /kafka
	API         http.Handler // serves all other paths; may be nil
	Credentials Credentials
	Hosts       func(name string) bool // allowed host names other than IP addresses and localhost; required
	TLS         func() *tls.Config     // nil means plaintext
	Logger      *slog.Logger           // required
}

const (
	// ConsolePath is the prefix of the console's URLs.
	ConsolePath = "/console/"
	// LoginPath asks for credentials even if anonymous requests are admitted.
	LoginPath = ConsolePath + "login"

	maxWebConns  = 1024
	maxBodyBytes = 32 << 20 // handlers set lower limits
)

// ServeWeb takes ownership of ln and serves the console and the API on it. The caller must call Close.
func ServeWeb(ln net.Listener, o WebOptions) *Server {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.RWMutex // handlers hold the read lock
	handler := WebHandler(o)
	s := start(ln, maxWebConns, o.TLS, o.Logger, "web listener failed; the console and the schema registry are unavailable", &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			running.RLock()
			defer running.RUnlock()
			if ctx.Err() == nil {
				handler.ServeHTTP(w, r)
			}
		}),
		BaseContext: func(net.Listener) context.Context { return ctx }, ReadTimeout: 30 * time.Second, WriteTimeout: time.Minute,
		MaxHeaderBytes: 128 << 10, // the URL of a search holds a position for each partition
	})
	s.stopHandlers = sync.OnceFunc(func() {
		cancel()
		running.Lock() // waits for them
		defer running.Unlock()
	})
	return s
}

// WebHandler checks the host, the origin and the credentials of each request, in that order, and then routes it.
func WebHandler(o WebOptions) http.Handler {
	origins := http.NewCrossOriginProtection()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if p := recover(); p == http.ErrAbortHandler {
				panic(p)
			} else if p != nil {
				o.Logger.Error("BUG: recovered from a panic in an HTTP handler", "path", r.URL.Path, "panic", p, "stack",
					string(debug.Stack()))
				refuse(w, r, http.StatusInternalServerError, "internal error; see the broker's log")
			}
		}()
		r = o.withoutPathPrefix(r)
		h := w.Header()
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Referrer-Policy", "same-origin")
		if host := strings.ToLower(hostOf(r.Host)); host != "localhost" && net.ParseIP(host) == nil && !o.Hosts(host) {
			refuse(w, r, http.StatusMisdirectedRequest,
				"unknown host name: use an IP address, an advertised host or a name in the certificate, or add this one to http.hosts")
			return
		}
		if origins.Check(r) != nil || crossOrigin(r) {
			refuse(w, r, http.StatusForbidden, "requests from other web origins are refused")
			return
		}
		caller, err := o.Credentials.authenticate(r)
		if err != nil {
			o.Credentials.challenge(w, r, err)
			return
		}
		r = r.WithContext(WithCaller(r.Context(), caller))
		r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
		o.route(w, r)
	})
}

// withoutPathPrefix returns a request for the console as if the proxy had removed the prefix.
func (o *WebOptions) withoutPathPrefix(r *http.Request) *http.Request {
	if o.PathPrefix == "" || !strings.HasPrefix(r.URL.Path+"/", o.PathPrefix+ConsolePath) {
		return r
	}
	r = r.Clone(r.Context())
	r.URL.Path, r.URL.RawPath = r.URL.Path[len(o.PathPrefix):], strings.TrimPrefix(r.URL.RawPath, o.PathPrefix)
	return r
}

func (o *WebOptions) route(w http.ResponseWriter, r *http.Request) {
	path := r.URL.Path
	browserRoot := (path == "/" || strings.TrimSuffix(path, "/") == o.PathPrefix) && strings.Contains(r.Header.Get("Accept"), "application/xhtml+xml")
	switch {
	case o.Console != nil && (path == LoginPath || path+"/" == ConsolePath || browserRoot):
		http.Redirect(w, r, o.PathPrefix+ConsolePath, http.StatusSeeOther)
	case o.Console != nil && strings.HasPrefix(path, ConsolePath):
		o.Console.ServeHTTP(w, r)
	case strings.HasPrefix(path+"/", ConsolePath):
		refuse(w, r, http.StatusNotFound, "the console is disabled (console.enable)")
	case o.API != nil:
		o.API.ServeHTTP(w, r)
	default:
		refuse(w, r, http.StatusNotFound, "not found; the console is at "+ConsolePath)
	}
}

// crossOrigin reports whether a browser sent the request for a page of another origin, other than by following a link.
// Browsers attach cached Basic credentials to such requests, and another port of localhost is another origin.
func crossOrigin(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return false
	case "": // not a browser, or plaintext off loopback
		origin := r.Header.Get("Origin")
		u, err := url.Parse(origin)
		return origin != "" && (err != nil || u.Host != r.Host)
	}
	return r.Method != http.MethodGet || r.Header.Get("Sec-Fetch-Mode") != "navigate" || r.Header.Get("Sec-Fetch-Dest") != "document"
}

// authenticate identifies the client. Wrong credentials never fall back to a weaker identity. Credentials of a kind
// that no Kafka listener accepts are ignored, since a proxy in front of the broker may have asked for them.
func (c *Credentials) authenticate(r *http.Request) (who Caller, err error) {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // always valid for TCP
	who.Host = peer.Addr().Unmap()
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	switch {
	case strings.EqualFold(scheme, "Basic") && c.Password != nil:
		user, password, _ := r.BasicAuth() // a malformed header fails as an empty user
		who.Mechanism = "PLAIN"
		who.Principal, err = c.Password(r, who.Host, user, password)
	case strings.EqualFold(scheme, "Bearer") && c.Token != nil:
		who.Mechanism = "OAUTHBEARER"
		who.Principal, who.Groups, err = c.Token(r, who.Host, strings.TrimSpace(token))
	case r.TLS != nil && len(r.TLS.VerifiedChains) > 0 && c.Certificate != nil:
		who.Mechanism = "SSL"
		who.Principal, err = c.Certificate(r.TLS)
	case c.Anonymous && (r.URL.Path != LoginPath || c.Password == nil):
		who.Principal = "User:ANONYMOUS"
	default:
		err = errors.New("authentication is required")
	}
	return who, err
}

// challenge tells a client which credentials are accepted.
func (c *Credentials) challenge(w http.ResponseWriter, r *http.Request, err error) {
	var accepted []string
	if c.Password != nil {
		w.Header().Add("WWW-Authenticate", `Basic realm="StreamBus", charset="UTF-8"`)
		accepted = append(accepted, "the name and password of a SASL user")
	}
	if c.Token != nil {
		w.Header().Add("WWW-Authenticate", "Bearer")
		accepted = append(accepted, "an OAuth bearer token")
	}
	if c.Certificate != nil {
		accepted = append(accepted, "a client certificate")
	}
	advice := "use " + strings.Join(accepted, ", or ")
	if accepted == nil {
		advice = "this listener accepts no credentials: add a SASL listener, or use https in web.listeners with an mTLS listener"
	}
	refuse(w, r, http.StatusUnauthorized, err.Error()+"; "+advice)
}

// refuse responds with text for the console, and otherwise in the JSON that schema registry clients expect.
func refuse(w http.ResponseWriter, r *http.Request, status int, message string) {
	if strings.HasPrefix(r.URL.Path+"/", ConsolePath) {
		http.Error(w, message, status)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(map[string]any{"error_code": status, "message": message}) // fails only if the client is gone
}
