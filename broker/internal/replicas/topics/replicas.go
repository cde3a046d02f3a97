package topics

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/base/statelog"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// replicaManager opens and removes this broker's replicas, and gives them their roles from the metadata.
type replicaManager struct {
	Cluster
	catalog *Catalog
	engine  *engine.Engine
	live    *config.Live
	store   *meta.Store
	log     *slog.Logger
	states  *statelog.Logger

	wakeReconciler func() // also called when a truncation that blocked StopFetching is done

	condemned atomic.Bool // a replica has become stale or was abandoned since the last image was applied

	mu       sync.Mutex
	verdicts reconcile.Verdicts
}

// apply opens, updates or removes the local replica of one partition. changed is reconcile.Result.Changed.
func (r *replicaManager) apply(i *meta.Image, t *Topic, n int, was slot) (now slot, changed bool, err error) {
	if refill, ok := was.err.(*partition.Refill); ok && (refill.Epoch != t.Replicas.At(n).Epoch || !t.Tier.Compact) {
		refill.Cancel()
	}
	local := &localReplica{m: r, image: i, topic: t, index: n, slot: was}
	result, err := reconcile.Partition(local, r.Node, t.Replicas.At(n), effectiveMinISR(r.live.View(), t.Topic, t.Replicas.At(n)), was.err)
	if local.failed && err == nil {
		r.logOffline(local.name(), len(t.Replicas.At(n).Brokers) > 1, was.err, result.Offline)
	}
	local.err = result.Offline
	return local.slot, result.Changed || local.p != was.p, err
}

// logOffline logs why a replica is offline. A shortage is retried every second, and logged once.
func (r *replicaManager) logOffline(name string, replicated bool, was, now error) {
	repeats := func(shortage error) bool { return errors.Is(was, shortage) && errors.Is(now, shortage) }
	switch _, refills := now.(*partition.Refill); {
	case refills, repeats(engine.ErrResourceExhausted), repeats(engine.ErrNoRoomForCopy), was != nil && now != nil && was.Error() == now.Error():
		// The cause has been logged already.
	case errors.Is(now, engine.ErrNoRoomForCopy):
		r.log.Error("replica must start over, and waits for disk space; free some, or reassign the partition", "partition", name, "err", now)
	case replicated && errors.Is(now, engine.ErrCorrupt):
		// The advice in the engine's error is for a partition without other replicas.
		r.log.Error("replica is offline until the broker has copied it from the leader; follow the advice in err only if no other "+
			"replica is intact", "partition", name, "err", now)
	default:
		r.log.Error("replica is offline", "partition", name, "err", now)
	}
}

// localReplica is the reconcile.Replica of one partition, for one call of apply.
type localReplica struct {
	slot
	m      *replicaManager
	image  *meta.Image
	topic  *Topic
	index  int
	failed bool // the last attempt to open it, to remove it or to prepare it for leading failed
}

func (r *localReplica) name() string { return logName(r.topic.Name, r.index) }

func (r *localReplica) id() decisions.Partition {
	return decisions.Partition{Topic: r.topic.ID, Index: int32(r.index)}
}

func (r *localReplica) Role() *partition.Role {
	if r.p == nil {
		return nil
	}
	return r.p.Role()
}

func (r *localReplica) Open(role partition.Role) error {
	m, at, o := r.m, r.id(), r.topic.options
	o.Earlier = m.catalog.view.Load().byName.Len() == 0
	peers := &partition.Peers{Lag: m.Lag, ProposeISR: func(p *partition.Partition, was partition.Role, isr []int32) {
		m.ProposeISR(decisions.Proposal{Partition: at, Epoch: was.Epoch, PartitionEpoch: was.PartitionEpoch, ISR: isr},
			partition.Leader{Partition: p}.ProposalFailed)
	}, Stale: func() {
		m.condemned.Store(true)
		m.wakeReconciler()
	}}

	p, err := partition.OpenAs(m.engine, r.name(), role, o, peers)
	r.failed = err != nil
	if r.failed {
		return err
	}
	r.p = p
	attachTier(p, m.store, r.topic, r.index)
	m.logRole(p, &unopened, &role)
	return nil
}

func (r *localReplica) Verdict() reconcile.Verdict {
	return r.m.verdict(r.id(), r.topic.Replicas.At(r.index))
}

func (r *localReplica) Log() reconcile.LogState {
	s := logState(r.p)
	s.Compact = r.topic.options.Compact
	return s
}

// logState returns what an open log says about itself.
func logState(p *partition.Partition) reconcile.LogState {
	log := p.Log()
	erased, _ := log.Erased()
	return reconcile.LogState{Open: true, Corrupt: len(log.Corruptions()) > 0, Start: log.StartOffset(), End: log.EndOffset(),
		Held: p.HeldEnd(), Suspect: log.Suspect(), LostHeld: log.LostHeld(), Diverged: log.Diverged(), Erased: erased}
}

func (r *localReplica) PrepareToLead() error {
	err := alignWithTier(r.m.engine, r.p, r.image, r.topic, r.index, r.err, r.m.log)
	r.failed = err != nil
	if !r.failed {
		holdTxns(r.p, r.image, r.topic, r.index, r.m.log)
	}
	return err
}

func (r *localReplica) SetRole(role partition.Role) {
	r.m.catalog.Changes.record(r.p.Role(), &role)
	r.m.logRole(r.p, r.p.Role(), &role)
	r.p.SetRole(role)
}

func (r *localReplica) StartFetching(leader int32) {
	r.m.StartFetching(r.p, FetchTarget{r.id(), leader})
}

func (r *localReplica) StopFetching() bool { return r.m.StopFetching(r.p, r.m.wakeReconciler) }
