package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/api"
	"github.com/streambus/streambus/broker/internal/audit"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/failpoint"
	"github.com/streambus/streambus/broker/internal/httpd"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/metrics"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/quota"
	"github.com/streambus/streambus/broker/internal/topics"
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
	Config   *config.Config // required, with a data directory
	Insecure bool           // allow plaintext listeners on non-loopback addresses
	Logger   *slog.Logger   // required
	FS       disk.FS        // default: the real file system
	// Failpoints is a connection to a program that may inject disk and clock faults (internal/failpoint). The broker
	// takes ownership of it. Nil disables fault injection.
	Failpoints net.Conn
}

// Broker is a running broker.
type Broker struct {
	o       Options
	now     func() time.Time // the wall clock, for timestamps; durations use time.Now
	memory  memory.Plan
	health  *health
	stats   *metrics.Gatherer
	console *httpd.Server     // nil if disabled
	points  *failpoint.Points // nil if disabled

	engine       *engine.Engine
	journal      *partition.Partition
	others       *others // nil on a standalone broker
	topics       *topics.Keeper
	coordinators coordination

	doors  doors
	server *listen.Server
	quotas *quota.Manager
	logins logins
	rules  *api.Rules // nil if authorization is off
	audit  *audit.Log

	rounds rounds
	ended  func() error
}

