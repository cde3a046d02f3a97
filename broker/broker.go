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

// DrainTimeout is how long responses under way may take to go out when the broker goes down.
const DrainTimeout = 10 * time.Second

// failTimeout is the same after the disk has failed: clients are better off looking for another broker.
const failTimeout = 2 * time.Second

var (
	// ErrPlaintext: clients without authentication would be let in from other machines.
	ErrPlaintext = errors.New("refused to listen without TLS or authentication")
	// ErrListen: the address cannot be had.
	ErrListen = errors.New("cannot listen")
)

// Options configure a Broker.
type Options struct {
	Config   *config.Config // required, with a data directory
	Insecure bool           // listen in the clear on addresses that other machines reach
	Logger   *slog.Logger   // required
	FS       disk.FS        // default: the real file system
	// Failpoints is the connection to a program that may make the disk slow and full and the clock wrong (internal/failpoint), the broker's
	// own from then on; nil: nobody may.
	Failpoints net.Conn
}

// Broker is a running broker.
type Broker struct {
	o       Options
	now     func() time.Time // the wall clock: what is stamped, shown, and compared with stamps. Durations are measured by time.Now
	memory  memory.Plan
	health  *health
	stats   *metrics.Gatherer
	console *httpd.Server     // nil: off
	points  *failpoint.Points // nil: off

	engine       *engine.Engine
	journal      *partition.Partition // of the metadata
	others       *others              // nil: this broker is alone
	topics       *topics.Keeper
	coordinators coordination

	doors  doors
	server *listen.Server
	quotas *quota.Manager
	logins logins
	rules  *api.Rules // nil: everybody may do everything
	audit  *audit.Log

	rounds rounds
	ended  func() error // closes, once
}

// New opens the data directory, recovers it, and starts to serve. The caller must call Close. Errors: ErrPlaintext, ErrListen,
// engine.ErrLocked, engine.ErrCorrupt, or I/O errors, each saying what to do.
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
	for _, x := range b.doors.certificates { // before others are waited for, who may not take one
		x.introduce(b.o.Logger, "TLS is spoken")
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
	if o.FS == nil { // else the directory is not there
		b.doors.bindSocket(ctx, o.Config.DataDir(), o.Logger)
	}
	if err := b.serve(ctx); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// open brings up everything behind the socket.
func (b *Broker) open(ctx context.Context) (err error) {
	c := b.o.Config
	reserve := c.Long("log.reserve.bytes")
	if reserve == 0 {
		reserve = -1 // the engine's word for none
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

// openTopics opens the metadata and the topics: this broker's own, or those that a cluster has put here.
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

// millis is a time of the settings. Kafka's files say never by the largest number, or by one below 0: that is a century here.
func millis(c *config.Config, key string) time.Duration { return durationOf(c.Long(key)) }

func durationOf(ms int64) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	if ms < 0 || ms > century.Milliseconds() {
		return century
	}
	return time.Duration(ms) * time.Millisecond
}

// serve opens the doors.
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

// quorum is the state of the metadata's log.
func (b *Broker) quorum() api.Quorum {
	return api.Quorum{Epoch: int64(b.journal.Epoch()), End: int64(b.journal.Log().EndOffset()), High: int64(b.journal.HighWatermark())}
}

// users are those whom clients log in as.
func (b *Broker) users() users {
	if b.others != nil {
		return b.others.cluster.Peers
	}
	return b.topics.Store().Users()
}

// durability says what an acknowledgement means, for topics that say nothing else.
func durability(c *config.Config) string {
	if c.Long("log.flush.interval.messages") > 1 {
		return "acknowledged records are in the page cache: a power cut may lose them (log.flush.interval.messages is not 1)"
	}
	return "every acknowledged record is flushed to the disk first"
}

// Addr is where the broker listens; with several listeners, the first of them.
func (b *Broker) Addr() net.Addr { return b.server.Addr() }

// Address is where a listener is, by its name; nil: there is none of that name.
func (b *Broker) Address(listener string) net.Addr { return b.doors.address(listener) }

// HTTPAddr is where health and metrics are served; nil: nowhere.
func (b *Broker) HTTPAddr() net.Addr {
	if b.console == nil {
		return nil
	}
	return b.console.Addr()
}

// Run waits until ctx ends, which is no error, the disk fails, or another broker has taken this one's place in its cluster. The requests under way are
// answered either way by Close.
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

// Reload has the files of certificates read again now. Other settings are changed by `streambus config set`.
func (b *Broker) Reload() {
	if len(b.doors.certificates) == 0 {
		b.o.Logger.Info("nothing is read again: settings that change while the broker runs are changed by `streambus config set`")
	}
	b.doors.look(b.o.Logger, b.now, true)
}

// Close drains and stops everything, in the order of the package comment. It may be called again.
func (b *Broker) Close() error {
	return b.ended()
}

func (b *Broker) close() (err error) {
	b.health.enter(metrics.Draining)
	if b.engine != nil { // requests, groups and transactions may wait for room on the disk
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
