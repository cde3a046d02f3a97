package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/httpd"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/periodic"
	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/config/loglevel"
	"github.com/streambus/streambus/broker/internal/coordination"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/recovery/metalog"
	"github.com/streambus/streambus/broker/internal/recovery/repair"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/verify"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/backups"
	"github.com/streambus/streambus/broker/internal/server/descriptors"
	"github.com/streambus/streambus/broker/internal/server/failpoint"
	"github.com/streambus/streambus/broker/internal/server/health"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/broker/internal/server/override"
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
	o           Options
	now         func() time.Time // the wall clock; whatever is written or expires takes engine.Clock instead
	memory      memory.Plan
	capacity    meta.Capacity
	state       *memory.State
	retainedIDs txn.Retained
	refusals    problem.Refusals
	health      *health.Health
	logLevel    *loglevel.Level
	metrics     *metrics.Gatherer
	http        *httpd.Server     // nil if disabled
	web         *httpd.Server     // nil if disabled
	failpoints  *failpoint.Points // nil if disabled

	engine       *engine.Engine
	metadataLog  *partition.Partition
	control      controlPlane
	membership   *membership         // nil on a standalone broker
	memberFile   *metalog.MemberFile // likewise
	topics       *topics.Manager
	tiering      tiering
	backups      *backups.Service // nil without tiered storage
	coordinators coordination.Coordinators
	schemas      *registry.Registry

	unrecordedLoss func(*meta.Topic) bool // see coordination.Options

	listeners   listeners
	handlers    *api.Server
	server      *listen.Server
	descriptors *descriptors.Budget
	repairer    *repair.Repairer
	verifier    *verify.Verifier // nil on a standalone broker
	quotas      *quota.Manager
	authn       authentication
	authorizer  atomic.Pointer[api.Authorizer] // nil before recovery, and if authorization is off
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
	dir := ""
	if o.FS == nil {
		dir = o.Config.DataDir()
	}
	b := &Broker{o: o, logLevel: level, now: time.Now, audit: audit.New(o.Logger, o.Config.Bool("audit.allowed")),
		tasks: periodic.New(), health: health.New(dir)}
	if err := b.listeners.check(o.Config, o.Insecure, time.Now); err != nil {
		return nil, err
	}
	b.listeners.buffers.report(o.Logger)
	warnOfCappedBuffers(o.Config, o.Logger)
	b.closeOnce = sync.OnceValue(b.close)
	if err := b.start(ctx); err != nil {
		return nil, errors.Join(err, b.Close())
	}
	return b, nil
}

// millis returns a duration setting.
func millis(c *config.Config, key string) time.Duration { return config.Millis(c.Long(key)) }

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
	b.health.Enter(metrics.Draining)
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
