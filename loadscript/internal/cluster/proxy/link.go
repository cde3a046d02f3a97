package proxy

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// The limits of X2.
const (
	chunkSize   = 32 << 10
	queueLen    = 512
	maxConns    = 4096
	maxLinks    = 1000
	dialTimeout = 10 * time.Second
)

// retryDelay is the backoff after a failure to listen or accept.
const retryDelay = 10 * time.Millisecond

// Link is a listener that forwards its connections to one address.
type Link struct {
	Flow     string // for a Front's link, the client's name, such as "produce:orders"
	From, To int32  // broker IDs of an inter-broker link; otherwise -1
	Upstream string // host:port that it dials

	net      *Net
	front    *Front // nil if responses are not rewritten
	addr     *net.TCPAddr
	ln       net.Listener // guarded by the net's mu; nil while connections are refused
	up, down direction
	limit    chan struct{} // semaphore for maxConns
}

// Addr returns the host:port on which the link listens.
func (l *Link) Addr() string { return l.addr.String() }

// Traffic returns the link's totals for both directions.
func (l *Link) Traffic() Traffic {
	return Traffic{
		Frames: l.up.frames.Load() + l.down.frames.Load(), Bytes: l.up.bytes.Load() + l.down.bytes.Load(),
		Stalls: l.up.stalls.Load() + l.down.stalls.Load(),
	}
}

// Traffic counts what a link has forwarded.
type Traffic struct {
	Frames, Bytes int64
	Stalls        int64 // chunks delayed by a simulated retransmission
}

// direction is one direction of a link, shared by all its connections.
type direction struct {
	state                 atomic.Pointer[state]
	frames, bytes, stalls atomic.Int64

	mu     sync.Mutex
	shaper shaper // guarded by mu
}

// state is the active effect. It is immutable.
type state struct {
	Effect
	changed chan struct{} // closed when the state is replaced
}

// set activates an effect.
func (a *direction) set(e Effect) {
	old := a.state.Swap(&state{Effect: e, changed: make(chan struct{})})
	if old != nil {
		close(old.changed)
	}
}

// due returns when n bytes sent now may arrive. The zero time means at once.
func (a *direction) due(n int) time.Time {
	e := a.state.Load().Effect
	a.bytes.Add(int64(n))
	if e.Delay == 0 && e.Jitter == 0 && e.Loss == 0 && e.Bandwidth == 0 {
		return time.Time{}
	}
	a.mu.Lock()
	at, stalled := a.shaper.due(time.Now(), n, e)
	a.mu.Unlock()
	if stalled {
		a.stalls.Add(1)
	}
	return at
}

