package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/controller"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/lifecycle"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// Options configure a Cluster. All are required unless noted.
type Options struct {
	Node       int32
	Rack       string
	Cordoned   bool // by the static configuration
	Endpoints  []meta.Endpoint
	Listener   string      // the inter-broker listener, one of Endpoints
	Store      *meta.Store // from meta.OpenMember
	Servers    []string    // controller.quorum.bootstrap.servers; if empty, it bootstraps alone unless a cluster calls
	Dialer     *transport.Dialer
	Election   time.Duration // controller.quorum.election.timeout.ms
	Session    time.Duration // broker.session.timeout.ms
	Rebalance  time.Duration // between checks for preferred leader elections; 0: never
	Policy     decisions.Policy
	Partitions lifecycle.Partitions
	Logger     *slog.Logger

	// Serve handles a client's request that another broker has forwarded.
	Serve func(ctx context.Context, caller rpc.Caller, request []byte) ([]byte, error)
	// Shares handles the calls that open and save share partitions.
	Shares func(ctx context.Context, call int8, body []byte) ([]byte, error)
	// CreateTopic creates, on the controller, a topic that another broker needs.
	CreateTopic func(ctx context.Context, spec rpc.TopicSpec) error
	// Schemas handles the calls of the schema registry.
	Schemas func(ctx context.Context, call int8, body []byte) ([]byte, error)

	// The rest is optional.

	// Repair handles the calls of other brokers that repair a replica.
	Repair func(ctx context.Context, call int8, body []byte) ([]byte, error)
	// Verify handles the calls of other brokers that compare replicas. Without it, no reassignment removes a replica.
	Verify func(ctx context.Context, call int8, body []byte) ([]byte, error)

	// Disk handles rpc.CallDisk, and Audit records an action of the autopilot. Policy.Autopilot needs both.
	Disk  func(rpc.DiskQuery) rpc.Disk
	Audit func(what string, args ...any)

	Capacity   meta.Capacity                                          // what this broker registers
	Observe    func(ctx context.Context, body []byte) ([]byte, error) // handles rpc.CallObserve
	Tier       func(call int8, body []byte) ([]byte, error)           // handles the calls of tiered storage
	Factor     func(*meta.Topic) int                                  // see controller.Options
	Flushing   func() time.Duration                                   // see lifecycle.Options
	Flushes    func() rpc.Flushes                                     // see lifecycle.Options
	Health     func() Health                                          // see lifecycle.Options
	OnIsolated func()                                                 // see lifecycle.Options
	Await      func(ctx context.Context, index uint64) error          // returns when the local topics reflect a metadata entry
	Now        func() time.Time                                       // the wall clock, which other brokers compare with theirs
	// LossyStart says that logs may have lost committed records since the last run (meta.LossyStart).
	LossyStart bool
	// Rejoin says that the empty Store replaces a damaged one, so this broker never bootstraps.
	Rejoin     bool
	Expiry     lifecycle.ExpiryClock     // see lifecycle.Options
	OnConflict func(decisions.Objection) // likewise
	// Logs describes the local replicas that can take part in an election.
	Logs func(all []decisions.Leadership) map[decisions.Leadership]decisions.Log
}

// Health is lifecycle.Health.
type Health = lifecycle.Health

