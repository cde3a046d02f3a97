package web

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/streambus/streambus/broker/internal/console/observe"
)

// watchedCluster makes one request wait only once for a broker that hangs but is not yet fenced.
type watchedCluster struct {
	observe.Cluster
	onTimeout func()
	timedOut  sync.Map // its keys are broker IDs
}

// Ask implements observe.Cluster.
func (c *watchedCluster) Ask(ctx context.Context, broker int32, q *observe.Query) (*observe.Report, error) {
	if c.hangs(broker) {
		return nil, observe.ErrNoResponse
	}
	report, err := c.Cluster.Ask(ctx, broker, q)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		c.timedOut.Store(broker, true)
		c.onTimeout()
	}
	return report, err
}

func (c *watchedCluster) hangs(broker int32) bool {
	_, ok := c.timedOut.Load(broker)
	return ok
}

// observer returns what the Kafka protocol cannot, as far as the user may see it.
func (r *request) observer() observe.Client { return observe.Client{Cluster: r.cluster} }

// warnMissing says which brokers' data the page lacks (W9).
func (r *request) warnMissing(missing []observe.Missing) {
	for _, m := range missing {
		r.warn(statusError{text: fmt.Sprintf("This page lacks the data of broker %d: %s.", m.Broker, m.Reason)})
	}
}

// warnOptional is warn for a call that used r.optional. If that was cancelled, warnMissing gives the reason.
func (r *request) warnOptional(err error) {
	if r.optional.Err() == nil || r.ctx.Err() != nil {
		r.warn(err)
	}
}
