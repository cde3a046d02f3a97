package topics

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/base/statelog"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// replicaManager opens and deletes this broker's replicas, and gives them their roles from the metadata.
type replicaManager struct {
	Cluster
	catalog *Catalog
	engine  *engine.Engine
	live    *config.Live
	store   *meta.Store
	log     *slog.Logger
	states  *statelog.Logger
	free    func() // wakes the reconciler, as when a truncation that blocked StopFetching is done

	foundStale atomic.Bool // a replica has become stale or was abandoned since the last image was applied
	approvals  sync.Map    // of decisions.Partition to reconcile.Approval
	conflicts  conflicts
}

// apply opens, updates or deletes the local replica of one partition. changed is reconcile.Result.Changed.
func (r *replicaManager) apply(i *meta.Image, t *Topic, n int, was slot) (now slot, changed bool, err error) {
	if refill, ok := was.err.(*partition.Refill); ok && (refill.Epoch != t.Replicas[n].Epoch || !t.Tier.Compact) {
		refill.Cancel()
	}
	local := &localReplica{m: r, image: i, topic: t, index: n, slot: was}
	result, err := reconcile.Partition(local, r.Node, t.Replicas[n], effectiveMinISR(r.live.View(), t.Topic, t.Replicas[n]), was.err)
	if local.failed && err == nil {
		r.logOffline(local.name(), was.err, result.Offline)
	}
	local.err = result.Offline
	return local.slot, result.Changed, err
}

// logOffline logs why a replica is offline. A shortage is retried every second, and logged once.
func (r *replicaManager) logOffline(name string, was, now error) {
	repeats := func(shortage error) bool { return errors.Is(was, shortage) && errors.Is(now, shortage) }
	switch _, refills := now.(*partition.Refill); {
	case refills, repeats(engine.ErrResourceExhausted), repeats(engine.ErrNoRoomForCopy):
	case errors.Is(now, engine.ErrNoRoomForCopy):
		r.log.Error("replica must start over, and waits for disk space; free some, or reassign the partition", "partition", name, "err", now)
	default:
		r.log.Error("replica is offline", "partition", name, "err", now)
	}
}

// dropReassigned deletes the logs that reconcile.Reassigned names. No log may be open.
func (r *replicaManager) dropReassigned(i *meta.Image, hosted immutable.Map[meta.UUID, string]) error {
	return dropMatching(r.engine, func(topic string, n int) bool {
		gone := reconcile.Reassigned(i, hosted, r.Node, topic, n)
		if gone {
			r.log.Info("deleting stale replica: the partition was reassigned", "partition", logName(topic, n), "brokers",
				i.Topics.Get(topic).Replicas[n].Brokers)
		}
		return gone
	})
}

// localReplica is the reconcile.Replica of one partition, for one call of apply.
type localReplica struct {
	slot
	m      *replicaManager
	image  *meta.Image
	topic  *Topic
	index  int
	failed bool // the last attempt to open it, or to prepare it for leading, failed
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
		m.foundStale.Store(true)
		m.free()
	}}
	p, err := partition.OpenAs(m.engine, r.name(), role, o, peers)
	if r.failed = err != nil; r.failed {
		return err
	}
	r.p = p
	attachTier(p, m.store, r.topic, r.index)
	m.logRole(p, &unopened, &role)
	return nil
}

func (r *localReplica) Discard(role partition.Role, cause error) error {
	r.m.log.Warn("replica is corrupt; re-replicating from the leader", "partition", r.name(), "leader", role.Leader, "err", cause)
	return dropLogs(r.m.engine, r.topic.Name, r.index, r.index+1)
}

func (r *localReplica) TakeApproval() (reconcile.Approval, bool) {
	v, ok := r.m.approvals.Load(r.id())
	a, _ := v.(reconcile.Approval)
	if ok && !a.Outvoted {
		r.m.approvals.CompareAndDelete(r.id(), v)
	}
	return a, ok
}

func (r *localReplica) Log() reconcile.LogState {
	log := r.p.Log()
	s := reconcile.LogState{Corrupt: hasCorruptRecords(r.p), Compact: r.topic.options.Compact, Start: log.StartOffset()}
	s.Syncing, s.SameLeader = partition.Follower{Partition: r.p}.InitialSync()
	s.Erased, _ = r.p.Erased()
	s.End, s.Diverged = log.EndOffset(), engine.ReplicaOf(log).Diverged()
	s.Abandoned = r.m.conflicts.abandoned(r.id(), r.p.Role().Epoch)
	return s
}

func (r *localReplica) PrepareToLead() error {
	err := alignWithTier(r.p, r.image, r.topic, r.index, r.err, r.m.log)
	if r.failed = err != nil; !r.failed {
		holdTxns(r.p, r.image, r.topic, r.index, r.m.log)
	}
	return err
}

func (r *localReplica) SetRole(role partition.Role) {
	r.m.catalog.Changes.record(r.p.Role(), &role)
	r.m.logRole(r.p, r.p.Role(), &role)
	r.p.SetRole(role)
}

func (r *localReplica) StartFetching(leader int32, rebuild bool) {
	if rebuild && hasCorruptRecords(r.p) {
		r.m.log.Warn("replica is corrupt; re-replicating from the leader", "partition", r.name(), "leader", leader)
	}
	r.m.StartFetching(r.p, FetchTarget{r.id(), leader, rebuild})
}

func (r *localReplica) StopFetching() bool { return r.m.StopFetching(r.p, r.m.free) }

// setAsideReasons explain each cause, and what becomes of the old copy.
var setAsideReasons = map[reconcile.Cause]string{
	reconcile.Stale:    "it is replicated again; the old copy is kept until the new one is verified",
	reconcile.Outvoted: "it differs from the majority, and is replicated again; delete the old copy when you no longer need it",
	reconcile.Diverged: "it may have records of a history that the quorum has lost, and is replicated again; delete the old copy " +
		"when you no longer need it",
	reconcile.Abandoned: "the other replicas have lost committed records and continued without them, and the topic's current flush " +
		"settings allow a loss; it is replicated again; the old copy may be the only one with those records",
}

func (r *localReplica) SetAside(why reconcile.Cause) error {
	kept, err := r.m.engine.SetAside(r.name())
	if r.failed = err != nil; r.failed {
		return err
	}
	r.p.Close()
	r.m.approvals.Delete(r.id())
	if why == reconcile.Abandoned {
		r.m.conflicts.markSetAside(r.id())
	}
	r.m.states.Change("set replica aside", r.name(), setAsideReasons[why], "dir", kept)
	past := r.traffic()
	r.slot = slot{past: &past}
	return nil
}

func (r *localReplica) Delete() error {
	to := r.topic.Replicas[r.index]
	r.m.StopFetching(r.p, nil)
	r.p.Close()
	r.m.states.Change("deleting replica", r.name(), "the partition was reassigned", "epoch", to.Epoch, "replicas", to.Brokers)
	past := r.traffic()
	r.slot = slot{past: &past}
	return dropLogs(r.m.engine, r.topic.Name, r.index, r.index+1)
}