// Cluster is this broker's part in a cluster. It is safe for concurrent use.
type Cluster struct {
	Peers      *peers.Peers
	Detector   *peers.Detector
	Lifecycle  *lifecycle.Lifecycle
	Controller *controller.Controller

	o      Options
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// New returns a Cluster, which the caller must close. The caller must pass calls to Handle from now on, because the other
// brokers wait for the responses.
func New(o Options) *Cluster {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Factor == nil {
		o.Factor = func(*meta.Topic) int { return 0 }
	}
	if o.Health == nil {
		o.Health = func() Health { return Health{} }
	}
	c := &Cluster{o: o}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.Peers = peers.New(peers.Options{
		Node: o.Node, Address: transport.TargetOf(&meta.Broker{PeerListener: o.Listener, Endpoints: o.Endpoints}).Address,
		Servers: o.Servers, Store: o.Store, Dialer: o.Dialer, Session: o.Session, Now: o.Now,
		Steady: o.Expiry.SteadyTime, Agreed: o.Expiry.MajorityTime,
		OnExit: c.memberExited,
		Local: func(ctx context.Context, call int8, body []byte) ([]byte, error) {
			return c.Controller.Handle(ctx, call, body)
		},
	})
	c.Detector = peers.NewDetector(c.Peers, func(id int32) { c.Controller.Exited(id) })
	c.Lifecycle = lifecycle.New(lifecycle.Options{
		Peers: c.Peers, Store: o.Store, Policy: o.Policy, Partitions: o.Partitions, Rack: o.Rack, Endpoints: o.Endpoints,
		Cordoned: o.Cordoned, LossyStart: o.LossyStart,
		Listener: o.Listener, Servers: o.Servers, Election: o.Election, Session: o.Session, Flushing: o.Flushing,
		Health: o.Health, Capacity: o.Capacity, OnIsolated: o.OnIsolated, Expiry: o.Expiry, Logger: o.Logger,
		OnConflict: o.OnConflict, Flushes: o.Flushes,
	})
	c.Controller = controller.New(controller.Options{
		Peers: c.Peers, Detector: c.Detector, Store: o.Store, Policy: o.Policy, Partitions: o.Partitions, Session: o.Session,
		Rebalance: o.Rebalance, Factor: o.Factor, Serve: o.Serve, CreateTopic: o.CreateTopic, Logs: c.logs, Logger: o.Logger,
		Disk: o.Disk, Audit: o.Audit,
	})
	return c
}

// Open bootstraps, joins or rejoins the cluster, and registers this broker. It waits for the other brokers as long as it
// must, and returns when the local metadata holds the registration. Errors: the context's, lifecycle.ErrOtherCluster,
// meta.ErrOldRelease, peers.ErrCopied, quorum.ErrLostEntries, quorum.ErrDiverged, a rejected registration, the disk's.
func (c *Cluster) Open(ctx context.Context) error {
	// The stored metadata may already show that this broker must not take part in the quorum.
	if err := c.Lifecycle.CheckReleases(ctx); err != nil {
		return err
	}
	q, err := c.openQuorum(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.wg.Go(func() {
		if err := q.Wait(); !errors.Is(err, quorum.ErrClosed) {
			cancel(err)
			c.Lifecycle.Evict(err)
		}
	})
	c.wg.Go(func() { c.Controller.Run(c.ctx) })
	c.wg.Go(func() { c.Lifecycle.Run(c.ctx) })
	err = c.Lifecycle.Register(ctx)
	if cause := context.Cause(ctx); err != nil && quorum.MustRejoin(cause) {
		return cause // its advice needs no context
	}
	if err != nil {
		return err
	}
	if err := c.Lifecycle.CheckReleases(ctx); err != nil {
		return err
	}
	if err := c.Lifecycle.AwaitBootstrapServers(ctx); err != nil {
		return err
	}
	c.Lifecycle.CheckClock(ctx)
	return c.Lifecycle.AwaitClaims(ctx)
}

func (c *Cluster) openQuorum(ctx context.Context) (*quorum.Quorum, error) {
	generation, hadLeader, err := c.Lifecycle.ChooseGeneration(ctx)
	if err != nil {
		return nil, err
	}
	if generation > c.Peers.StartGeneration {
		c.o.Logger.Warn("a new quorum was forced with `streambus log repair --new-quorum` since this broker last ran; " +
			"adopting its metadata and discarding the local history")
	}
	disk := c.o.Store.Member()
	if len(disk.QuorumState()) == 0 && !c.o.Rejoin {
		bootstrap, err := c.Lifecycle.ShouldBootstrap(ctx)
		if err == nil && bootstrap {
			err = disk.Bootstrap(ctx, c.o.Node, quorum.Bootstrap(c.Peers.Member))
		}
		if err != nil {
			return nil, err
		}
	}
	q, err := quorum.Open(quorum.Options{
		Self: c.Peers.Member, Machine: disk.Machine(), Stored: disk.QuorumState(), Send: c.Peers.SendRaft, Generation: generation, HadLeader: hadLeader,
		Logger: c.o.Logger, WasApplied: disk.Machine().WasApplied,
	}, c.o.Election)
	if err != nil {
		return nil, err
	}
	events := quorumLog{logger: c.o.Logger, store: c.o.Store, voters: q.State().Voters}
	q.Watch(func(s quorum.State) {
		events.update(s)
		c.Controller.Wake()
	})
	c.o.Store.SetQuorum(q)
	c.Peers.SetQuorum(q)
	return q, nil
}

// Close stops all background work and closes all connections.
func (c *Cluster) Close() {
	c.cancel()
	if q := c.Peers.Quorum(); q != nil {
		q.Close()
	}
	c.wg.Wait()
	c.Detector.Close()
	c.Peers.Close()
}

// Isolation is Lifecycle.Isolation. It is nil for a nil Cluster, which a standalone broker has.
func (c *Cluster) Isolation() *lifecycle.Isolation {
	if c == nil || c.Lifecycle == nil {
		return nil
	}
	return c.Lifecycle.Isolation()
}

func (c *Cluster) memberExited(m quorum.Member) {
	if q := c.Peers.Quorum(); q != nil {
		q.ReportExited(m)
	}
	if b := transport.BrokerOf(c.o.Store.Image(), m); b != nil {
		c.Detector.Failed(b.ID, transport.ErrRefused)
	}
}
