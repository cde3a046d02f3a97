package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/engine/batch"
)

// Options configure a Registry.
type Options struct {
	Topics  *topics.Manager
	Cluster Cluster // default: there are no other brokers
	Memory  int64   // the limit of the broker's heap in bytes
	Audit   *audit.Log
	Clock   clock.Clock
	Logger  *slog.Logger
}

// Cluster reaches the other brokers.
type Cluster interface {
	// Call makes an idempotent call. CallOnce makes one that must not arrive twice; only transport.ErrNoResponse leaves its
	// outcome unknown.
	Call(ctx context.Context, b *meta.Broker, call int8, request rpc.Message) ([]byte, error)
	CallOnce(ctx context.Context, b *meta.Broker, call int8, request rpc.Message) ([]byte, error)
	// CaughtUpWith reports whether the local metadata is as new as that of the brokers was at the call.
	CaughtUpWith(ctx context.Context, brokers []int32) bool
	ControllerID() int32
}

// noPeers is the Cluster of a broker that is its own controller and knows no other broker.
type noPeers struct{}

func (noPeers) Call(context.Context, *meta.Broker, int8, rpc.Message) ([]byte, error) {
	return nil, errNoLeader
}
func (noPeers) CallOnce(context.Context, *meta.Broker, int8, rpc.Message) ([]byte, error) {
	return nil, errNoLeader
}
func (noPeers) CaughtUpWith(context.Context, []int32) bool { return true }
func (noPeers) ControllerID() int32                        { return 0 }

// maxBytes is the most memory that registrations may fill, unless an eighth of the heap is less (R13).
const maxBytes = 256 << 20

// Registry is this broker's part of the schema registry. It is safe for concurrent use. Until _schemas is managed or
// the registry is used, it runs no goroutine and reads nothing.
type Registry struct {
	o      Options
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	parser *parser

	unwatch func()
	routing sync.Mutex
	routed  *routed
	started atomic.Bool
	running sync.WaitGroup // is added to under routing

	mu       sync.RWMutex
	replica  *replica
	advanced chan struct{} // closed when replica changes

	barriers dispatch.Batcher[struct{}, chan<- logEndResult]
	writer   chan struct{}     // held from catching up with the log until the append is committed
	subjects [64]chan struct{} // by hash; queue the registrations of a subject, so that they do not outdate each other

	rejected atomic.Uint64 // batches that failed validation
}

// Open returns a Registry, which the caller must close. It does not wait for the state to load.
func Open(ctx context.Context, o Options) (*Registry, error) {
	if o.Cluster == nil {
		o.Cluster = noPeers{}
	}
	r := newRegistry(o)
	var err error
	r.unwatch, err = o.Topics.Watch(ctx, func(e topics.Event) {
		if e.Topic.Name == topics.SchemasTopic && r.route().managed || e.Kind != topics.Deleted && e.Topic.Schemas.Enabled() {
			r.start()
		}
	})
	if err != nil {
		r.cancel()
		return nil, err
	}
	o.Topics.Store().Watch(func(*meta.Image) { r.route() })
	return r, nil
}

func newRegistry(o Options) *Registry {
	r := &Registry{o: o, replica: &replica{state: newState()}, advanced: make(chan struct{}), writer: make(chan struct{}, 1)}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.barriers.Send, r.barriers.MaxCalls = r.answerBarriers, 1
	r.parser = newParser(o.Memory, func(k versionKey) *Schema {
		r.mu.RLock()
		defer r.mu.RUnlock()
		v, _ := r.replica.version(k.subject, k.number, WithDeleted)
		return v.Schema
	})
	for i := range r.subjects {
		r.subjects[i] = make(chan struct{}, 1)
	}
	return r
}

// Close fails the requests that wait, and returns when the background work has ended. A nil Registry is closed.
func (r *Registry) Close() {
	if r == nil {
		return
	}
	r.unwatch()
	r.routing.Lock()
	r.cancel()
	r.routing.Unlock()
	r.barriers.Close()
	r.running.Wait()
}

