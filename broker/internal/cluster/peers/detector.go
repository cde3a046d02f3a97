package peers

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
)

// Detector suspects a broker of having failed when a connection to it breaks and no new one succeeds. This broker knows
// that before the controller elects new leaders, and keeps clients away from the suspect meanwhile. It is safe for
// concurrent use.
type Detector struct {
	peers  *Peers
	onExit func(broker int32)
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu       sync.Mutex
	suspects map[int32]suspicion
	probes   map[int32]*probe
	index    uint64 // of the newest metadata that a probed broker had
}

type suspicion struct {
	epoch  int64 // of the broker; a new registration clears the suspicion
	since  time.Time
	exited bool // a connection was refused
}

// probe is the state of probing one broker. Callers that arrive during a probe share the next one.
type probe struct {
	running bool
	next    chan struct{} // closed when the next probe ends; nil if no caller waits for one
}

// NewDetector returns a Detector, which the caller must close. It calls onExit when a broker's process has exited.
func NewDetector(p *Peers, onExit func(broker int32)) *Detector {
	d := &Detector{peers: p, onExit: onExit, suspects: map[int32]suspicion{}, probes: map[int32]*probe{}}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// Close stops the probes.
func (d *Detector) Close() {
	d.mu.Lock()
	d.cancel()
	d.mu.Unlock()
	d.wg.Wait()
}

// Failed records that a connection to a broker broke or could not be made.
func (d *Detector) Failed(broker int32, err error) {
	b := d.peers.o.Store.Image().Registered[broker]
	if b == nil || b.Fenced {
		return
	}
	d.mu.Lock()
	s := d.suspects[broker]
	if s.epoch != b.Epoch {
		s = suspicion{epoch: b.Epoch, since: time.Now()}
	}
	exited := errors.Is(err, transport.ErrRefused) && !s.exited
	s.exited = s.exited || exited
	d.suspects[broker] = s
	d.mu.Unlock()
	if exited {
		d.onExit(broker)
	}
}

// Reached records that a broker has responded.
func (d *Detector) Reached(broker int32) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.suspects, broker)
}

// Suspected reports whether clients should not be sent to a broker. That lasts for one session timeout: by then the
// broker is fenced, or only this broker cannot reach it.
func (d *Detector) Suspected(broker int32) bool {
	s := d.suspicionOf(broker)
	return s.epoch != 0 && time.Since(s.since) < d.peers.o.Session
}

// Exited reports whether the registered incarnation of a broker is known to have exited.
func (d *Detector) Exited(broker int32) bool { return d.suspicionOf(broker).exited }

func (d *Detector) suspicionOf(broker int32) suspicion {
	d.mu.Lock()
	s, ok := d.suspects[broker]
	d.mu.Unlock()
	if ok {
		if b := d.peers.o.Store.Image().Registered[broker]; b != nil && b.Epoch == s.epoch {
			return s
		}
	}
	return suspicion{}
}

// Probe returns when a broker has responded to a greeting sent after the call, or is Suspected, or ctx ends. A client
// that looks for a new leader may arrive before this broker has noticed the failure, so only a fresh response counts.
func (d *Detector) Probe(ctx context.Context, broker int32) {
	d.mu.Lock()
	p := d.probes[broker]
	if p == nil {
		p = &probe{}
		d.probes[broker] = p
	}
	if p.next == nil {
		p.next = make(chan struct{})
	}
	done := p.next
	if !p.running && d.ctx.Err() == nil {
		p.running = true
		d.wg.Go(func() { d.runProbes(broker, p) })
	}
	d.mu.Unlock()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// runProbes probes a broker for as long as callers wait.
func (d *Detector) runProbes(broker int32, p *probe) {
	for {
		d.mu.Lock()
		done := p.next
		p.next, p.running = nil, done != nil
		d.mu.Unlock()
		if done == nil {
			return
		}
		if b := d.peers.o.Store.Image().Registered[broker]; b != nil {
			d.probeOnce(b)
		}
		close(done)
	}
}

func (d *Detector) probeOnce(b *meta.Broker) {
	g, err := d.peers.Greet(d.ctx, transport.TargetOf(b))
	if err != nil {
		d.Failed(b.ID, err)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.suspects, b.ID)
	d.index = max(d.index, g.Index)
}

func (d *Detector) awaitProbedIndex(ctx context.Context) error {
	d.mu.Lock()
	index := d.index
	d.mu.Unlock()
	return d.peers.o.Store.Await(ctx, index)
}

// CatchUp returns when the local metadata is as new as the controller's was at the call, so that it has all that a
// client may have learned from another broker. It also returns when ctx ends or there is no controller.
func (d *Detector) CatchUp(ctx context.Context) {
	id := d.peers.ControllerID()
	if id == meta.NoBroker || id == d.peers.Node {
		return
	}
	d.Probe(ctx, id)
	_ = d.awaitProbedIndex(ctx)
}

// CaughtUpWith reports whether the local metadata is as new as that of the brokers was at the call. It reports false if
// one of them does not respond, unless that one has exited.
func (d *Detector) CaughtUpWith(ctx context.Context, brokers []int32) bool {
	var wg sync.WaitGroup
	for _, id := range brokers {
		if id != d.peers.Node {
			wg.Go(func() { d.Probe(ctx, id) })
		}
	}
	wg.Wait()
	silent := func(id int32) bool { s := d.suspicionOf(id); return s.epoch != 0 && !s.exited }
	return ctx.Err() == nil && !slices.ContainsFunc(brokers, silent) && d.awaitProbedIndex(ctx) == nil
}
