package repair

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
)

// Options configure a Repairer.
type Options struct {
	Node    int32
	Engine  *engine.Engine
	Topics  *topics.Manager
	Tier    *tier.Reader // nil without tiered storage
	Cluster Cluster      // nil on a standalone broker
	// Call makes an idempotent call to another broker. Only a cluster needs it.
	Call   func(ctx context.Context, b *meta.Broker, call int8, request rpc.Message) ([]byte, error)
	Logger *slog.Logger
}

// Cluster makes a repair's requests to the controller. Each returns when the local metadata has the change.
type Cluster interface {
	CanLeaveISR(decisions.Leadership) bool
	TransferTo(ctx context.Context, broker int32, all []decisions.Leadership, drain bool) error
	ReportOffline(context.Context, []decisions.Leadership) error
	LeaveISR(context.Context, []decisions.Leadership) error
}

const (
	idleInterval = time.Second            // between checks for logs that do not open
	busyInterval = 100 * time.Millisecond // between steps while a replica is damaged
	maxPatches   = 4                      // at once; each holds a few MiB
	maxInspects  = 16                     // at once, because each needs a connection
)

// Repairer repairs this broker's damaged replicas.
type Repairer struct {
	o        Options
	core     *Core       // owned by Run
	outcomes chan func() // for Run to apply to the core
	patches  chan struct{}
	inspects chan struct{}
	wg       sync.WaitGroup
}

// New returns a Repairer, which does nothing before Run.
func New(o Options) *Repairer {
	return &Repairer{o: o, core: NewCore(o.Node, o.Cluster == nil), outcomes: make(chan func(), maxInspects),
		patches: make(chan struct{}, maxPatches), inspects: make(chan struct{}, maxInspects)}
}

// Run repairs until ctx ends.
func (r *Repairer) Run(ctx context.Context) {
	defer r.wg.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-r.o.Engine.CorruptionFound():
		case outcome := <-r.outcomes:
			for outcome(); len(r.outcomes) > 0; {
				(<-r.outcomes)()
			}
		case <-ctx.Done():
			return
		}
		damaged := r.damaged()
		r.carryOut(ctx, r.core.Step(time.Now(), damaged))
		timer.Reset(idleInterval)
		if len(damaged) > 0 {
			timer.Reset(busyInterval)
		}
	}
}

// Corrupt returns the local replicas that need a repair. It may be called from any goroutine.
func (r *Repairer) Corrupt() (all []decisions.Partition) {
	for _, d := range r.damaged() {
		all = append(all, d.Partition)
	}
	return all
}

// damaged returns the local replicas that need a repair.
func (r *Repairer) damaged() (all []Damaged) {
	if r.o.Engine.CorruptRanges() == 0 && (r.o.Cluster == nil || r.o.Topics.Offline() == 0) {
		return nil
	}
	for _, t := range r.o.Topics.All() {
		for n := range t.Partitions {
			d := Damaged{Partition: decisions.Partition{Topic: t.ID, Index: int32(n)}, Offline: t.Corrupt(n)}
			if p, _ := t.Local(n); p != nil {
				ranges := p.Log().Corruptions()
				if len(ranges) == 0 {
					continue
				}
				d.HighWatermark = p.HighWatermark()
				d.Uncommitted = ranges[len(ranges)-1].Next > d.HighWatermark
			} else if !d.Offline {
				continue
			}
			if r.o.Cluster != nil {
				d.At = t.Replicas.At(n)
				d.CanLeaveISR = r.o.Cluster.CanLeaveISR(d.leadership())
			}
			all = append(all, d)
		}
	}
	return all
}

