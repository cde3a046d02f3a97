package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/loglevel"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/periodic"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/metalog"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/registry/rest"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/repair"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/broker/internal/security/listenertls"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/descriptors"
	"github.com/streambus/streambus/broker/internal/server/failpoint"
	"github.com/streambus/streambus/broker/internal/server/httpd"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/server/quota"
	"github.com/streambus/streambus/broker/internal/tier/restore"
	"github.com/streambus/streambus/broker/internal/tier/service"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

// DrainTimeout is how long shutdown waits for responses in flight.
const DrainTimeout = 10 * time.Second

// failTimeout replaces DrainTimeout after a disk failure, so that clients fail over sooner.
const failTimeout = 2 * time.Second

var (
	// ErrPlaintext reports a listener that other machines could use without TLS or authentication.
	ErrPlaintext = errors.New("refused to listen without TLS or authentication")
	// ErrListen reports an address that cannot be bound.
	ErrListen = errors.New("cannot listen")
)

// Options configure a Broker.
type Options struct {
	Config   *Config      // required, with a data directory: see LoadConfig
	Insecure bool         // allow plaintext listeners on non-loopback addresses
	Logger   *slog.Logger // default: discard
	// OwnsProcess lets the broker set the Go runtime's memory limit. A program that embeds a broker leaves it unset.
	OwnsProcess bool
	FS          disk.FS // default: the real file system
	// Failpoints is a connection to a program that may inject disk and clock faults (internal/server/failpoint). The broker
	// takes ownership of it. Nil disables fault injection.
	Failpoints net.Conn

	override override.Parts // for tests; New takes it from its context
}

// Broker is a running broker.
type Broker struct {
	o          Options
	now        func() time.Time // the wall clock; whatever is written or expires takes engine.Clock instead
	memory     memory.Plan
	capacity   meta.Capacity
	health     *health
	logLevel   *loglevel.Level
	metrics    *metrics.Gatherer
	http       *httpd.Server     // nil if disabled
	web        *httpd.Server     // nil if disabled
	failpoints *failpoint.Points // nil if disabled

	engine       *engine.Engine
	metadataLog  *partition.Partition
	control      controlPlane
	membership   *membership         // nil on a standalone broker
	memberFile   *metalog.MemberFile // likewise
	topics       *topics.Manager
	tiering      tiering
	backups      *service.Service // nil without tiered storage
	coordinators coordination.Coordinators
	schemas      *registry.Registry

	listeners   listeners
	server      *listen.Server
	descriptors *descriptors.Budget
	repairer    atomic.Pointer[repair.Repairer] // nil until the topics are open
	quotas      *quota.Manager
	authn       authentication
	authorizer  *api.Authorizer // nil if authorization is off
	audit       *audit.Log

	tasks        *periodic.Tasks
	closeOnce    func() error
	disconnected atomic.Bool // see Disconnect
}

