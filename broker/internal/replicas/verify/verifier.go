package verify

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/broker/internal/replicas/verify/status"
)

// Options configure a Verifier.
type Options struct {
	Node     int32
	Topics   *topics.Manager
	Cluster  Cluster
	Peers    Peers
	Interval time.Duration // between a partition's comparisons in the background; 0: none
	MaxKeys  int           // see engine.DigestOptions; two digests may run at once
	Room     func() int64  // bytes that the disk can still take
	Logger   *slog.Logger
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
	tickInterval = time.Second           // between checks for work that no event announces
	stepBackoff  = 25 * time.Millisecond // doubles with each failure of a step
	callTimeout  = 10 * time.Second      // of a call that reads no log
)

// Verifier compares the replicas of the partitions that this broker leads, and answers other leaders. It is safe for
// concurrent use.
type Verifier struct {
	o     Options
	began time.Time

	awaited, background lane
	followWake          signal
	remedyWake          signal
	vouchWake           signal
	readBytes           atomic.Int64
	replaced            map[decisions.Partition]time.Time // when local replicas were outvoted and left the ISR; owned by runRemedies

	mu       sync.Mutex
	image    *meta.Image // that the tasks reflect
	tasks    byPartition[*task]
	findings byPartition[*finding]
	results  map[string]int64 // counts by the results of package status
}

// lane runs one step of a comparison at a time. There are two, so that nobody waits for the background's pace.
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

// byPartition is a map from which a topic can be removed without knowing its partitions.
type byPartition[T any] map[meta.UUID]map[int32]T

func (m byPartition[T]) get(p decisions.Partition) T { return m[p.Topic][p.Index] }

func (m byPartition[T]) put(p decisions.Partition, v T) {
	if m[p.Topic] == nil {
		m[p.Topic] = map[int32]T{}
	}
	m[p.Topic][p.Index] = v
}

func (m byPartition[T]) all(yield func(decisions.Partition, T) bool) {
	for topic, some := range m {
		for index, v := range some {
			if !yield(decisions.Partition{Topic: topic, Index: index}, v) {
				return
			}
		}
	}
}

// New returns a Verifier, which answers other brokers at once, and compares nothing before Run.
func New(o Options) *Verifier {
	newLane := func() lane { return lane{make(signal, 1), make(chan struct{}, 1)} }
	return &Verifier{o: o, began: time.Now(), awaited: newLane(), background: newLane(),
		followWake: make(signal, 1), remedyWake: make(signal, 1), vouchWake: make(signal, 1),
		tasks: byPartition[*task]{}, findings: byPartition[*finding]{}, replaced: map[decisions.Partition]time.Time{},
		results: map[string]int64{}}
}

// Run works until ctx ends.
func (v *Verifier) Run(ctx context.Context) {
	defer v.o.Topics.Store().Watch(func(*meta.Image) { v.followWake.send() })()
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { v.runLane(ctx, true) })
	wg.Go(func() { v.runLane(ctx, false) })
	wg.Go(func() { v.runRemedies(ctx) })
	wg.Go(func() { v.runVouching(ctx) })
	wg.Go(func() { v.runReplacements(ctx) })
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

// follow brings the tasks in line with the newest metadata.
func (v *Verifier) follow() {
	v.mu.Lock()
	defer v.mu.Unlock()
	before, i, now := v.image, v.o.Topics.Store().Image(), time.Now()
	v.image = i
	for id := range reconcile.ChangedOr(i.ByID.Keys(), before, i) {
		v.followTopic(now, id)
	}
	if before != nil && !maps.Equal(before.Registered, i.Registered) {
		for id := range v.tasks {
			v.followTopic(now, id)
		}
	}
}

// followTopic updates the tasks of one topic, which may be deleted. The caller holds mu.
func (v *Verifier) followTopic(now time.Time, id meta.UUID) {
	var replicas []meta.Replicas
	if topic := v.image.ByID.Get(id); topic != nil {
		replicas = topic.Replicas
	}
	for n, at := range replicas {
		p := decisions.Partition{Topic: id, Index: int32(n)}
		if !slices.Contains(at.Brokers, v.o.Node) {
			delete(v.findings[id], p.Index)
		}
		t := v.tasks.get(p)
		if at.Leader != v.o.Node || len(at.Brokers) < 2 {
			if t != nil {
				t.abandon()
				delete(v.tasks[id], p.Index)
			}
			continue
		}
		if t == nil {
			t = &task{interval: v.o.Interval}
			v.tasks.put(p, t)
		}
		f := v.findings.get(p)
		if t.update(now, at, membersOf(v.image, at), f != nil && !f.resolved); !t.reassigning.IsZero() {
			v.awaited.wake.send()
		}
	}
	if replicas == nil {
		for _, t := range v.tasks[id] {
			t.abandon()
		}
		delete(v.tasks, id)
		delete(v.findings, id)
	}
}

