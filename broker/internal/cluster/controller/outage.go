package controller

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/internal/sleep"
)

// fenceOutage fences all brokers that stopped together with this one: see decisions.AfterOutage. Errors: those of
// meta.Store.Decide.
func (c *Controller) fenceOutage(ctx context.Context) error {
	c.outage.Lock()
	defer c.outage.Unlock()
	i := c.o.Store.Image()
	if !decisions.AfterOutage(i, c.peers.Node, c.peers.Incarnation) {
		return nil
	}
	stopped := []int32{c.peers.Node}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for id, b := range i.Registered {
		if id == c.peers.Node || b.Fenced {
			continue
		}
		wg.Go(func() {
			if !c.stillRuns(ctx, b) {
				mu.Lock()
				defer mu.Unlock()
				stopped = append(stopped, id)
			}
		})
	}
	wg.Wait()
	slices.Sort(stopped)
	changed, err := c.decide(ctx, "brokers stopped together", func(r decisions.Policy, now *meta.Image) ([]meta.Change, error) {
		return r.FenceOutage(i, now, stopped), nil
	})
	if changed {
		c.o.Logger.Info("fenced the brokers that stopped together with this one", "brokers", stopped)
	}
	return err
}

// stillRuns reports whether the registered incarnation of a broker responds within a session timeout.
func (c *Controller) stillRuns(ctx context.Context, b *meta.Broker) bool {
	ctx, cancel := context.WithTimeout(ctx, c.o.Session+decisions.ReconnectGrace)
	defer cancel()
	for {
		g, err := c.peers.Greet(ctx, c.peers.Target(transport.MemberOf(b.Directory)))
		if err == nil {
			return g.Incarnation == b.Incarnation
		}
		if errors.Is(err, transport.ErrRefused) || errors.Is(err, transport.ErrWrongBroker) || sleep.For(ctx, peers.RetryBackoff) != nil {
			return false
		}
	}
}
