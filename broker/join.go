package broker

import (
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/flushes"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/replication"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/server/listenertls"
)

// joinCluster bootstraps or joins the cluster, and returns once the broker is registered. If the store replaces a damaged
// one, rejoin has the addresses of the other brokers.
func (b *Broker) joinCluster(ctx context.Context, l config.Listener, live *config.Live, store *meta.Store, rejoin []string) error {
	if err := b.listeners.bind(b.o.Logger); err != nil {
		return err
	}
	o := &membership{config: b.o.Config, logger: b.o.Logger, listener: l, store: store}
	b.membership = o
	settings, x := controllerSettings(b.o.Config, store), b.listeners.certificate(l.Name)
	var peers *certs.Peers // nil without TLS
	if x != nil {
		peers = listenertls.NewPeers(b.o.Config, l, x, func() []string {
			return append(listenertls.BrokerHosts(b.o.Config, settings.View().Value(listenertls.AllowedHostsKey), store.Image()), l.AdvertisedHost())
		})
		if warning := listenertls.AdmissionWarning(b.o.Config, l, x, settings.View().Value(listenertls.AllowedHostsKey), store.Image()); warning != "" {
			b.o.Logger.Warn(warning, "listener", l.Name)
		}
	}
	o.calls.Dialer = dialer(b.o, l, x, peers)
	membership := o.clusterOptions(store, settings)
	membership.Endpoints, membership.Flushing, membership.Now = b.listeners.registered(), b.engine.Flushing, b.now
	membership.Capacity, membership.Disk, membership.Audit = b.capacity, b.diskReporter(o), b.auditAutopilot
	membership.Flushes = flushes.Meter(b.engine, b.tasks)
	membership.Health = func() cluster.Health {
		h := cluster.Health{Exhausted: len(b.engine.Shortages()) > 0, Overflow: b.ownOverflow(store)}
		if local := o.local.Load(); local != nil {
			h.Corrupt = local.repairer.Corrupt()
		}
		return h
	}
	membership.OnIsolated = func() { b.server.Disconnect() } // only after Ready; fails the requests that wait for the ISR
	membership.OnConflict = func(conflict decisions.Objection) { o.partitions().ResolveConflict(conflict) }
	membership.LossyStart = b.restored() || len(topics.UnflushedAtCrash(b.engine)) > 0
	membership.Expiry, membership.Rejoin = b.engine, len(rejoin) > 0
	if len(membership.Servers) <= 1 { // they may name no other broker
		membership.Servers = slices.Concat(membership.Servers, rejoin)
	}
	o.cluster = cluster.New(membership)
	store.SetProducerIDSource(o.cluster.Peers.ProducerIDs, b.engine.Clock().Stamp)
	if peers != nil {
		peers.OnUnknown = func() {
			o.cluster.Lifecycle.Suspect("a server with a trusted certificate for an unknown host has called")
		}
	}
	early := api.New(api.Options{NodeID: o.node(), Store: store, Cluster: o.cluster, PeerListener: l.Name,
		Logger: b.o.Logger, Draining: b.tasks.Draining()})
	o.server = listen.Serve([]listen.Listener{b.listeners.forBrokers(o.calls.Dialer.AllowPlaintext, peers,
		func(p listen.Peer) listen.Session {
			if local := o.local.Load(); local != nil {
				return local.handlers.Session(p)
			}
			return early.Session(p)
		})}, listen.Options{Logger: b.o.Logger, IdleTimeout: time.Hour, BudgetBytes: peerBytes(b.memory)})
	if x != nil {
		x.Trust().Guard(o.server, o.calls.Dialer)
	}
	followers := o.followerOptions(store, live, b.memory.Replication)
	followers.Plug = b.engine.Plug
	o.followers = replication.New(followers)
	b.health.SetWaiting(o.cluster.Lifecycle.Waiting)
	if err := o.cluster.Open(ctx); err != nil {
		return err
	}
	if x != nil {
		x.Trust().Follow(settings)
	}
	return nil
}

// dialer returns the dialer for inter-broker connections. x is the certificate of the inter-broker listener l, or nil.
func dialer(o Options, l config.Listener, x *listenertls.Certificate, peers *certs.Peers) *transport.Dialer {
	c := o.Config
	d := &transport.Dialer{Timeout: 2 * time.Second, ClientID: "broker-" + strconv.Itoa(c.Int("node.id")), Overrides: c.Overrides()}
	if x != nil {
		d.TLS = func() *tls.Config { return x.Trust().Client(peers) }
		d.AllowPlaintext = c.Value("inter.broker.tls.optional").On
	}
	if d.AllowPlaintext {
		o.Logger.Warn("the inter-broker listener also accepts unauthenticated plaintext connections; once all brokers use TLS, restart them without inter.broker.tls.optional",
			"listener", l.Name)
	}
	return d
}

