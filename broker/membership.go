package broker

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/cluster/lifecycle"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/replication"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/health"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/internal/sleep"
)

// controlledShutdownTimeout is how long shutdown waits for leadership to move to other brokers after its last progress.
const controlledShutdownTimeout = 30 * time.Second

// redirectPeriod is how long a broker keeps serving after it has given up all leadership. Its responses name the new
// leaders, whereas a client that finds it gone may take seconds to discover them.
const redirectPeriod = 500 * time.Millisecond

// membership connects this broker to the rest of its cluster. It is nil on a standalone broker.
type membership struct {
	config    *config.Config
	logger    *slog.Logger
	listener  config.Listener
	store     *meta.Store
	cluster   *cluster.Cluster
	followers *replication.Manager
	server    *listen.Server             // of the inter-broker listener
	calls     transport.Pool             // for transactions, share groups and metrics
	topics    *topics.Manager            // for this broker's own calls, once they are open
	health    *health.Member             // likewise
	local     atomic.Pointer[components] // for the calls of the cluster; nil until awaitUnfenced publishes it
}

// node returns this broker's ID.
func (o *membership) node() int32 { return int32(o.config.Int("node.id")) }

// clusterOrNil returns the cluster, or nil on a standalone broker.
func (o *membership) clusterOrNil() *cluster.Cluster {
	if o == nil {
		return nil
	}
	return o.cluster
}

// evicted returns a channel that receives the reason if this broker loses its place in the cluster.
func (o *membership) evicted() <-chan error {
	if o == nil {
		return nil
	}
	return o.cluster.Lifecycle.Evicted()
}

// listenerName returns the name of the inter-broker listener, or "" on a standalone broker.
func (o *membership) listenerName() string {
	if o == nil {
		return ""
	}
	return o.listener.Name
}

// authorizer returns the authorizer for requests forwarded by brokers that enforce ACLs, or nil on a standalone broker.
func (o *membership) authorizer(store *meta.Store) *api.Authorizer {
	if o == nil {
		return nil
	}
	return newAuthorizer(o.config, store)
}

// member returns the cluster operations that package topics needs.
func (o *membership) member() topics.Cluster {
	return topics.Cluster{
		Node: o.node(), Lag: millis(o.config, "replica.lag.time.max.ms"),
		ProposeISR: o.cluster.Lifecycle.ProposeISR, Reported: o.cluster.Controller.Reported,
		StartFetching: func(p *partition.Partition, of topics.FetchTarget) {
			o.followers.Start(p, of.Partition, of.Leader)
		},
		StopFetching: o.followers.Stop,
		AskOffsets:   o.askOffsets,
		Resign:       o.cluster.Lifecycle.Resign,
		Create: func(ctx context.Context, s topics.Spec) error {
			return errors.Join(o.cluster.Peers.Change(ctx, rpc.CallCreateTopic, rpc.TopicSpec(s)),
				o.topics.Await(ctx, o.store.Image().Index()))
		},
	}
}

// controlledShutdown moves this broker's leaderships to other brokers where possible.
func (o *membership) controlledShutdown(e *engine.Engine) {
	if o == nil || o.local.Load() == nil || e.Err() != nil || !o.config.Bool("controlled.shutdown.enable") {
		return
	}
	ctx, extend, cancel := lifecycle.WithIdleTimeout(context.Background(), controlledShutdownTimeout)
	defer cancel()
	if err := o.cluster.Lifecycle.Shutdown(ctx, extend); err != nil {
		o.logger.Warn("controlled shutdown failed; this broker's partitions are unavailable until the controller detects that it is gone", "err", err)
		return
	}
	i := o.store.Image()
	if !hasActivePeer(i, o.node()) || o.topics.Await(ctx, i.Index()) != nil {
		return
	}
	_ = sleep.For(ctx, redirectPeriod)
}

// hasActivePeer reports whether clients have another broker to go to.
func hasActivePeer(i *meta.Image, node int32) bool {
	for id, b := range i.Registered {
		if id != node && !b.Fenced && !b.ShuttingDown {
			return true
		}
	}
	return false
}

// close stops all inter-broker activity.
func (o *membership) close() error {
	if o == nil {
		return nil
	}
	if o.followers != nil {
		o.followers.Close()
	}
	o.calls.Close()
	o.cluster.Close()
	if o.server == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return o.server.Shutdown(ctx)
}
