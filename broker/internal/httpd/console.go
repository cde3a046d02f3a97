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

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Reason says why a broker is not ready, or what is wrong though it is.
type Reason struct {
	Code    string `json:"code"` // one word: recovering, draining, disk_failed, disk_full, …
	Message string `json:"message"`
}

// Readiness is what /readyz shows.
type Readiness struct {
	Ready    bool           `json:"ready"`
	State    string         `json:"state"`
	Reasons  []Reason       `json:"reasons"` // empty when it is ready and nothing is wrong
	Progress map[string]any `json:"progress,omitempty"`
}

// Source answers the questions. Its methods may be called by any goroutine, from Serve to the end of Close, and must not wait for
// requests or other brokers.
type Source interface {
	// Alive is nil, or why the broker cannot do its work until it is restarted or its disk is repaired.
	Alive() error
	Ready() Readiness
}

// Options configure a Server.
type Options struct {
	Source     Source // required
	Own, Kafka prometheus.Gatherer
	Pprof      bool
	Loopback   bool         // the listener is: other hosts' names are refused (H3)
	Logger     *slog.Logger // required

	TLS   func() *tls.Config       // nil: in the clear. Asked for each connection
	Token Token                    // for all but probes
	Knows func(*http.Request) bool // by a certificate, which does in place of the token; nil: that says nothing
	Hosts func(name string) bool   // by which others may ask, beside addresses, where it is not loopback; nil: any
}

const (
	maxConns      = 128
	maxScrapes    = 4
	scrapeTimeout = 10 * time.Second
	headerBytes   = 16 << 10
)

// Server is a running console.
type Server struct {
	http *http.Server
	ln   net.Listener
	wg   sync.WaitGroup
}

// Serve serves on ln, which it owns from now on. The caller must call Close.
func Serve(ln net.Listener, o Options) *Server {
	write := scrapeTimeout + 5*time.Second
	if o.Pprof {
		write = 2 * time.Minute // a profile of 30 s, and more
	}
	s := &Server{ln: ln, http: &http.Server{
		Handler: Handler(o), ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 10 * time.Second, WriteTimeout: write, IdleTimeout: 30 * time.Second,
		MaxHeaderBytes: headerBytes, ErrorLog: slog.NewLogLogger(o.Logger.Handler(), slog.LevelDebug),
	}}
	var from net.Listener = limited{ln, make(chan struct{}, maxConns)}
	if o.TLS != nil {
		from = tls.NewListener(from, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return o.TLS(), nil }})
	}
	s.wg.Go(func() {
		if err := s.http.Serve(from); !errors.Is(err, http.ErrServerClosed) {
			o.Logger.Error("the HTTP listener has failed; the broker goes on without health and metrics", "err", err)
		}
	})
	return s
}

// Addr is where the server listens.
func (s *Server) Addr() net.Addr { return s.ln.Addr() }

// Close lets answers under way go out until ctx ends, and closes all connections (H5).
func (s *Server) Close(ctx context.Context) error {
	err := s.http.Shutdown(ctx)
	if err != nil {
		err = s.http.Close()
	}
	s.wg.Wait()
	return err
}

// errNoToken is all that a stranger hears of what is wrong: the rest has paths, and names of topics.
var errNoToken = errors.New("this broker is not well; its log says why, and so does this page to who has the token")

// Handler is the console without a listener.
func Handler(o Options) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, r *http.Request) {
		if err := o.Source.Alive(); err != nil {
			if !o.trusts(r) {
				err = errNoToken
			}
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = w.Write([]byte("ok\n")) // whoever is gone needs no answer
	})
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		is := o.Source.Ready()
		if !o.trusts(r) {
			is.Reasons, is.Progress = nil, nil
		}
		ready(w, is)
	})
	mux.Handle("GET /metrics", metrics(o, o.Own))
	mux.Handle("GET /metrics/kafka", metrics(o, o.Kafka))
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		_, _ = w.Write([]byte("/healthz\n/readyz\n/metrics\n/metrics/kafka\n")) // as above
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
	_, _ = w.Write(append(b, '\n')) // whoever is gone needs no answer
}

func metrics(o Options, g prometheus.Gatherer) http.Handler {
	return promhttp.HandlerFor(g, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(o.Logger.Handler(), slog.LevelError), ErrorHandling: promhttp.ContinueOnError,
		MaxRequestsInFlight: maxScrapes, Timeout: scrapeTimeout, EnableOpenMetrics: true,
	})
}

// limited accepts no more connections than room has (H2).
type limited struct {
	net.Listener
	room chan struct{}
}

// Accept implements net.Listener. Beyond the limit a connection is closed as it comes, so that those that are good find room again as
// soon as the deadlines have ended those that are not.
func (l limited) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		select {
		case l.room <- struct{}{}:
			return &counted{Conn: c, room: l.room}, nil
		default:
			_ = c.Close() // nothing was sent or read
		}
	}
}

// counted gives its room back when it is closed.
type counted struct {
	net.Conn
	room chan struct{}
	once sync.Once
}

// Close implements net.Conn.
func (c *counted) Close() error {
	c.once.Do(func() { <-c.room })
	return c.Conn.Close()
}
