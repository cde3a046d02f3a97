package verify

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/replication"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// Options configure a Verifier.
type Options struct {
	Node     int32
	Topics   *topics.Manager
	Cluster  Cluster
	Peers    Peers
	Interval time.Duration // the time between a partition's comparisons in the background; 0 disables them
	MaxKeys  int           // see engine.DigestOptions; two digests may run at once
	Logger   *slog.Logger

	// CopyRate returns the bytes per second at which a broker copies a replica that it is given; negative: unlimited.
	CopyRate func(i *meta.Image, broker int32, p decisions.Partition) int64
}

// Cluster makes a remedy's requests to the controller. Each returns when the local metadata has the change.
type Cluster interface {
	TransferTo(ctx context.Context, broker int32, all []decisions.Leadership, drain bool) error
	LeaveISR(context.Context, []decisions.Leadership) error
}

// Peers makes idempotent calls to other brokers.
type Peers interface {
	Call(ctx context.Context, b *meta.Broker, call int8, request rpc.Message) ([]byte, error)
	CallController(ctx context.Context, call int8, request, response rpc.Message) error
}

const (
	// tickInterval is the time between checks for work that no event announces.
	tickInterval = time.Second
	// callTimeout limits a call that reads no log.
	callTimeout = 10 * time.Second
)

// Verifier is the shell around a Core, and answers other leaders. It is safe for concurrent use.
type Verifier struct {
	o Options

	awaited, background lane
	followWake          signal
	remedyWake          signal
	verifiedWake        signal
	readBytes           atomic.Int64
	moves               replication.Throttle // limits the local reads for all reassignments together

	mu   sync.Mutex
	core *Core
}

// lane runs one step of a comparison at a time. There are two lanes, so that an awaited comparison never queues behind
// a slow one in the background.
type lane struct {
	wake  signal
	table chan struct{} // held while a digest of this kind has a table in memory
}

// signal wakes a goroutine.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait returns after a signal or a timeout, or false when ctx ends.
func (s signal) wait(ctx context.Context, timeout time.Duration) bool {
	select {
	case <-s:
	case <-time.After(timeout):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// New returns a Verifier, which answers other brokers at once, and compares nothing before Run.
func New(o Options) *Verifier {
	newLane := func() lane { return lane{make(signal, 1), make(chan struct{}, 1)} }
	return &Verifier{o: o, core: NewCore(o.Node, o.Interval, time.Now()), awaited: newLane(), background: newLane(),
		followWake: make(signal, 1), remedyWake: make(signal, 1), verifiedWake: make(signal, 1)}
}

// Run works until ctx ends.
func (v *Verifier) Run(ctx context.Context) {
	defer v.o.Topics.Store().Watch(func(*meta.Image) { v.followWake.send() })()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { v.runLane(ctx, true) })
	wg.Go(func() { v.runLane(ctx, false) })
	wg.Go(func() { v.runRemedies(ctx) })
	wg.Go(func() { v.reportVerified(ctx) })
	wg.Go(func() { v.runInquiries(ctx) })
	wg.Go(func() { v.runWitnesses(ctx) })
	for v.follow(); v.followWake.wait(ctx, time.Hour); {
		v.follow()
	}
}

func (v *Verifier) lane(awaited bool) *lane {
	if awaited {
		return &v.awaited
	}
	return &v.background
}

// with calls f under the lock.
func (v *Verifier) with(f func(core *Core, now time.Time)) {
	v.mu.Lock()
	defer v.mu.Unlock()
	f(v.core, time.Now())
}

// follow passes the newest metadata to the core.
func (v *Verifier) follow() {
	v.with(func(c *Core, now time.Time) {
		if c.Follow(now, v.o.Topics.Store().Image()) {
			v.awaited.wake.send()
		}
	})
}

// runLane gives each comparison of one kind a step in turn.
func (v *Verifier) runLane(ctx context.Context, awaited bool) {
	for wait := time.Duration(0); v.lane(awaited).wake.wait(ctx, wait); {
		var due []*Run
		v.with(func(c *Core, now time.Time) { due, wait = c.Claim(now, awaited) })
		for _, r := range due {
			if ctx.Err() == nil {
				v.step(ctx, r)
			}
		}
	}
}

// local returns an open replica and its topic. p is nil if there is none.
func (v *Verifier) local(at decisions.Partition) (t *topics.Topic, p *partition.Partition) {
	t = v.o.Topics.ByID(at.Topic)
	if t != nil {
		p, _ = t.Local(int(at.Index))
	}
	return t, p
}

// step makes the next request of a run, or finishes it.
func (v *Verifier) step(ctx context.Context, r *Run) {
	var wanted bool
	v.with(func(c *Core, _ time.Time) { wanted = c.Wants(r) })
	if !wanted {
		return
	}

	// If the replica is offline, or has yet to take its role or to learn the high watermark, the run backs off as after
	// two failures.
	topic, p := v.local(r.Leadership.Partition)
	failures := 2
	if p != nil && p.Epoch() == r.Leadership.Epoch && !awaitsHighWatermark(p) {
		size := stepBytes(v.rate(r.Leadership.Partition, r.awaited))
		request, more := r.Next(boundsOf(topic, p, size), rand.Uint64())
		if !more {
			v.finish(ctx, r, topic)
			return
		}
		failures = r.Observe(request, v.ask(ctx, r, request))
	}
	if failures > 0 {
		v.with(func(c *Core, now time.Time) { c.BackOff(now, r, failures) })
	}
}

// awaitsHighWatermark reports whether a new leader is about to learn the high watermark. Until then, a comparison would omit
// committed records.
func awaitsHighWatermark(p *partition.Partition) bool {
	leadership, _ := partition.Leader{Partition: p}.Leadership()
	return !leadership.Settled() && p.Role().HasMinISR()
}

// finish records the result of a run, and tells the replicas of a difference.
func (v *Verifier) finish(ctx context.Context, r *Run, topic *topics.Topic) {
	var f Finished
	v.with(func(c *Core, now time.Time) {
		if c.Wants(r) {
			f = c.Finish(now, r, topic.Compacted())
		}
	})
	log := v.o.Logger.With("partition", nameOf(topic.Topic, r.Leadership.Index), "result", f.Result, "detail", f.Detail)
	switch {
	case f.News && f.Difference.Majority != nil:
		log.Error("in-sync replicas have different contents; the minority will be set aside and copied again")
	case f.News:
		log.Error("in-sync replicas have different contents and no majority, so all are kept; " +
			"`streambus cluster verify --help` explains how to choose one")
	case f.Resolved:
		log.Info("the in-sync replicas agree again")
	}
	if f.Verified {
		v.verifiedWake.send()
	} else if f.Reassigning {
		log.Warn("a reassignment keeps its old replicas until those that stay are verified")
	}
	if f.Difference != nil {
		v.announce(ctx, *f.Difference, f.Compared)
	}
}
