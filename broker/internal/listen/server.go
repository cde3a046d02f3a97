package listen

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Session answers the requests of one connection. Serve is called by the connection's reader, for one request after the
// other; Finish by its writer, unless the Pending is an Inliner.
type Session interface {
	// Serve begins a request; it may wait for those before it, and then the connection's next ones wait, too. The frame is
	// valid during the call; Retain makes it last. A nil Pending is a request without a response. An error closes the
	// connection, with one log line.
	Serve(ctx context.Context, f *Frame) (Pending, error)
}

// Muter is a Session that may have its client held up: answered, but not listened to for a while (KIP-219).
type Muter interface {
	// Muted is for how much longer no request is to be begun; 0 or less: not at all. The connection's reader asks before each
	// request, and waits no longer than Options.IdleTimeout.
	Muted() time.Duration
}

// Pending is a response that may not be ready yet.
type Pending interface {
	// Ready says that Finish would not wait. Responses that are ready share a write.
	Ready() bool
	// Finish waits until the response is known, or ctx ends, and builds it in o. It is called once whatever happens, with ctx
	// ended when the connection is gone, and lets go of all that the Pending holds. An error closes the connection.
	Finish(ctx context.Context, o *Out) error
}

// Options configure a Server. Zero values mean the defaults given.
type Options struct {
	MaxRequestBytes int           // default 100 MiB
	MaxConns        int           // default 10,000
	MaxConnsPerIP   int           // default: MaxConns
	InFlight        int           // requests of one connection; default 64
	BudgetBytes     int64         // of requests in work, over all connections; default 512 MiB
	IdleTimeout     time.Duration // without a request or a pending answer; default 10 min
	HeaderTimeout   time.Duration // from a frame's first byte to its fourth; default 10 s
	BodyTimeout     time.Duration // for a piece of a frame, of a MiB at most; a second more per 128 KiB; default 30 s
	WriteTimeout    time.Duration // for a step of a response to be taken; default 30 s
	Logger          *slog.Logger  // default: discard
}

func (o *Options) defaults() {
	setDefault(&o.MaxRequestBytes, 100<<20)
	setDefault(&o.MaxConns, 10_000)
	setDefault(&o.MaxConnsPerIP, o.MaxConns)
	setDefault(&o.InFlight, 64)
	setDefault(&o.BudgetBytes, 512<<20)
	setDefault(&o.IdleTimeout, 10*time.Minute)
	setDefault(&o.HeaderTimeout, 10*time.Second)
	setDefault(&o.BodyTimeout, 30*time.Second)
	setDefault(&o.WriteTimeout, 30*time.Second)
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
}

func setDefault[T int | int64 | time.Duration](p *T, v T) {
	if *p == 0 {
		*p = v
	}
}

// Server serves the connections of all doors.
type Server struct {
	o       Options
	doors   []*door
	room    *room
	scratch scratch
	lines   limiter
	ctx     context.Context // of all connections
	cancel  context.CancelCauseFunc
	wg      sync.WaitGroup
	limits  atomic.Pointer[Limits]
	inline  atomic.Int32 // connections that wait for an inline response

	accepting context.Context // ends when the server drains
	drained   context.CancelFunc

	// Sent counts what left, Received the bytes of frames; Panics the panics contained (L4); Accepted the connections that came, Refused
	// those of them that were closed for the limits.
	Sent     Counters
	Received atomic.Int64
	Panics   atomic.Int64
	Accepted atomic.Int64
	Refused  atomic.Int64

	mu        sync.Mutex
	conns     map[*conn]struct{}
	perIP     map[string]int
	strangers int
	draining  bool
}

// ErrShutdown is why connections end when the server does.
var ErrShutdown = errors.New("the broker is shutting down")

// Serve begins to accept at the doors, of which there is at least one. The caller must call Shutdown.
func Serve(doors []Door, o Options) *Server {
	o.defaults()
	s := &Server{o: o, room: newRoom(o.BudgetBytes), conns: map[*conn]struct{}{}, perIP: map[string]int{}}
	s.lines.log, s.scratch.size = o.Logger, o.BudgetBytes/16
	s.SetLimits(Limits{Conns: o.MaxConns, ConnsPerIP: o.MaxConnsPerIP})
	s.accepting, s.drained = context.WithCancel(context.Background())
	s.ctx, s.cancel = context.WithCancelCause(context.Background())
	for _, d := range doors {
		s.doors = append(s.doors, &door{Door: d})
	}
	for _, d := range s.doors {
		s.wg.Go(func() { s.accept(d) })
	}
	return s
}

// Addr is where the first door is.
func (s *Server) Addr() net.Addr { return s.doors[0].Listener.Addr() }

// Conns is how many connections are open.
func (s *Server) Conns() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.conns)
}

// Drain stops accepting and reading; what was begun is still answered. It does not wait. The error is the listeners'.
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
	for _, d := range s.doors {
		if e := d.Listener.Close(); !errors.Is(e, net.ErrClosed) { // whoever opened it may have been faster
			err = errors.Join(err, e)
		}
	}
	return err
}

// Shutdown drains, lets the responses under way go out until ctx ends, then closes all connections and waits for every
// goroutine (L6). What pendings wait for must end by itself, or they go on until ctx ends.
func (s *Server) Shutdown(ctx context.Context) error {
	err := s.Drain()
	done := make(chan struct{})
	go func() { // ends when the connections have; waited for below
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
