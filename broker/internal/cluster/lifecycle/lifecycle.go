// Package lifecycle is what every broker does as a member of a cluster: it bootstraps or joins the cluster, registers,
// reports its state and ISR changes to the controller, and shuts down in a controlled way.
//
//	bootstrap.go      whether to bootstrap a new cluster or join one, and which quorum generation
//	other_cluster.go  keeping a second cluster away from the address of a member
//	rejoin.go         waiting for a controller before a damaged metadata log is replaced
//	registration.go   registering, unfencing, and noticing a replacement with the same ID
//	isr.go            ISR changes of the partitions that this broker leads
//	objections.go     telling the controller that a leader lacks committed records
//	shutdown.go       controlled shutdown
//	replicas.go       giving up single replicas that are corrupt or cannot be opened
//	disk.go           stepping down while the disk is stalled, and reporting Health
//	flushes.go        reporting how fast the disk is, and giving up the quorum's leadership while demoted
//	monitor.go        the links to the other brokers: what this broker waits for, and cut links
//	isolation.go      Isolation: other brokers may have taken over while this one is cut off
//	clocks.go         expiry by the majority's clock; clock skew and split-brain warnings
//
// # Startup
//
//	quorum opens ─▶ Register: fenced, new epoch ─▶ local metadata has that ─▶ partitions take roles ─▶ Ready: unfenced
//
// Roles come only from metadata that holds this incarnation's registration, in which other brokers lead whatever the
// previous incarnation led.
package lifecycle

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/peers"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// Options configure a Lifecycle. All are required unless noted.
type Options struct {
	Peers      *peers.Peers
	Store      *meta.Store
	Policy     decisions.Policy
	Partitions Partitions
	Rack       string
	LossyStart bool          // see meta.LossyStart
	Cordoned   bool          // by the static configuration
	Capacity   meta.Capacity // may be zero
	Endpoints  []meta.Endpoint
	Listener   string   // the inter-broker listener, one of Endpoints
	Servers    []string // controller.quorum.bootstrap.servers
	Election   time.Duration
	Session    time.Duration
	Flushing   func() time.Duration // age of the oldest outstanding disk write; nil: unknown
	Flushes    func() rpc.Flushes   // since the previous call; nil: unknown
	Health     func() Health
	OnIsolated func() // called when an Isolation begins; may be nil
	// OnConflict is called whenever the controller rejects an objection, because the leader has committed other records.
	// A caller of Object must set it.
	OnConflict func(decisions.Objection)
	Expiry     ExpiryClock
	Logger     *slog.Logger
}

// Partitions are the local replicas; topics.Catalog implements it.
type Partitions interface {
	// PrepareTransfer pauses appends, and reports for each partition whether all of its ISR has caught up.
	PrepareTransfer(ctx context.Context, all []decisions.Leadership) []bool
	// AbortTransfer undoes PrepareTransfer.
	AbortTransfer(all []decisions.Leadership)
	// Writable reports whether a partition that this broker leads accepts appends. An offline one does not.
	Writable(p decisions.Partition) bool
	// Depose ends all leadership of this broker before its metadata does.
	Depose()
}

// Lifecycle is this broker's membership. It is safe for concurrent use.
type Lifecycle struct {
	o     Options
	peers *peers.Peers
	isr   isrQueue

	objections chan decisions.Objection

	clockMu    sync.Mutex // guards clockAhead, skews and joining, and orders the calls of Options.Expiry
	clockAhead bool
	skews      clockSkews
	joining    map[int32]bool // brokers that CheckClock has met, until they register

	started time.Time // since when it has been taking calls
	callers callers
	// newServers holds the bootstrap servers if none had a cluster when this broker met them, until they have registered.
	newServers atomic.Pointer[[]rpc.Greeting]

	registered  atomic.Bool
	ready       atomic.Bool // it asks to be unfenced
	leaving     atomic.Bool // it is in controlled shutdown
	diskStalled atomic.Bool
	stallFenced atomic.Bool             // the controller has fenced it for that
	unreachable atomic.Pointer[[]int32] // rpc.BrokerState.Unreachable
	waiting     atomic.Pointer[waitState]
	isolation   atomic.Pointer[Isolation]
	evicted     chan error
}

// New returns a Lifecycle, which does nothing until Run.
func New(o Options) *Lifecycle {
	return &Lifecycle{
		o: o, peers: o.Peers, started: time.Now(), evicted: make(chan error, 1), skews: clockSkews{}, joining: map[int32]bool{},
		objections: make(chan decisions.Objection, maxObjections),
		isr:        isrQueue{wake: make(chan struct{}, 1), pending: map[decisions.Partition]isrChange{}},
	}
}

// Run runs the background work until ctx ends. The quorum must be open.
func (l *Lifecycle) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, loop := range []func(context.Context){l.sendISRChanges, l.monitorLinks, l.auditPeers, l.stayUnfenced,
		l.watchDisk, l.sendObjections, l.reportHealth, l.reportFlushes, l.greetFenced, l.warnIfUnlisted, l.watchReleases} {
		wg.Go(func() { loop(ctx) })
	}
	wg.Wait()
}