// New opens and recovers the data directory and starts serving. The caller must call Close. Errors: ErrPlaintext,
// ErrListen, engine.ErrLocked, engine.ErrCorrupt, or I/O errors, each with advice for the operator.
func New(ctx context.Context, o Options) (*Broker, error) {
	b := &Broker{o: o, now: time.Now, audit: audit.New(o.Logger, o.Config.Bool("audit.allowed")), rounds: rounds{draining: make(chan struct{})}, health: newHealth("")}
	if err := b.doors.check(o.Config, o.Insecure, time.Now); err != nil {
		return nil, err
	}
	b.ended = sync.OnceValue(b.close)
	if o.FS == nil {
		b.health.dir = o.Config.DataDir()
	}
	version, goVersion := buildVersion()
	b.stats = metrics.New(version, goVersion, b.health.state)
	b.memory = divideMemory(o.Config, o.Logger)
	var err error
	if b.console, err = openConsole(o, b.health, b.stats, b.doors.certificate(httpName), b.audit); err != nil {
		return nil, err
	}
	if o.Failpoints != nil {
		if b.points, err = failpoint.Serve(o.Failpoints, o.Logger); err != nil {
			return nil, errors.Join(err, b.Close())
		}
		b.now = b.points.Now
	}
	for _, x := range b.doors.certificates { // before waiting for peers, which may reject the certificate
		x.introduce(b.o.Logger, "TLS certificate loaded")
		x.warn(b.o.Logger, b.now())
	}
	if err := b.open(ctx); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	if b.others == nil {
		if err := b.doors.bind(); err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	if o.FS == nil { // otherwise the directory is not on the real file system
		b.doors.bindSocket(ctx, o.Config.DataDir(), o.Logger)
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
	b.health.enter(metrics.Recovering)
	b.engine, err = engine.Open(ctx, engine.Options{
		Replayed: func(n int) { b.health.replayed.Store(int64(n)) },
		Dir:      c.DataDir(), FS: b.o.FS, IO: c.Value("disk.io").Raw, Logger: b.o.Logger, ReserveBytes: reserve,
		CommitFileBytes: c.Long("commit.log.file.bytes") &^ 4095, CommitFiles: c.Int("commit.log.files"),
		TidyInterval: max(millis(c, "log.retention.check.interval.ms"), 10*time.Millisecond), Failpoints: b.points.Disk(), Now: b.now,
		CacheBytes: b.memory.Cache, LargeCacheBytes: cmp.Or(b.memory.LargeCache, -1), CleanerBytes: int(b.memory.Cleaner),
		WriteOnceBytes:     cmp.Or(c.Long("write.once.min.bytes"), 1),
		WatermarkInterval:  max(millis(c, "replica.high.watermark.checkpoint.interval.ms"), 100*time.Millisecond),
		ProducerExpiration: millis(c, "producer.id.expiration.ms"),
	})
	if err != nil {
		return err
	}
	b.health.engine.Store(b.engine)
	if b.points != nil {
		b.points.Refused(func() int64 { return b.engine.Stats().FullRefusals })
	}
	b.journal, err = partition.Open(b.engine, journalName, 0, meta.LogOptions())
	if errors.Is(err, engine.ErrCorrupt) {
		return lostMetadata(c.DataDir(), err)
	} else if err != nil {
		return err
	}
	store, err := b.openTopics(ctx)
	if err != nil {
		return err
	}
	b.health.topics.Store(b.topics.Catalog)
	b.quotas = quota.New(quota.Windows{
		Num: c.Int("quota.window.num"), Size: time.Duration(c.Int("quota.window.size.seconds")) * time.Second,
		ControllerNum: c.Int("controller.quota.window.num"), ControllerSize: time.Duration(c.Int("controller.quota.window.size.seconds")) * time.Second,
	})
	store.Watch(func(i *meta.Image) { b.quotas.Set(i.Quotas) })
	b.rules = openRules(c, store, b.o.Logger)
	b.health.rules.Store(b.rules)
	b.coordinators = coordination{config: c, logger: b.o.Logger, topics: b.topics, others: b.others, now: b.now, steady: b.engine.SteadyTime}
	return b.coordinators.open(ctx)
}

// openTopics opens the metadata and the local partitions, standalone or as a member of a cluster.
func (b *Broker) openTopics(ctx context.Context) (store *meta.Store, err error) {
	c, live := b.o.Config, config.NewLive(b.o.Config)
	if l, there := c.BrokersListener(); there {
		if store, err = b.joinCluster(ctx, l, live); err != nil {
			return nil, err
		}
		b.topics, err = topics.OpenMember(ctx, b.engine, store, live, b.o.Logger, b.others.member())
		b.others.topics = b.topics
		return store, err
	}
	if store, err = meta.Open(ctx, b.journal); errors.Is(err, meta.ErrClustered) {
		return nil, errAlone(c, err)
	} else if err != nil {
		return nil, err
	}
	b.topics, err = topics.Open(ctx, b.engine, store, live, b.o.Logger)
	return store, err
}

// millis returns a duration setting. Kafka configurations express "never" as a negative or huge value, which becomes a
// century.
func millis(c *config.Config, key string) time.Duration { return durationOf(c.Long(key)) }

func durationOf(ms int64) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	if ms < 0 || ms > century.Milliseconds() {
		return century
	}
	return time.Duration(ms) * time.Millisecond
}

// serve starts the client listeners and periodic tasks, and waits until the broker is ready.
func (b *Broker) serve(ctx context.Context) error {
	c := b.o.Config
	b.logins = logins{config: c, logger: b.o.Logger, now: b.now, store: b.topics.Store(), users: b.users()}
	if err := b.logins.makeFirst(ctx); err != nil {
		return errors.Join(err, b.doors.close())
	}
	logins, err := b.logins.byListener(ctx)
	if err != nil {
		return errors.Join(err, b.doors.close())
	}
	endpoints := b.doors.endpoints()
	bound, told := b.doors.addresses(endpoints)
	requests := &metrics.Requests{}
	responses := memory.NewPool(b.memory.Responses)
	handlers := api.New(api.Options{
		Memory: responses,
		NodeID: int32(c.Int("node.id")), Endpoints: endpoints, AutoCreate: c.Bool("auto.create.topics.enable"),
		Limits: api.Limits{
			FetchBytes: c.Int("fetch.max.bytes"), FetchSessions: c.Int("max.incremental.fetch.session.cache.slots"),
			PagePartitions: c.Int("max.request.partition.size.limit"),
			ForwardBytes:   forwardBytes(b.memory),
		},
		Store: b.topics.Store(), Topics: b.topics, Groups: b.coordinators.groups,
		Txns:     api.Txns{Here: b.coordinators.txns, Afar: b.coordinators.askers(), Markers: b.coordinators.markers, OffsetsOf: b.coordinators.offsetsOf},
		Security: api.Security{Logins: logins, Rules: b.rules, Afar: b.others.rules(b.topics.Store()), Audit: b.audit},
		Disk:     api.Disk{Dir: c.DataDir(), Usage: b.health.usage, Err: b.engine.Err},
		Quotas:   b.quotas, Quorum: b.quorum, Levels: b.coordinators.levels(),
		Requests: requests, Now: b.now, Logger: b.o.Logger, Draining: b.rounds.draining,
		Cluster: b.others.members(), Brokers: b.others.door(), Nearest: c.NearestReplicas(),
	})
	b.topics.Store().Watch(handlers.Follow)
	b.server = listen.Serve(b.doors.forListen(handlers.Session), listen.Options{
		MaxRequestBytes: largestRequest(c, b.memory),
		MaxConns:        c.Int("max.connections") + socketPlaces, MaxConnsPerIP: c.Int("max.connections.per.ip"),
		InFlight: c.Int("queued.max.requests.per.connection"), BudgetBytes: b.memory.Requests,
		IdleTimeout: millis(c, "connections.max.idle.ms"), Logger: b.o.Logger,
	})
	conns := &connections{live: b.topics.Live(), server: b.server, quotas: b.quotas, logger: b.o.Logger, most: b.memory.Connections}
	b.topics.Live().Watch(func(v *config.View) {
		b.engine.RememberProducers(time.Duration(v.Long("producer.id.expiration.ms")) * time.Millisecond)
		b.quotas.SetConnections(float64(v.Int("max.connection.creation.rate")))
		conns.limit()
	})
	b.rounds.every(filesInterval, conns.limit)
	dir := directory{log: b.o.Logger}
	b.rounds.every(directoryInterval, func() { dir.look(b.health.writable()) })
	if len(b.doors.certificates) > 0 {
		b.rounds.every(certificatesInterval, func() { b.doors.look(b.o.Logger, b.now, false) })
	}
	b.stats.Attach(&metrics.Sources{
		NodeID: int32(c.Int("node.id")), Address: endpoints[b.doors.listeners[0].Name].String(),
		Engine: b.engine, Topics: b.topics.Catalog, Groups: b.coordinators.groups, Listen: b.server, Requests: requests, Certificates: b.doors.ends, Audit: b.audit,
		Cluster: b.others.counted(), Responses: responses,
	})
	if b.others != nil {
		b.others.handlers.Store(handlers)
		if err := b.others.cluster.Lifecycle.Ready(ctx); err != nil {
			return err
		}
		missing := func() int { return behind(b.topics.Store().Image(), int32(c.Int("node.id"))) }
		b.health.behind.Store(&missing)
	} else {
		disk := stall{log: b.o.Logger}
		b.rounds.every(time.Second, func() { disk.look(b.engine.Flushing(), time.Now()) })
	}
	b.health.enter(metrics.Ready)
	s := b.engine.Summary()
	recovery := "clean"
	if !s.Clean {
		recovery = fmt.Sprintf("after a crash: %d group commits replayed", s.Frames)
	}
	b.o.Logger.Info("broker is ready", "listen", bound, "advertised", told, "data_dir", c.DataDir(),
		"durability", durability(c), "io", b.engine.IO(), "recovery", recovery, "logs", s.Logs, "opened_in", s.Duration.Round(time.Millisecond))
	return nil
}

// quorum returns the state of the metadata log.
func (b *Broker) quorum() api.Quorum {
	return api.Quorum{Epoch: int64(b.journal.Epoch()), End: int64(b.journal.Log().EndOffset()), High: int64(b.journal.HighWatermark())}
}

// users returns the store of SCRAM credentials.
func (b *Broker) users() users {
	if b.others != nil {
		return b.others.cluster.Peers
	}
	return b.topics.Store().Users()
}

// durability describes what an acknowledgement guarantees under the default topic settings.
func durability(c *config.Config) string {
	if c.Long("log.flush.interval.messages") > 1 {
		return "acknowledged records are in the page cache and may be lost on power failure (log.flush.interval.messages is not 1)"
	}
	return "every record is flushed to disk before it is acknowledged"
}

// Addr returns the address of the first listener.
func (b *Broker) Addr() net.Addr { return b.server.Addr() }

// Address returns the address of the named listener, or nil if there is none.
func (b *Broker) Address(listener string) net.Addr { return b.doors.address(listener) }

// HTTPAddr returns the address of the HTTP listener, or nil if it is disabled.
func (b *Broker) HTTPAddr() net.Addr {
	if b.console == nil {
		return nil
	}
	return b.console.Addr()
}

// Run blocks until ctx ends, the disk fails, or another broker registers with this broker's ID. It returns nil in the
// first case. The caller must still call Close, which drains the requests in flight.
func (b *Broker) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-b.others.replaced():
		return err
	case <-b.engine.Failed():
		return b.engine.Err()
	}
}

