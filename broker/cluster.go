package broker

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/api"
	"github.com/streambus/streambus/broker/internal/certs"
	"github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/follow"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/topics"
)

// joinCluster opens the metadata of a broker that has others, founds the cluster with them or joins it, and returns when it is registered there.
func (b *Broker) joinCluster(ctx context.Context, l config.Listener, live *config.Live) (*meta.Store, error) {
	store, err := meta.OpenMember(ctx, b.journal, func(err error) {
		b.o.Logger.Error("the cluster's metadata cannot be followed: a newer release has changed it; update this broker", "err", err)
	})
	if err != nil {
		return nil, err
	}
	if err := b.doors.bind(); err != nil {
		return nil, err
	}
	o := &others{config: b.o.Config, logger: b.o.Logger, listener: l}
	b.others = o
	settings, x := decreed(b.o.Config, store), b.doors.certificate(l.Name)
	var peers *certs.Peers // nil without TLS
	if x != nil {
		peers = newPeers(b.o.Config, l, x, func() []string {
			return append(brokerHosts(b.o.Config, settings.View().Value(allowedHostsKey), store.Image()), hostTold(l))
		})
		if warning := admissionWarning(b.o.Config, l, x, settings.View().Value(allowedHostsKey), store.Image()); warning != "" {
			b.o.Logger.Warn(warning, "listener", l.Name)
		}
	}
	o.calls.Dialer = dialer(b.o, l, x, peers)
	membership := o.membership(store, settings)
	membership.Endpoints, membership.Flushing, membership.Now = b.doors.registered(), b.engine.Flushing, b.now
	membership.Exhausted = func() bool { return len(b.engine.Lacks()) > 0 }
	membership.OnIsolated = func() { b.server.Disconnect() } // only after Ready; fails the requests that wait for the ISR
	o.cluster = cluster.New(membership)
	early := api.New(api.Options{NodeID: o.node(), Store: store, Cluster: o.cluster, Brokers: l.Name, Logger: b.o.Logger, Draining: b.rounds.draining})
	o.server = listen.Serve([]listen.Listener{b.doors.forBrokers(o.calls.Dialer.AllowPlaintext, peers, func(p listen.Peer) listen.Session {
		if s := o.handlers.Load(); s != nil {
			return s.Session(p)
		}
		return early.Session(p)
	})}, listen.Options{Logger: b.o.Logger, IdleTimeout: time.Hour, BudgetBytes: peerBytes(b.memory)})
	o.copies = follow.New(o.copying(store, live, b.memory.Replication))
	waits := o.cluster.Lifecycle.Waiting
	b.health.waits.Store(&waits)
	b.health.cluster.Store(o.cluster)
	if err := o.cluster.Open(ctx); err != nil {
		return nil, err
	}
	store.IDsFrom(o.cluster.Peers.ProducerIDs)
	return store, nil
}

// dialer is how other brokers are called, which listen on l. x is its certificate; nil: it has none.
func dialer(o Options, l config.Listener, x *certificate, peers *certs.Peers) *peer.Dialer {
	c := o.Config
	d := &peer.Dialer{Timeout: 2 * time.Second, ClientID: "broker-" + strconv.Itoa(c.Int("node.id")), Overrides: c.Overrides()}
	if x != nil {
		d.TLS = func() *tls.Config { return x.forPeers(peers) }
		d.AllowPlaintext = c.Value("inter.broker.tls.optional").On
	}
	if d.AllowPlaintext {
		o.Logger.Warn("whoever reaches the brokers' listener gets in without TLS, too; when all brokers speak it, start them without inter.broker.tls.optional", "listener", l.Name)
	}
	return d
}

// decreed are the brokers' settings as the metadata has them. A controller decides by these: those that are in effect here follow later, after a start only
// when it has decided already who may lead.
func decreed(c *config.Config, store *meta.Store) *config.Live {
	live, node := config.NewLive(c), int32(c.Int("node.id"))
	store.Watch(func(i *meta.Image) { live.Set(i.Brokers[node], i.Brokers[meta.EveryBroker]) }) // what does not count is told when it is put into effect
	return live
}

