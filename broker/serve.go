package broker

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/descriptors"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/internal/steady"
)

// serveClients sets up authentication and the request handlers, accepts connections, and starts the periodic tasks.
func (b *Broker) serveClients(ctx context.Context) error {
	c := b.o.Config
	b.authn = authentication{config: c, logger: b.o.Logger, now: b.now, store: b.topics.Store(), users: b.control.users()}
	if err := b.authn.bootstrapUsers(ctx); err != nil {
		return err
	}
	logins, err := b.authn.byListener(ctx)
	if err != nil {
		return err
	}
	for _, keys := range b.authn.keys {
		b.health.Add(keys)
	}
	handlers := b.newHandlers(logins)
	b.handlers = handlers
	b.server = listen.Serve(b.listeners.forClients(handlers.Session), listen.Options{
		MaxRequestBytes: largestRequest(c, b.memory),
		MaxConns:        c.Int("max.connections") + socketConns, MaxConnsPerIP: c.Int("max.connections.per.ip"),
		InFlight: c.Int("queued.max.requests.per.connection"), BudgetBytes: b.memory.Requests,
		IdleTimeout: millis(c, "connections.max.idle.ms"), Logger: b.o.Logger, OnRefused: handlers.Console.Refused,
		Refusals: &b.refusals, SocketBytes: b.memory.Limit / 8,
	})
	b.descriptors.Serve(&descriptors.Connections{Live: b.topics.Live(), Server: b.server, Quotas: b.quotas,
		MemoryLimit: b.memory.Connections, Reserved: socketConns}, b.tasks)
	b.topics.Live().Watch(func(v *config.View) {
		b.engine.SetProducerExpiration(config.Millis(v.Long("producer.id.expiration.ms")))
		b.confirmTime(v.Long(topics.ConfirmedTimeKey))
	})
	b.coordinators.Start(b.tasks)
	b.followState()
	b.sampleHistory(handlers)
	b.health.Monitor(b.membership == nil, b.o.Logger, b.tasks)
	b.attachMetrics()
	return nil
}

// newHandlers returns the handlers of Kafka requests.
func (b *Broker) newHandlers(logins map[string]*api.SASLConfig) *api.Server {
	c := b.o.Config
	deadLetters := new(api.DeadLetters)
	b.coordinators.OpenShares(deadLetters)
	handlers := api.New(api.Options{
		Memory: memory.NewPool(b.memory.Responses), State: b.state, Refusals: &b.refusals, Console: b.newConsole(),
		NodeID: int32(c.Int("node.id")), Endpoints: b.listeners.endpoints(), AutoCreate: c.Bool("auto.create.topics.enable"),
		Limits: api.Limits{
			FetchBytes: c.Int("fetch.max.bytes"), FetchSessions: c.Int("max.incremental.fetch.session.cache.slots"),
			PagePartitions: c.Int("max.request.partition.size.limit"),
			ForwardBytes:   forwardBytes(b.memory),
		},
		Store: b.topics.Store(), Topics: b.topics, Groups: b.coordinators.Groups, Shares: b.coordinators.Shares, Schemas: b.schemas,
		Tier: b.tiering.reader(), Bucket: b.bucketAPI(), Problems: b.adminProblems, Autopilot: b.autopilot,
		Verifier: b.verifierAPI(),
		Txns: api.Txns{Local: b.coordinators.Txns, Any: b.coordinators.AnyTxnCoordinator(),
			Markers: b.coordinators.Markers, OffsetsOf: b.coordinators.OffsetsOf},
		Security: api.Security{SASL: logins, Authorizer: b.authorizer.Load(), Groups: b.o.Config.UsesGroups(),
			ForwardedAuthorizer: b.membership.authorizer(b.topics.Store()), Audit: b.audit},
		Disk:   api.Disk{Dir: c.DataDir(), Usage: b.health.Usage, Err: b.engine.Err, MaxReplicas: b.maxReplicas},
		Quotas: b.quotas, Quorum: b.quorum, Levels: b.coordinators.Levels,
		Requests: &metrics.Requests{}, Clock: b.engine.Clock(), Logger: b.o.Logger, Draining: b.tasks.Draining(),
		Cluster: b.membership.clusterOrNil(), PeerListener: b.membership.listenerName(), FetchFromFollower: c.NearestReplicas(),
	})
	deadLetters.Server = handlers
	b.topics.Store().Watch(handlers.Follow)
	return handlers
}

// quorum returns the state of the metadata log.
func (b *Broker) quorum() api.Quorum {
	return api.Quorum{Epoch: int64(b.metadataLog.Epoch()), End: int64(b.metadataLog.Log().EndOffset()),
		High: int64(b.metadataLog.HighWatermark())}
}

// confirmTime applies the time that an operator has confirmed. One that this broker has not reached would confirm future jumps.
func (b *Broker) confirmTime(ms int64) {
	if ms <= 0 {
		return
	}
	at, now := time.UnixMilli(ms), b.engine.Clock().Stamp()
	if at.Sub(now) > steady.MaxSkew {
		b.o.Logger.Warn("ignoring "+topics.ConfirmedTimeKey+", which is ahead of this broker's clock; correct one of them", "confirmed", at, "now", now)
		return
	}
	b.engine.ConfirmTime(at)
}