// carryOut starts the patches and inspections, and makes the requests to the controller in batches.
func (r *Repairer) carryOut(ctx context.Context, actions []Action) {
	requests := map[Action][]decisions.Leadership{}
	for _, a := range actions {
		switch leadership := a.Leadership; a.Kind {
		case Patch:
			r.spawn(ctx, r.patches, func() func() { return r.patch(ctx, a) })
		case Inspect:
			r.spawn(ctx, r.inspects, func() func() { return r.inspect(ctx, a) })
		case Replace:
			if r.condemn(a) {
				requests[Action{Kind: LeaveISR}] = append(requests[Action{Kind: LeaveISR}], leadership)
			}
		default:
			a.Leadership = decisions.Leadership{}
			requests[a] = append(requests[a], leadership)
		}
	}
	for a, leaderships := range requests {
		var err error
		switch a.Kind {
		case Transfer:
			r.o.Logger.Info("transferring the leadership of corrupt replicas", "partitions", len(leaderships), "to", a.Broker)
			err = r.o.Cluster.TransferTo(ctx, a.Broker, leaderships, a.Drain)
		case ReportOffline:
			err = r.o.Cluster.ReportOffline(ctx, leaderships)
		case LeaveISR:
			err = r.o.Cluster.LeaveISR(ctx, leaderships)
		}
		if err != nil && ctx.Err() == nil {
			r.o.Logger.Warn("cannot report corrupt replicas to the controller; retrying", "partitions", len(leaderships), "err", err)
		}
	}
}

// condemn records the verdict of a Replace, and reports whether the replica may leave the ISR.
func (r *Repairer) condemn(a Action) bool {
	err := r.o.Topics.Condemn(a.Partition, a.Verdict())
	if t := r.o.Topics.ByID(a.Topic); t != nil && errors.Is(err, engine.ErrNoRoomForCopy) && r.core.LacksRoom(a.Partition) {
		r.o.Logger.Error("a corrupt replica must be replaced, and waits for disk space; free some, or reassign the partition",
			"partition", fmt.Sprintf("%s-%d", t.Name, a.Index), "err", err)
	}
	return err == nil
}

// spawn runs work once a slot is free, and passes its outcome to Run.
func (r *Repairer) spawn(ctx context.Context, slots chan struct{}, work func() (outcome func())) {
	r.wg.Go(func() {
		select {
		case slots <- struct{}{}:
		case <-ctx.Done():
			return
		}
		outcome := work()
		<-slots
		select {
		case r.outcomes <- outcome:
		case <-ctx.Done():
		}
	})
}

// local returns an open replica and its topic. p is nil if there is none.
func local(all *topics.Manager, at decisions.Partition) (t *topics.Topic, p *partition.Partition) {
	if t = all.ByID(at.Topic); t != nil {
		p, _ = t.Local(int(at.Index))
	}
	return t, p
}

func (r *Repairer) patch(ctx context.Context, a Action) (outcome func()) {
	t, p := local(r.o.Topics, a.Partition)
	if p == nil {
		return func() { r.core.Patched(time.Now(), a.Partition, false, false) }
	}
	_, err := p.Log().Repair(r.sources(ctx, t, a.Partition, p)...)
	stuck := ctx.Err() == nil && (errors.Is(err, engine.ErrNoIntactCopy) || errors.Is(err, engine.ErrCorrupt))
	return func() {
		if r.core.Patched(time.Now(), a.Partition, err == nil, stuck) {
			r.o.Logger.Warn("cannot repair corrupt records in place; the replica is kept, and "+r.remedy(),
				"partition", p.Log().Name(), "err", err)
		}
	}
}

// remedy says what follows a failed patch.
func (r *Repairer) remedy() string {
	if r.o.Cluster == nil {
		return "needs its file restored from a backup, or the records deleted"
	}
	return "will be replaced once the leader's has been verified; if that is corrupt too, restore a backup or delete the records"
}

func (r *Repairer) inspect(ctx context.Context, a Action) (outcome func()) {
	if !a.Verify { // a verification takes as long as the log is, and ends early if its broker is fenced
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}
	var got rpc.ReplicaReport
	body, err := r.call(ctx, a.Broker, rpc.CallInspectReplica, rpc.InspectReplica{Topic: a.Topic, Index: a.Index, Verify: a.Verify})
	var report Report // A broker that does not answer is no witness of an intact copy.
	if err == nil && rpc.Decode(body, &got) == nil {
		report = Report{Intact: got.Intact, Verified: got.Verified, End: got.End}
	}
	return func() { r.core.Inspected(time.Now(), a, report) }
}

// errUnavailable means that the metadata has no such broker, or has fenced it.
var errUnavailable = errors.New("the broker is unavailable")

// call makes a call to a broker, and returns its response.
func (r *Repairer) call(ctx context.Context, broker int32, call int8, request rpc.Message) ([]byte, error) {
	b := r.o.Topics.Store().Image().Registered[broker]
	if b == nil || b.Fenced {
		return nil, errUnavailable
	}
	return r.o.Call(ctx, b, call, request)
}
