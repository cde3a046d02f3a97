package controller

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

const (
	// PropagateTimeout is how long the controller waits for a live broker to apply a change. A silent one is fenced
	// sooner.
	PropagateTimeout = 5 * time.Second
	// laggardTimeout replaces it for a broker that timed out before. Its disk may be full, and an operator who deletes
	// topics to free space must not wait for it each time.
	laggardTimeout = 100 * time.Millisecond
	// producerIDsTimeout bounds the wait for a new block of producer IDs, so that a stalled broker keeps no producer from starting.
	producerIDsTimeout = 300 * time.Millisecond
)

// propagation tracks how much of the metadata each broker has applied.
type propagation struct {
	mu      sync.Mutex
	brokers map[int32]Applied
}

// Applied is the progress of one broker incarnation.
type Applied struct {
	Index   uint64 // it acts on metadata at least this new
	Lagging bool   // the last wait for it timed out
	epoch   int64
}

// Propagate returns when all unfenced brokers act on the current metadata. A change commits on a majority of voters, but
// the client's next request may go to any broker, and a lagging one would admit a deleted user or report the replicas
// from before a reassignment. Propagate skips brokers that lag, get fenced, or are too old to respond.
func (c *Controller) Propagate(ctx context.Context) {
	i := c.o.Store.Image()
	var wg sync.WaitGroup
	for id, b := range i.Registered {
		if applied := c.AppliedBy(b); id != c.peers.Node && !b.Fenced && applied.Index < i.Index() {
			wg.Go(func() { c.awaitBroker(ctx, b, i.Index(), applied.Lagging) })
		}
	}
	wg.Wait()
}

func (c *Controller) awaitBroker(ctx context.Context, b *meta.Broker, index uint64, lagging bool) {
	timeout := PropagateTimeout
	if lagging {
		timeout = laggardTimeout
	}
	call, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := c.peers.Call(call, b, rpc.CallAwaitIndex, rpc.MetadataIndex{Index: index})
	switch {
	case err == nil:
		c.propagation.set(b, Applied{Index: index})
	case ctx.Err() == nil && errors.Is(call.Err(), context.DeadlineExceeded):
		if !lagging {
			c.o.Logger.Warn("a broker is slow to apply metadata, so its clients see changes late; check its disk and its log",
				"broker", b.ID, "waited", timeout)
		}
		c.propagation.set(b, Applied{Lagging: true})
	}
}

// AppliedBy returns what Propagate has learned about a broker.
func (c *Controller) AppliedBy(b *meta.Broker) Applied {
	p := &c.propagation
	p.mu.Lock()
	defer p.mu.Unlock()
	if a := p.brokers[b.ID]; a.epoch == b.Epoch {
		return a
	}
	return Applied{}
}

// set may overwrite a newer result with an older one, which costs one more call.
func (p *propagation) set(b *meta.Broker, a Applied) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.brokers == nil {
		p.brokers = map[int32]Applied{}
	}
	a.epoch = b.Epoch
	p.brokers[b.ID] = a
}