// controllerSettings returns broker settings that follow the metadata directly. The controller needs them, because the
// broker's own view is updated later: at startup, only after the first leader elections.
func controllerSettings(c *config.Config, store *meta.Store) *config.Live {
	live, node := config.NewLive(c), int32(c.Int("node.id"))
	// invalid values are logged when the broker applies them
	store.Watch(func(i *meta.Image) { live.Set(i.BrokerSettings[node], i.BrokerSettings[meta.EveryBroker]) })
	return live
}

// clusterOptions returns the cluster's options, except those that depend on the listeners and the engine.
func (o *membership) clusterOptions(store *meta.Store, live *config.Live) cluster.Options {
	c := o.config
	return cluster.Options{
		Node: o.node(), Rack: c.Value("broker.rack").Raw, Listener: o.listener.Name, Store: store, Servers: c.Servers(),
		Dialer:   o.calls.Dialer,
		Cordoned: len(c.Value(meta.CordonSetting).Items) > 0,
		Election: millis(c, "controller.quorum.election.timeout.ms"), Session: millis(c, "broker.session.timeout.ms"),
		Rebalance: rebalanceInterval(c), Logger: o.logger,
		Policy: topics.ElectionPolicy(live),
		Logs: func(all []decisions.Leadership) map[decisions.Leadership]decisions.Log {
			return o.partitions().Logs(all)
		},
		Await:      func(ctx context.Context, index uint64) error { return o.partitions().Await(ctx, index) },
		Factor:     func(t *meta.Topic) int { return topics.TargetFactor(live.View(), t) },
		Observe:    o.serveObserve,
		Repair:     o.serveRepair,
		Verify:     o.whenServing(func(c *components) callHandler { return c.verifier.Handle }),
		Shares:     o.whenServing(func(c *components) callHandler { return c.shares.Handle }),
		Schemas:    o.whenServing(func(c *components) callHandler { return c.schemas.Handle }),
		Tier:       o.serveTier,
		Partitions: o, Serve: o.serveForwarded, CreateTopic: o.createTopic,
	}
}

// followerOptions returns the options for replicating from leaders.
func (o *membership) followerOptions(store *meta.Store, live *config.Live, bufferBytes int64) replication.Options {
	c, node := o.config, o.node()
	return replication.Options{
		Settings: replication.Settings{
			Node: node, Logger: o.logger,
			MaxWait: millis(c, "replica.fetch.wait.max.ms"), Backoff: millis(c, "replica.fetch.backoff.ms"),
			MaxBytes: c.Int("replica.fetch.response.max.bytes"), PartitionBytes: c.Int("replica.fetch.max.bytes"),
			Rate: func(at decisions.Partition) int64 {
				return topics.ThrottleRate(live.View(), store.Image().ByID.Get(at.Topic), node, at.Index)
			},
			MoveRate: func(at decisions.Partition) int64 {
				return topics.ElectionPolicy(live).MoveRate(store.Image(), node, at)
			},
			Protects: func(at decisions.Partition) bool {
				return topics.ElectionPolicy(live).ProtectsCommitted(store.Image(), at)
			},
			Object: o.cluster.Lifecycle.Object,
		},
		Dialer: o.calls.Dialer, ReceiveBufferBytes: c.Int("replica.socket.receive.buffer.bytes"),
		Target: func(id int32) transport.Target { return transport.TargetOf(store.Image().Registered[id]) },
		BrokerEpoch: func() int64 {
			if x := store.Image().Registered[node]; x != nil {
				return x.Epoch
			}
			return -1
		},
		Disconnected: o.cluster.Detector.Failed, Connected: o.cluster.Detector.Reached,
		BufferBytes: bufferBytes,
	}
}

// rebalanceInterval returns the interval of automatic preferred leader elections, or 0 if they are disabled.
func rebalanceInterval(c *config.Config) time.Duration {
	if !c.Bool("auto.leader.rebalance.enable") {
		return 0
	}
	return config.Duration(c.Long("leader.imbalance.check.interval.seconds"), time.Second)
}

// errStandalone explains that a cluster member's data directory was opened without cluster settings.
func errStandalone(c *config.Config, err error) error {
	return fmt.Errorf("%s: %w: restore the settings controller.quorum.bootstrap.servers and inter.broker.listener.name", c.DataDir(), err)
}