// start starts following _schemas, once.
func (r *Registry) start() {
	if !r.started.Load() && r.started.CompareAndSwap(false, true) {
		r.spawn(r.follow)
	}
}

// spawn runs f in a goroutine that Close waits for. After Close it does nothing.
func (r *Registry) spawn(f func()) {
	r.routing.Lock()
	defer r.routing.Unlock()
	if r.ctx.Err() == nil {
		r.running.Go(f)
	}
}

// route is where _schemas is. The zero route means that it does not exist.
type route struct {
	topic   meta.UUID
	leader  int32
	epoch   batch.Epoch
	local   *partition.Partition // nil unless this broker leads
	managed bool
}

// routed is a route with a context that ends when the route changes or the Registry closes.
type routed struct {
	route
	ctx    context.Context
	cancel context.CancelFunc
}

// route returns the current route.
func (r *Registry) route() *routed {
	r.routing.Lock()
	defer r.routing.Unlock()
	var now route
	if t := r.o.Topics.Topic(topics.SchemasTopic); t != nil {
		now = route{topic: t.ID, leader: meta.NoBroker, managed: t.Managed}
		if latest := r.o.Topics.Store().Image().ByID.Get(t.ID); latest != nil && latest.Replicas.Len() > 0 {
			now.leader, now.epoch = latest.Replicas.At(0).Leader, latest.Replicas.At(0).Epoch
		}
		if p, _ := t.Local(0); p != nil && p.Role().Leads() && (t.Replicas.Len() == 0 || p.Epoch() == now.epoch) {
			now.local, now.epoch = p, p.Epoch()
		}
	}
	if r.routed == nil || r.routed.route != now {
		if r.routed != nil {
			r.routed.cancel()
		}
		r.routed = &routed{route: now}
		r.routed.ctx, r.routed.cancel = context.WithCancel(r.ctx)
	}
	return r.routed
}

func (at route) exists() bool { return at.topic != meta.UUID{} }

var errNoLeader = errors.New("_schemas has no leader")

// call calls the leader. It gives up as soon as another broker leads.
func (r *Registry) call(ctx context.Context, at *routed, once bool, call int8, request, response rpc.Message) error {
	image := r.o.Topics.Store().Image()
	leader := image.Registered[at.leader]
	if leader == nil {
		return errNoLeader
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(at.ctx, cancel)()
	send := r.o.Cluster.Call
	if once {
		send = r.o.Cluster.CallOnce
	}
	body, err := send(ctx, leader, call, request)
	if err != nil {
		return fmt.Errorf("broker %d: %w", at.leader, err)
	}
	return rpc.Decode(body, response)
}

// retryInterval separates attempts to reach the leader, unless the route changes sooner.
const retryInterval = 50 * time.Millisecond

// pause waits before the next attempt, and reports whether there should be one.
func (r *Registry) pause(ctx context.Context, at *routed) bool {
	backoff := dispatch.Backoff{Min: retryInterval}
	return backoff.Wait(ctx, at.ctx.Done()) && r.ctx.Err() == nil
}

// Stats describes the local state, which is empty until it has loaded.
type Stats struct {
	Subjects, Versions, Skipped int
	Bytes, MaxBytes             int64
	Rejected                    uint64 // batches that failed validation
}

// Stats does not start the registry.
func (r *Registry) Stats() Stats {
	r.mu.RLock()
	defer r.mu.RUnlock()
	s := r.replica.state
	return Stats{Subjects: len(s.subjects), Versions: s.versions, Skipped: len(s.unreadable) + len(s.conflicts),
		Bytes: s.bytes, MaxBytes: r.maxBytes(), Rejected: r.rejected.Load()}
}

func (r *Registry) maxBytes() int64 { return min(maxBytes, r.o.Memory/8) }
