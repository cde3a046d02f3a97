package httpd

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/base/sockets"
)

// Reason explains why a broker is not ready, or is ready but degraded.
type Reason struct {
	Code    string `json:"code"` // one word: recovering, draining, disk_failed, disk_full, …
	Message string `json:"message"`
}

// Readiness is the body of /readyz.
type Readiness struct {
	Ready    bool           `json:"ready"`
	State    string         `json:"state"`
	Reasons  []Reason       `json:"reasons"` // empty when the broker is ready and healthy
	Progress map[string]any `json:"progress,omitempty"`
}

// Source supplies the probe results. Its methods are called concurrently from Serve until Close returns, and must not
// wait for requests or other brokers.
type Source interface {
	// Alive returns nil, or the error that stops the broker until it is restarted or its disk is repaired.
	Alive() error
	Ready() Readiness
}

// Options configure a Server.
type Options struct {
	Source        Source // required
	Native, Kafka Metrics
	Pprof         bool
	Loopback      bool         // the listener is on loopback: reject other host names (H3)
	Logger        *slog.Logger // required

	TLS            func() *tls.Config       // called for each connection; nil means plaintext
	Token          Token                    // required for everything but probes
	CertAuthorized func(*http.Request) bool // accepts a client certificate in place of the token; may be nil
	Hosts          func(name string) bool   // allowed host names off loopback; nil allows any
}

const (
	maxConns    = 128
	headerBytes = 16 << 10
)

// Server is a running HTTP server.
type Server struct {
	http *http.Server
	ln   net.Listener
	wg   sync.WaitGroup

	stopHandlers func() // cancels requests and waits for their handlers, which may be reading logs; may be nil
}

// Serve takes ownership of ln and serves on it. The caller must call Close.
func Serve(ln net.Listener, o Options) *Server {
	write := scrapeTimeout
	if o.Pprof {
		write = 2 * time.Minute // a CPU profile takes 30 s or more
	}
	return start(ln, maxConns, o.TLS, o.Logger, "HTTP listener failed; health probes and metrics are unavailable",
		&http.Server{Handler: Handler(o), ReadTimeout: 10 * time.Second, WriteTimeout: write})
}

// start runs h on ln with the limits that both listeners share. failure is the log message if the listener fails.
func start(ln net.Listener, conns int, config func() *tls.Config, log *slog.Logger, failure string, h *http.Server) *Server {
	h.ReadHeaderTimeout, h.IdleTimeout, h.MaxHeaderBytes = 5*time.Second, 30*time.Second, max(h.MaxHeaderBytes, headerBytes)
	h.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelDebug)
	s := &Server{ln: ln, http: h}
	var from net.Listener = limitListener{ln, fair.NewSlots(conns)}
	if config != nil {
		from = tls.NewListener(from,
			&tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return config(), nil }})
	}
	s.wg.Go(func() {
		if err := h.Serve(from); !errors.Is(err, http.ErrServerClosed) {
			log.Error(failure, "err", err)
		}
	})
	return s
}

// Addr returns the listening address.
func (s *Server) Addr() net.Addr { return s.ln.Addr() }

// Close waits for responses in flight until ctx ends, then closes all connections (H5).
func (s *Server) Close(ctx context.Context) error {
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = s.http.Close()
	}
	if s.stopHandlers != nil {
		s.stopHandlers()
	}
	s.wg.Wait()
	return err
}

// errNoToken replaces the real error, which may contain paths and topic names, for unauthenticated clients.
var errNoToken = errors.New("broker is unhealthy; see its log, or repeat this request with the token for details")

// Handler returns the handler of all routes.
func Handler(o Options) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, r *http.Request) {
		if err := o.Source.Alive(); err != nil {
			if !o.authorized(r) {
				err = errNoToken
			}
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = w.Write([]byte("ok\n")) // fails only if the client is gone
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		is := o.Source.Ready()
		if !o.authorized(r) {
			is.Reasons, is.Progress = nil, nil
		}
		ready(w, is)
	})
	mux.Handle("GET /metrics", newScraper(o.Native, o.Logger))
	index := "/healthz\n/readyz\n/metrics\n"
	if o.Kafka != nil { // a mirror has none
		mux.Handle("GET /metrics/kafka", newScraper(o.Kafka, o.Logger))
		index += "/metrics/kafka\n"
	}
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = w.Write([]byte(index)) // as above
	})
	if o.Pprof {
		mux.HandleFunc("GET /debug/pprof/", pprof.Index)
		mux.HandleFunc("GET /debug/pprof/profile", pprof.Profile)
		mux.HandleFunc("GET /debug/pprof/trace", pprof.Trace)
		mux.HandleFunc("GET /debug/pprof/symbol", pprof.Symbol)
	}
	return guard(o, mux)
}

func ready(w http.ResponseWriter, r Readiness) {
	if r.Reasons == nil {
		r.Reasons = []Reason{}
	}
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if !r.Ready {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = w.Write(append(b, '\n')) // fails only if the client is gone
}

// limitListener caps the number of open connections (H2), with a reserve for other addresses.
type limitListener struct {
	net.Listener
	slots *fair.Slots
}

// Accept implements net.Listener. It closes connections over the limit immediately, so that no backlog delays good
// clients once the timeouts have freed slots.
func (l limitListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		remote := sockets.ClientAddr(l.Listener, c)
		if host := hostOf(remote.String()); l.slots.TryAcquire(host) {
			if tcp, ok := c.(*net.TCPConn); ok {
				sockets.LimitUnsent(tcp, 64<<10) // An unread response must not sit in the kernel's memory.
			}
			return &limitConn{Conn: c, slots: l.slots, remote: remote, host: host}, nil
		}
		_ = c.Close() // nothing was sent or read
	}
}

// limitConn releases its slot when it is closed.
type limitConn struct {
	net.Conn
	slots  *fair.Slots
	remote net.Addr
	host   string
	once   sync.Once
}

// RemoteAddr implements net.Conn.
func (c *limitConn) RemoteAddr() net.Addr { return c.remote }

// Close implements net.Conn.
func (c *limitConn) Close() error {
	c.once.Do(func() { c.slots.Release(c.host) })
	return c.Conn.Close()
}