// open waits until the direction is not held.
func (a *direction) open(ctx context.Context) error {
	for {
		s := a.state.Load()
		if !s.Hold {
			return nil
		}
		select {
		case <-s.changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// maxChunk limits the size of a write, so that a slow link delivers smoothly rather than in bursts.
func (a *direction) maxChunk() int {
	if b := a.state.Load().Bandwidth; b > 0 {
		return min(chunkSize, max(segmentSize, int(b/20)))
	}
	return chunkSize
}

// refuse closes the listener, so that new connections are refused. The caller holds the net's lock.
func (l *Link) refuse() {
	if l.ln != nil {
		_ = l.ln.Close() // a listener has no data to lose
		l.ln = nil
	}
}

// serve accepts until the listener is closed.
func (l *Link) serve(ln net.Listener) {
	for {
		c, err := ln.Accept()
		if err != nil {
			if l.net.ctx.Err() != nil || errors.Is(err, net.ErrClosed) {
				return
			}
			_ = pace.Sleep(l.net.ctx, retryDelay) // usually out of file descriptors
			continue
		}
		select {
		case l.limit <- struct{}{}:
			l.net.wg.Go(func() {
				defer func() { <-l.limit }()
				l.connect(c)
			})
		default:
			reset(c)
		}
	}
}

// connect dials upstream for a new connection and forwards bytes until both sides are done. The kernel has already
// accepted the client, so a failed connect appears to it as silence or a reset.
func (l *Link) connect(client net.Conn) {
	ctx, cancel := context.WithCancel(l.net.ctx)
	defer cancel()
	if errors.Join(l.up.open(ctx), l.down.open(ctx)) != nil { // a held link blocks the handshake
		reset(client)
		return
	}
	handshake := l.up.state.Load().Delay + l.down.state.Load().Delay
	if handshake > 0 && pace.Sleep(ctx, handshake) != nil {
		reset(client)
		return
	}
	dialling, stop := context.WithTimeout(ctx, dialTimeout)
	c, err := l.net.dial(dialling, "tcp", l.Upstream)
	stop()
	if err != nil {
		reset(client)
		return
	}
	newSession(ctx, cancel, l, client, c).run()
}

// reset aborts a connection with a TCP RST.
func reset(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetLinger(0)
	}
	_ = c.Close()
}

// Rule is an effect on some links of a net.
type Rule struct {
	Match    func(*Link) bool // must be pure and fast, because it runs under the net's lock
	Up, Down Effect
	Dead     bool // the upstream is down: refuse new connections, unless the link is held and would block the RST
}

// Net is a set of links and the rules that apply to them.
type Net struct {
	dial   Dial
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	links []*Link
	rules []*Rule
}

// Dial connects to an upstream. If the upstream uses TLS, Dial provides it, because the proxy must see plaintext
// frames.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// NewNet returns an empty net whose links connect with dial, or over TCP if dial is nil. The caller must close it.
func NewNet(dial Dial) *Net {
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	n := &Net{dial: dial}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	return n
}

// ErrTooMany means that a net already has maxLinks links.
var ErrTooMany = errors.New("proxy: too many links")

// Between adds a link for connections from broker from to broker to. It listens on listen (host:port).
func (n *Net) Between(from, to int32, listen, upstream string) (*Link, error) {
	return n.add(&Link{From: from, To: to, Upstream: upstream}, listen)
}

func (n *Net) add(l *Link, listen string) (*Link, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if len(n.links) >= maxLinks {
		return nil, ErrTooMany
	}
	if n.ctx.Err() != nil {
		return nil, net.ErrClosed
	}
	ln, err := net.Listen("tcp", listen)
	if err != nil {
		return nil, err
	}
	l.net, l.addr, l.limit = n, ln.Addr().(*net.TCPAddr), make(chan struct{}, maxConns)
	for _, a := range []*direction{&l.up, &l.down} {
		a.shaper.rng = rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	}
	n.links = append(n.links, l)
	l.ln = ln
	n.refresh(l)
	n.wg.Go(func() { l.serve(ln) })
	return l, nil
}

// Links returns the current links.
func (n *Net) Links() []*Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.links)
}

// Apply activates rules until undo is called (X4). undo is idempotent.
func (n *Net) Apply(rules ...Rule) (undo func()) {
	var mine []*Rule
	for _, r := range rules {
		mine = append(mine, &r)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.rules = append(n.rules, mine...)
	n.refreshAll()
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.rules = slices.DeleteFunc(n.rules, func(r *Rule) bool { return slices.Contains(mine, r) })
		n.refreshAll()
	}
}

func (n *Net) refreshAll() {
	for _, l := range n.links {
		n.refresh(l)
	}
}

// refresh recomputes a link's effects from the rules. The caller holds the lock.
func (n *Net) refresh(l *Link) {
	var up, down Effect
	dead := false
	for _, r := range n.rules {
		if r.Match(l) {
			up, down, dead = up.and(r.Up), down.and(r.Down), dead || r.Dead
		}
	}
	for _, a := range []struct {
		dir *direction
		e   Effect
	}{{&l.up, up}, {&l.down, down}} {
		if s := a.dir.state.Load(); s == nil || s.Effect != a.e {
			a.dir.set(a.e)
		}
	}
	if dead && !up.Hold && !down.Hold {
		l.refuse()
	} else if l.ln == nil && n.ctx.Err() == nil {
		n.reopen(l)
	}
}

// reopen makes a link listen again, retrying until its address is free. The caller holds the lock.
func (n *Net) reopen(l *Link) {
	if ln, err := net.ListenTCP("tcp", l.addr); err == nil {
		l.ln = ln
		n.wg.Go(func() { l.serve(ln) })
		return
	}
	n.wg.Go(func() {
		if pace.Sleep(n.ctx, retryDelay) == nil {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.refresh(l)
		}
	})
}

// Close ends all links and connections, and waits for them (X5).
func (n *Net) Close() {
	n.mu.Lock()
	n.cancel()
	for _, l := range n.links {
		l.refuse()
	}
	n.mu.Unlock()
	n.wg.Wait()
}
