package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/base/problem"
)

// Session serves the requests of one connection. The reader calls Serve for one request at a time. The writer calls
// Finish, unless the Pending is an Inliner.
type Session interface {
	// Serve starts a request. It may wait for earlier requests, which also delays later ones. The buffer is valid only
	// during the call, unless retained. A nil Pending means that there is no response. An error is logged and closes
	// the connection.
	Serve(ctx context.Context, buf *RequestBuffer) (Pending, error)
}

// Muter is a Session that can throttle its client: responses are sent, but no request is read for a while (KIP-219).
type Muter interface {
	// Muted returns the remaining throttle time, or at most 0 if there is none. The reader calls it before each
	// request, and waits no longer than Options.IdleTimeout.
	Muted() time.Duration
}

// Ender is a Session that is told when its connection has ended.
type Ender interface {
	// End is called by the reader, after every Pending has finished.
	End()
}

// Pending is a response that may not be ready yet.
type Pending interface {
	// Ready reports whether Finish would not wait. Ready responses share a write.
	Ready() bool
	// Finish waits for the response or for ctx to end, builds the response in o, and releases the Pending's resources.
	// It is always called exactly once, with a cancelled ctx if the connection is closed. An error closes the
	// connection.
	Finish(ctx context.Context, o *Out) error
}

// Options configure a Server. Zero values select the defaults.
type Options struct {
	MaxRequestBytes int           // default 100 MiB
	MaxConns        int           // default 10,000
	MaxConnsPerIP   int           // default: MaxConns
	InFlight        int           // requests per connection; default 64
	BudgetBytes     int64         // for in-flight requests of all connections; default 512 MiB
	IdleTimeout     time.Duration // without a request or a pending response; default 10 min
	BodyTimeout     time.Duration // for each 64 KiB of a request, while other requests wait for memory; default 30 s
	WriteTimeout    time.Duration // per write step; default 30 s
	Logger          *slog.Logger  // default: discard
	// OnRefused is told why a client's connection was refused or closed. It must not block. Default: nothing.
	OnRefused func(listener, ip, why string)
	Refusals  *problem.Refusals // is told when a limit that all clients share is reached; may be nil

	SocketBytes int64 // for the kernel's buffers of all connections (L10); default: unlimited

	inlineWait time.Duration // replaces MaxInlineWait in tests
}

func (o *Options) defaults() {
	setDefault(&o.MaxRequestBytes, 100<<20)
	setDefault(&o.MaxConns, 10_000)
	setDefault(&o.MaxConnsPerIP, o.MaxConns)
	setDefault(&o.InFlight, 64)
	setDefault(&o.BudgetBytes, 512<<20)
	setDefault(&o.IdleTimeout, 10*time.Minute)
	setDefault(&o.BodyTimeout, 30*time.Second)
	setDefault(&o.WriteTimeout, 30*time.Second)
	if o.OnRefused == nil {
		o.OnRefused = func(_, _, _ string) {}
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

func setDefault[T int | int64 | time.Duration](p *T, v T) {
	if *p == 0 {
		*p = v
	}
}

// Server serves the connections of all listeners.
type Server struct {
	o         Options
	listeners []*acceptor
	budget    *requestBudget
	scratch   scratch
	warnings  logLimiter
	ctx       context.Context // parent of all connections' contexts
	cancel    context.CancelCauseFunc
	wg        sync.WaitGroup
	limits    atomic.Pointer[Limits]
	inline    atomic.Int32 // connections that wait for an inline response

	socketBytes atomic.Int64 // in the kernel's buffers, at the last sample

	accepting context.Context // ends when the server drains
	drained   context.CancelFunc

	// Sent counts response bytes, Received request bytes, and Panics recovered panics (L4). Accepted counts all incoming
	// connections, and Refused those that were closed because of a limit.
	Sent     Counters
	Received atomic.Int64
	Panics   atomic.Int64
	Accepted atomic.Int64
	Refused  atomic.Int64

	mu              sync.Mutex
	conns           map[*conn]struct{}
	perIP           fair.Ledger // conns by address
	unauthenticated fair.Ledger // those that have yet to authenticate
	delayed         fair.Ledger // connections that wait for their rate, and are not in conns
	draining        bool
}

// ErrShutdown is the cause of a connection's context when the server shuts down.
var ErrShutdown = errors.New("the broker is shutting down")

// Serve starts accepting on the listeners, of which there must be at least one. The caller must call Shutdown.
func Serve(listeners []Listener, o Options) *Server {
	o.defaults()
	s := &Server{o: o, budget: newRequestBudget(o.BudgetBytes), conns: map[*conn]struct{}{}}
	s.warnings.log = o.Logger
	s.scratch.size = o.BudgetBytes / 16
	s.SetLimits(Limits{Conns: o.MaxConns, ConnsPerIP: o.MaxConnsPerIP})
	s.accepting, s.drained = context.WithCancel(context.Background())
	s.ctx, s.cancel = context.WithCancelCause(context.Background())

	if o.SocketBytes > 0 {
		s.wg.Go(s.watchSockets)
	}
	for _, d := range listeners {
		s.listeners = append(s.listeners, &acceptor{Listener: d})
	}

	for _, d := range s.listeners {
		s.wg.Go(func() { s.accept(d) })
	}
	return s
}

// Addr returns the first listener's address.
func (s *Server) Addr() net.Addr { return s.listeners[0].Socket.Addr() }

// Conns returns the number of open connections.
func (s *Server) Conns() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// Disconnect closes all open connections. The server goes on accepting new ones.
func (s *Server) Disconnect() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.close()
	}
}

// DisconnectTLS closes the TLS connections for which match returns true.
func (s *Server) DisconnectTLS(match func(*tls.ConnectionState) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		if state := c.secured.Load(); state != nil && match(state) {
			c.close()
		}
	}
}

// Drain stops accepting connections and reading requests. Pending responses are still sent. It does not wait, and
// returns the errors from closing the listeners.
func (s *Server) Drain() (err error) {
	s.mu.Lock()
	again := s.draining
	s.draining = true
	s.drained()
	for c := range s.conns {
		c.drain()
	}
	s.mu.Unlock()
	if again {
		return nil
	}

	for _, d := range s.listeners {
		// The socket's creator may have closed it first.
		if e := d.Socket.Close(); !errors.Is(e, net.ErrClosed) {
			err = errors.Join(err, e)
		}
	}
	return err
}

// Shutdown drains, sends pending responses until ctx ends, then closes all connections and waits for every goroutine
// (L6). It does not interrupt a waiting Pending before ctx ends.
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.Drain()
	done := make(chan struct{})
	go func() {
		s.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-ctx.Done():
	}

	s.cancel(ErrShutdown)
	s.mu.Lock()
	for c := range s.conns {
		c.close()
	}
	s.mu.Unlock()
	<-done
	return err
}