// runLane gives each comparison of one kind a step in turn.
func (v *Verifier) runLane(ctx context.Context, awaited bool) {
	for wait := time.Duration(0); v.lane(awaited).wake.wait(ctx, wait); {
		var due map[decisions.Partition]*run
		due, wait = v.claim(awaited)
		for p, r := range due {
			if ctx.Err() == nil {
				v.step(ctx, p, r)
			}
		}
	}
}

// claim returns the runs whose steps are due, and how long to wait after those.
func (v *Verifier) claim(awaited bool) (due map[decisions.Partition]*run, wait time.Duration) {
	v.mu.Lock()
	defer v.mu.Unlock()
	now := time.Now()
	due, wait = map[decisions.Partition]*run{}, tickInterval
	for p, t := range v.tasks.all {
		if r := t.claim(now, awaited); r != nil {
			due[p], wait = r, 0
		} else if t.run != nil && t.run.awaited == awaited {
			wait = min(wait, max(t.run.notBefore.Sub(now), stepBackoff))
		}
	}
	return due, wait
}

// local returns an open replica and its topic. p is nil if there is none.
func (v *Verifier) local(at decisions.Partition) (t *topics.Topic, p *partition.Partition) {
	if t = v.o.Topics.ByID(at.Topic); t != nil {
		p, _ = t.Local(int(at.Index))
	}
	return t, p
}

// step makes the next request of a run, or finishes it.
func (v *Verifier) step(ctx context.Context, at decisions.Partition, r *run) {
	v.mu.Lock()
	t := v.tasks.get(at)
	if t == nil || t.run != r {
		v.mu.Unlock()
		return
	}
	term := decisions.Leadership{Partition: at, Epoch: t.at.Epoch}
	v.mu.Unlock()
	topic, p := v.local(at)
	failures := 2 // the replica is offline, or has yet to take its role
	if p != nil && p.Epoch() == term.Epoch && !settling(p) {
		request, more := r.Next(boundsOf(v.o.Topics.Store().Image(), topic, p), rand.Uint64())
		if !more {
			v.finish(ctx, term, r, topic)
			return
		}
		failures = r.Observe(request, v.ask(ctx, term, r, request))
	}
	if failures > 0 {
		v.mu.Lock()
		r.notBefore = time.Now().Add(stepBackoff << failures)
		v.mu.Unlock()
	}
}

// settling reports whether a new leader is about to learn the high watermark. A comparison would omit committed records.
func settling(p *partition.Partition) bool {
	term, _ := partition.Leader{Partition: p}.Leadership()
	return !term.Settled() && p.Role().HasMinISR()
}

// finish records the result of a run, and tells the replicas of a difference.
func (v *Verifier) finish(ctx context.Context, term decisions.Leadership, r *run, topic *topics.Topic) {
	v.mu.Lock()
	t := v.tasks.get(term.Partition)
	if t == nil || t.run != r {
		v.mu.Unlock()
		return
	}
	differed := t.differs
	o, news := t.finish(time.Now(), r.Result(), topic.Compacted())
	result, detail := o.Describe(o.at)
	v.results[result]++
	if f := v.findings.get(term.Partition); o.Differs() {
		v.findings.put(term.Partition, &finding{Difference: differenceOf(term, o), outcome: o})
	} else if f != nil && result == status.Agree {
		f.resolved = true
	}
	resolved, reassigning, vouches := differed && !t.differs, !t.reassigning.IsZero(), t.vouches()
	v.mu.Unlock()

	log := v.o.Logger.With("partition", nameOf(topic.Topic, term.Index), "result", result, "detail", detail)
	switch {
	case news && o.Majority(o.at) != nil:
		log.Error("in-sync replicas have different contents; the minority will be set aside and copied again")
	case news:
		log.Error("in-sync replicas have different contents and no majority, so all are kept; " +
			"`streambus cluster verify --help` explains how to choose one")
	case resolved:
		log.Info("the in-sync replicas agree again")
	}
	if vouches {
		v.vouchWake.send()
	} else if reassigning {
		log.Warn("a reassignment keeps its old replicas until those that stay are verified")
	}
	if o.Differs() {
		v.announce(ctx, differenceOf(term, o), slices.Concat(o.Groups...))
	}
}