// membership is how this broker takes part in its cluster, but for what its doors and its disk say.
func (o *others) membership(store *meta.Store, live *config.Live) cluster.Options {
	c := o.config
	return cluster.Options{
		Node: o.node(), Rack: c.Value("broker.rack").Raw, Listener: o.listener.Name, Store: store, Servers: c.Servers(), Dialer: o.calls.Dialer,
		Election: millis(c, "controller.quorum.election.timeout.ms"), Session: millis(c, "broker.session.timeout.ms"),
		Rebalance: balance(c), Logger: o.logger,
		Rules: control.Rules{
			MinISR:  func(t *meta.Topic) int { return topics.MinISR(live.View(), t) },
			Unclean: func(t *meta.Topic) bool { return live.View().Topic(t.Settings, "unclean.leader.election.enable").On },
		},
		Factor:     func(t *meta.Topic) int { return topics.Factor(live.View(), t) },
		Partitions: o, Serve: o.answerFor, CreateTopic: o.createFor, Await: o.await,
	}
}

// copying is how this broker copies partitions that others lead.
func (o *others) copying(store *meta.Store, live *config.Live, bufferBytes int64) follow.Options {
	c, node := o.config, o.node()
	return follow.Options{
		Node: node, Dialer: o.calls.Dialer, Logger: o.logger,
		Target: func(id int32) peer.Target { return peer.TargetOf(store.Image().Registered[id]) },
		Epoch: func() int64 {
			if x := store.Image().Registered[node]; x != nil {
				return x.Epoch
			}
			return -1
		},
		Lost: o.cluster.Detector.Failed, Met: o.cluster.Detector.Reached,
		MaxWait: millis(c, "replica.fetch.wait.max.ms"), Backoff: millis(c, "replica.fetch.backoff.ms"),
		Rate: func(at control.Partition) int64 {
			return throttled(live.View(), store.Image().ByID.Get(at.Topic), node, at.Index)
		},
		MaxBytes: c.Int("replica.fetch.response.max.bytes"), Partition: c.Int("replica.fetch.max.bytes"),
		BufferBytes: bufferBytes,
	}
}

// throttled is how many bytes a second a broker may copy of partitions like this one; -1: as many as it can. It is asked about each of them again and again,
// and tools name thousands in one list, so that is looked through, and not parsed.
func throttled(v *config.View, t *meta.Topic, node, partition int32) int64 {
	rate := v.Long("follower.replication.throttled.rate")
	if t == nil || rate == math.MaxInt64 {
		return -1
	}
	one := fmt.Sprintf("%d:%d", partition, node)
	for item := range strings.SplitSeq(t.Settings["follower.replication.throttled.replicas"], ",") {
		if item = strings.TrimSpace(item); item == one || item == "*" {
			return rate
		}
	}
	return -1
}

// balance is how often the controller looks whether leaders should go back where they belong; 0: never.
func balance(c *config.Config) time.Duration {
	if !c.Bool("auto.leader.rebalance.enable") {
		return 0
	}
	return time.Duration(c.Long("leader.imbalance.check.interval.seconds")) * time.Second
}

// behind counts the partitions of a broker that are led by another one, and of which it is not in the ISR.
func behind(i *meta.Image, node int32) (n int) {
	for t := range i.Topics.Values() {
		for _, at := range t.Replicas {
			if at.Leader != meta.NoBroker && slices.Contains(at.Brokers, node) && !slices.Contains(at.ISR, node) {
				n++
			}
		}
	}
	return n
}

// errAlone says that a cluster's data was opened without the others.
func errAlone(c *config.Config, err error) error {
	return fmt.Errorf("%s: %w: name its brokers in controller.quorum.bootstrap.servers, and their listener in inter.broker.listener.name, as before", c.DataDir(), err)
}