// Reload reloads the TLS certificates now. Other settings are changed with `streambus config set`.
func (b *Broker) Reload() {
	if len(b.doors.certificates) == 0 {
		b.o.Logger.Info("nothing to reload: there are no TLS certificates; change dynamic settings with `streambus config set`")
	}
	b.doors.look(b.o.Logger, b.now, true)
}

// Close drains and stops the broker, in the order given in the package comment. It is idempotent.
func (b *Broker) Close() error {
	return b.ended()
}

func (b *Broker) close() (err error) {
	b.health.enter(metrics.Draining)
	if b.engine != nil { // requests, groups and transactions may be waiting for disk space
		defer time.AfterFunc(DrainTimeout, b.engine.Hurry).Stop()
	}
	b.others.leave(b.engine)
	if b.server != nil {
		err = b.server.Drain()
	}
	b.rounds.end()
	b.coordinators.close()
	if b.server != nil {
		limit := DrainTimeout
		if b.engine.Err() != nil {
			limit = failTimeout
		}
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		err = errors.Join(err, b.server.Shutdown(ctx))
	} else {
		err = errors.Join(err, b.doors.close())
	}
	b.logins.close()
	b.audit.Close()
	if b.topics != nil {
		b.topics.Close()
	}
	err = errors.Join(err, b.others.close())
	if b.engine != nil {
		err = errors.Join(err, b.engine.Close())
	}
	if b.points != nil {
		err = errors.Join(err, b.points.Close())
	}
	return errors.Join(err, closeConsole(b.console))
}