// New opens and recovers the data directory and starts serving. The caller must call Close. Errors: ErrPlaintext,
// ErrListen, engine.ErrLocked, engine.ErrCorrupt, or I/O errors, each with advice for the operator.
func New(ctx context.Context, o Options) (*Broker, error) {
	if o.Config == nil || o.Config.DataDir() == "" {
		return nil, fmt.Errorf("%w: Options.Config must name a data directory: see LoadConfig", ErrConfig)
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	o.override = override.From(ctx)
	level := new(loglevel.Level)
	o.Logger = level.Wrap(o.Logger)
	level.Set(o.Config.Value("log.level"), o.Logger)
	b := &Broker{o: o, logLevel: level, now: time.Now, audit: audit.New(o.Logger, o.Config.Bool("audit.allowed")),
		tasks: periodic.New(), health: newHealth("")}
	if err := b.listeners.check(o.Config, o.Insecure, time.Now); err != nil {
		return nil, err
	}
	b.health.certificates = b.listeners.certificates
	b.closeOnce = sync.OnceValue(b.close)
	if o.FS == nil {
		b.health.dir = o.Config.DataDir()
	}
	version, goVersion := buildVersion()
	b.metrics = metrics.New(version, goVersion, b.health.state)
	b.memory = divideMemory(o.Config, o.OwnsProcess, o.Logger)
	b.capacity = capacityOf(o, b.memory.Limit)
	var err error
	if b.http, err = openHTTP(o, b.health, b.metrics, b.listeners.certificate(listenertls.HTTPName), b.audit); err != nil {
		return nil, err
	}
	if o.Failpoints != nil {
		if b.failpoints, err = failpoint.Serve(o.Failpoints, o.Logger); err != nil {
			return nil, errors.Join(err, b.Close())
		}
		b.now = b.failpoints.Now
	}
	for _, x := range b.listeners.certificates { // before waiting for peers, which may reject the certificate
		x.Announce(b.o.Logger, b.now())
	}
	if len(b.listeners.certificates) > 0 { // new files may be what ends that wait
		b.tasks.Every(certificatesInterval, func() { b.listeners.reloadCertificates(b.o.Logger, b.now, false) })
	}
	if o.OwnsProcess {
		w := memory.NewLimitWatcher(b.memory.Limit, o.Logger)
		b.tasks.Every(memoryLimitInterval, func() { w.Observe(memoryLimit()) })
	}
	if err := b.open(ctx); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	if b.membership == nil {
		if err := b.listeners.bind(); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	if o.FS == nil { // otherwise the directory is not on the real file system
		b.listeners.bindSocket(ctx, o.Config.DataDir(), o.Logger)
	}
	if err := b.serve(ctx); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// open starts the storage engine, metadata, topics and coordinators.
func (b *Broker) open(ctx context.Context) (err error) {
	c := b.o.Config
	reserve := c.Long("log.reserve.bytes")
	if reserve == 0 {
		reserve = -1 // the engine's value for no reserve
	}
	if err := restore.CheckComplete(cmp.Or[disk.FS](b.o.FS, disk.OS{}), c.DataDir()); err != nil {
		return err
	}
	b.health.enter(metrics.Recovering)
	b.engine, err = engine.Open(ctx, engine.Options{
		Replayed: func(n int) { b.health.replayed.Store(int64(n)) },
		Dir:      c.DataDir(), FS: b.o.FS, IO: c.Value("disk.io").Raw, Logger: b.o.Logger, ReserveBytes: reserve,
		CommitFileBytes: c.Long("commit.log.file.bytes") &^ 4095, CommitFiles: c.Int("commit.log.files"),
		CommitInitialBytes: c.Long("commit.log.initial.file.bytes") &^ 4095,
		TidyInterval:       max(millis(c, "log.retention.check.interval.ms"), 10*time.Millisecond), Failpoints: b.failpoints.Disk(), Now: b.now,
		CacheBytes: b.memory.Cache, LargeCacheBytes: cmp.Or(b.memory.LargeCache, -1), ColdReadBytes: b.memory.ColdReads,
		WriteOnceBytes:     cmp.Or(c.Long("write.once.min.bytes"), 1),
		WatermarkInterval:  max(millis(c, "replica.high.watermark.checkpoint.interval.ms"), 100*time.Millisecond),
		ProducerExpiration: millis(c, "producer.id.expiration.ms"), MaxClockJump: decisions.MaxClockSkew,
		MaxProducers: int(min(b.capacity.MemoryBytes/bytesPerProducer, math.MaxInt32)),
	})
	if err != nil {
		return err
	}
	b.health.engine.Store(b.engine)
	if b.failpoints != nil {
		b.failpoints.CountRefusals(func() int64 { return b.engine.Stats().FullRefusals })
	}
	b.descriptors = descriptors.New(b.capacity, b.engine, func() (string, int) { return b.topics.MostSegments() }, b.o.Logger)
	store, err := b.openTopics(ctx)
	if err != nil {
		return err
	}
	store.SetCapacity(b.capacity, b.control.overflowOf, essentialTopic)
	store.SetSpaceCheck(b.engine.CheckSettingsSpace)
	b.descriptors.LimitSegments(b.engine) // only now if standalone, where a log that does not open fails the startup
	b.health.topics.Store(b.topics.Catalog)
	if b.membership != nil {
		b.health.replicas.Store(b.topics)
	}
	if err := b.openTiering(); err != nil {
		return err
	}
	b.startRepair()
	b.startVerifier()
	b.openBackups()
	b.quotas = quota.New(quota.Windows{
		Num: c.Int("quota.window.num"), Size: config.Duration(c.Long("quota.window.size.seconds"), time.Second),
		ControllerNum:  c.Int("controller.quota.window.num"),
		ControllerSize: config.Duration(c.Long("controller.quota.window.size.seconds"), time.Second),
	})
	store.Watch(func(i *meta.Image) { b.quotas.Set(i.Quotas) })
	b.authorizer = openAuthorizer(c, store, b.o.Logger)
	b.health.authorizer.Store(b.authorizer)
	if err := b.openSchemas(ctx); err != nil {
		return err
	}
	b.coordinators.Options = coordination.Options{Config: c, Logger: b.o.Logger, Topics: b.topics, Clock: b.engine.Clock(),
		Tier: b.tiering.reader(), Budgets: memory.NewStates(b.capacity.MemoryBytes, b.o.Logger), FS: cmp.Or[disk.FS](b.o.FS, disk.OS{})}
	if m := b.membership; m != nil {
		b.coordinators.Peers, b.coordinators.ClockLead = &m.calls, m.cluster.Lifecycle.ClockLead
		defer m.shares.Store(&b.coordinators.ShareServer)
	}
	return b.coordinators.Open(ctx)
}

// openTopics opens the metadata and the local partitions, standalone or as a member of a cluster.
func (b *Broker) openTopics(ctx context.Context) (store *meta.Store, err error) {
	c, live := b.o.Config, config.NewLive(b.o.Config)
	live.Watch(func(v *config.View) {
		b.logLevel.Set(v.Value("log.level"), b.o.Logger)
		b.engine.SetCleaner(cleanerOptions(v, b.memory))
		b.engine.SetDiskLimits(diskLimits(v))
	})
	if l, clustered := c.InterBrokerListener(); clustered {
		if store, err = b.openMember(ctx, l, live); err != nil {
			return nil, err
		}
		if err := checkBucket(c, store.Image()); err != nil {
			return nil, err
		}
		b.descriptors.LimitSegments(b.engine) // replicas beyond the limits stay offline
		b.topics, err = topics.OpenClustered(ctx, b.engine, store, live, b.o.Logger, b.membership.member())
		b.membership.topics, b.control = b.topics, b.membership
		return store, err
	}
	b.metadataLog, err = partition.Open(b.engine, metalog.Name, 0, meta.LogOptions())
	if errors.Is(err, engine.ErrCorrupt) {
		return nil, metalog.LostError(c.DataDir(), err)
	} else if err != nil {
		return nil, err
	}
	if store, err = meta.Open(ctx, b.metadataLog); errors.Is(err, meta.ErrClustered) {
		return nil, errStandalone(c, err)
	} else if err != nil {
		return nil, err
	}
	if err := checkBucket(c, store.Image()); err != nil {
		return nil, err
	}
	b.control = standalone{store, b.ownOverflow}
	b.topics, err = topics.Open(ctx, b.engine, store, live, b.o.Logger)
	return store, err
}

// millis returns a duration setting.
func millis(c *config.Config, key string) time.Duration { return config.Millis(c.Long(key)) }

// serve starts the client listeners and periodic tasks, and waits until the broker is ready.
func (b *Broker) serve(ctx context.Context) error {
	c := b.o.Config
	b.authn = authentication{config: c, logger: b.o.Logger, now: b.now, store: b.topics.Store(), users: b.control.users()}
	if err := b.authn.bootstrapUsers(ctx); err != nil {
		return errors.Join(err, b.listeners.close())
	}
	logins, err := b.authn.byListener(ctx)
	if err != nil {
		return errors.Join(err, b.listeners.close())
	}
	b.health.signingKeys.Store(&b.authn.keys)
	endpoints := b.listeners.endpoints()
	bound, advertised := b.listeners.addresses(endpoints)
	requests := &metrics.Requests{}
	responses := memory.NewPool(b.memory.Responses)
	deadLetters := new(api.DeadLetters)
	b.coordinators.OpenShares(deadLetters)
	handlers := api.New(api.Options{
		Memory: responses, Console: b.newConsole(),
		NodeID: int32(c.Int("node.id")), Endpoints: endpoints, AutoCreate: c.Bool("auto.create.topics.enable"),
		Limits: api.Limits{
			FetchBytes: c.Int("fetch.max.bytes"), FetchSessions: c.Int("max.incremental.fetch.session.cache.slots"),
			PagePartitions: c.Int("max.request.partition.size.limit"),
			ForwardBytes:   forwardBytes(b.memory),
		},
		Store: b.topics.Store(), Topics: b.topics, Groups: b.coordinators.Groups, Shares: b.coordinators.Shares, Schemas: b.schemas,
		Tier: b.tiering.reader(), Bucket: b.bucketAPI(), Problems: b.health.problems, Autopilot: b.health.autopilot,
		Verifier: b.membership.verifierAPI(),
		Txns: api.Txns{Local: b.coordinators.Txns, Any: b.coordinators.AnyTxnCoordinator(),
			Markers: b.coordinators.Markers, OffsetsOf: b.coordinators.OffsetsOf},
		Security: api.Security{SASL: logins, Authorizer: b.authorizer, Groups: b.o.Config.UsesGroups(),
			ForwardedAuthorizer: b.membership.authorizer(b.topics.Store()), Audit: b.audit},
		Disk:   api.Disk{Dir: c.DataDir(), Usage: b.health.usage, Err: b.engine.Err, MaxReplicas: b.maxReplicas},
		Quotas: b.quotas, Quorum: b.quorum, Levels: b.coordinators.Levels,
		Requests: requests, Clock: b.engine.Clock(), Logger: b.o.Logger, Draining: b.tasks.Draining(),
		Cluster: b.membership.clusterOrNil(), PeerListener: b.membership.listenerName(), FetchFromFollower: c.NearestReplicas(),
	})
	deadLetters.Server = handlers
	b.topics.Store().Watch(handlers.Follow)
	b.server = listen.Serve(b.listeners.forClients(handlers.Session), listen.Options{
		MaxRequestBytes: largestRequest(c, b.memory),
		MaxConns:        c.Int("max.connections") + socketConns, MaxConnsPerIP: c.Int("max.connections.per.ip"),
		InFlight: c.Int("queued.max.requests.per.connection"), BudgetBytes: b.memory.Requests,
		IdleTimeout: millis(c, "connections.max.idle.ms"), Logger: b.o.Logger, OnRefused: handlers.Console.Refused,
	})
	b.descriptors.Serve(&descriptors.Connections{Live: b.topics.Live(), Server: b.server, Quotas: b.quotas,
		MemoryLimit: b.memory.Connections, Reserved: socketConns}, b.tasks)
	b.topics.Live().Watch(func(v *config.View) {
		b.engine.SetProducerExpiration(config.Millis(v.Long("producer.id.expiration.ms")))
		b.confirmTime(v.Long(topics.ConfirmedTimeKey))
	})
	b.coordinators.Start(b.tasks)
	b.sampleHistory(handlers)
	dir := directoryMonitor{log: b.o.Logger}
	b.tasks.Every(directoryInterval, func() { dir.observe(b.health.writable()) })
	b.metrics.Attach(&metrics.Sources{
		NodeID: int32(c.Int("node.id")), Address: endpoints[b.listeners.configured[0].Name].String(),
		Capacity: b.capacity, MaxReplicas: b.maxReplicas, Image: b.topics.Store().Image, Budgets: b.coordinators.Budgets,
		Engine: b.engine, Topics: b.topics.Catalog, Groups: b.coordinators.Groups, Listen: b.server, Requests: requests,
		Certificates: b.listeners.certificateMetrics, Audit: b.audit, Schemas: b.schemaMetrics, Shares: b.coordinators.Shares,
		Cluster: b.membership.metricsSource(b.topics.Live()), Responses: responses, Tier: b.tiering.manager, Backups: b.backups.Metrics,
		DiskUsage: b.health.usage, DeadLetterFaults: b.coordinators.DeadLetterFaults, SigningKeys: b.authn.keyMetrics,
	})
	if b.membership != nil {
		// The next attempt follows a failure, and the engine reports a full or failed disk.
		_ = b.memberFile.Update(ctx)
		b.tasks.EveryWithContext(metalog.MemberFileInterval, func(ctx context.Context) { _ = b.memberFile.Update(ctx) })
		b.membership.schemas, b.membership.tier = b.schemas, b.tiering.manager
		b.membership.handlers.Store(handlers)
		if err := b.membership.cluster.Lifecycle.Ready(ctx); err != nil {
			return err
		}
		started := time.Now()
		missing := func() int {
			lagging := b.membership.lagging()
			return max(lagging-stuckReplicas(b.topics.Conflicts(), b.topics.Blocked(), time.Since(started)), 0)
		}
		b.health.outOfSync.Store(&missing)
		b.health.membership.Store(b.membership)
	} else {
		disk := stallMonitor{log: b.o.Logger}
		b.tasks.Every(time.Second, func() { disk.observe(b.engine.Flushing(), time.Now()) })
	}
	b.createBootstrapTopics(ctx, handlers)
	b.openWeb(handlers, rest.New(b.schemasFor))
	b.health.enter(metrics.Ready)
	s := b.engine.Summary()
	recovery := "clean"
	if !s.Clean {
		recovery = fmt.Sprintf("after a crash: %d group commits replayed", s.Frames)
	}
	b.o.Logger.Info("broker is ready", "listen", bound, "advertised", advertised, "data_dir", c.DataDir(),
		"durability", durability(c), "io", b.engine.IO(), "recovery", recovery, "logs", s.Logs, "opened_in",
		s.Duration.Round(time.Millisecond))
	return nil
}

// quorum returns the state of the metadata log.
func (b *Broker) quorum() api.Quorum {
	return api.Quorum{Epoch: int64(b.metadataLog.Epoch()), End: int64(b.metadataLog.Log().EndOffset()),
		High: int64(b.metadataLog.HighWatermark())}
}

// durability describes what an acknowledgement guarantees under the default topic settings.
func durability(c *config.Config) string {
	if disk.InMemory(c.DataDir()) {
		return "the data directory is in memory (tmpfs or ramfs), so a reboot loses all records"
	}
	if c.Long("log.flush.interval.messages") > 1 {
		return "acknowledged records are in the page cache and may be lost on power failure (log.flush.interval.messages is not 1)"
	}
	return "every record is flushed to disk before it is acknowledged"
}

// Addr returns the address of the first listener.
func (b *Broker) Addr() net.Addr { return b.server.Addr() }

// Address returns the address of the named listener, or nil if there is none.
func (b *Broker) Address(listener string) net.Addr { return b.listeners.address(listener) }

// HTTPAddr returns the address of the HTTP listener, or nil if it is disabled.
func (b *Broker) HTTPAddr() net.Addr {
	if b.http == nil {
		return nil
	}
	return b.http.Addr()
}

// Run blocks until ctx ends, the disk fails, or this broker loses its ID or its address to another. It returns nil in the
// first case. The caller must still call Close, which drains the requests in flight.
func (b *Broker) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-b.membership.evicted():
		return err
	case <-b.engine.Failed():
		return b.engine.Err()
	}
}

// Reload reloads the TLS certificates now. Other settings are changed with `streambus config set`.
func (b *Broker) Reload() {
	if len(b.listeners.certificates) == 0 {
		b.o.Logger.Info("nothing to reload: there are no TLS certificates; change dynamic settings with `streambus config set`")
	}
	b.listeners.reloadCertificates(b.o.Logger, b.now, true)
}

// Disconnect closes the Kafka listeners and all their connections at once, so that clients and other brokers see what a
// crash looks like. The caller must still call Close, which then hands nothing over and waits for no request.
func (b *Broker) Disconnect() {
	b.disconnected.Store(true)
	servers := []*listen.Server{b.server}
	if b.membership != nil {
		servers = append(servers, b.membership.server)
	}
	for _, s := range servers {
		_ = s.Drain() // a listener that fails to close accepts nothing either
		s.Disconnect()
	}
}

// Close drains and stops the broker, in the order given in the package comment. It is idempotent.
func (b *Broker) Close() error {
	return b.closeOnce()
}

func (b *Broker) close() (err error) {
	b.health.enter(metrics.Draining)
	if b.engine != nil { // requests, groups and transactions may be waiting for disk space
		defer time.AfterFunc(DrainTimeout, b.engine.AbortWaits).Stop()
	}
	err = closeHTTP(b.web)
	if b.disconnected.Load() {
		b.engine.AbortWaits()
	} else {
		b.membership.controlledShutdown(b.engine)
	}
	if b.server != nil {
		b.coordinators.Drain()
		err = errors.Join(err, b.server.Drain())
	}
	b.tasks.Stop()
	b.listeners.saveReplacedCA(b.o.Logger, b.now())
	b.coordinators.Close()
	b.schemas.Close()
	if b.server != nil {
		limit := DrainTimeout
		if b.disconnected.Load() {
			limit = 0
		} else if b.engine.Err() != nil {
			limit = failTimeout
		}
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		err = errors.Join(err, b.server.Shutdown(ctx))
	} else {
		err = errors.Join(err, b.listeners.close())
	}
	b.authn.close()
	b.audit.Close()
	b.backups.Close()
	b.tiering.close()
	if b.topics != nil {
		b.topics.Close()
	}
	err = errors.Join(err, b.membership.close())
	if b.memberFile != nil && b.engine.Err() == nil {
		_ = b.memberFile.Update(context.Background()) // an older record only makes a rejoin replicate more
	}
	if b.engine != nil {
		err = errors.Join(err, b.engine.Close())
	}
	if b.failpoints != nil {
		err = errors.Join(err, b.failpoints.Close())
	}
	return errors.Join(err, closeHTTP(b.http))
}
