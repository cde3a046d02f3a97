package topics

import (
	"errors"
	"log/slog"
	"slices"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/immutable"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/statelog"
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
	free    func() // called when a truncation that blocked StopFetching is done
}

// errTruncating marks a replica that keeps its old role until its truncation is done.
var errTruncating = errors.New("the log is still being truncated, which may be waiting for disk space")

// hosts reports whether this broker is a replica of any partition of a topic.
func (r *replicaManager) hosts(t *meta.Topic) bool {
	return slices.ContainsFunc(t.Replicas, func(at meta.Replicas) bool { return slices.Contains(at.Brokers, r.Node) })
}

// apply opens, updates or deletes the local replica of one partition. changed reports that it was added or removed, or
// that its leader or leader epoch changed.
func (r *replicaManager) apply(i *meta.Image, t *Topic, n int, was slot) (now slot, changed bool, err error) {
	to := t.Replicas[n]
	if !slices.Contains(to.Brokers, r.Node) {
		if was.p != nil {
			r.StopFetching(was.p, nil)
			was.p.Close()
			r.states.Change("deleting replica", logName(t.Name, n), "the partition was reassigned", "epoch", to.Epoch,
				"replicas", to.Brokers)
			past := was.traffic()
			return slot{past: &past}, true, dropLogs(r.engine, t.Name, n, n+1)
		}
		return slot{past: was.past}, false, nil
	}
	at := control.Partition{Topic: t.ID, Index: int32(n)}
	role := partition.Role{
		Self: r.Node, Leader: to.Leader, Epoch: to.Epoch, PartitionEpoch: to.PartitionEpoch, Replicas: to.Brokers, ISR: to.ISR,
		MinISR: control.EffectiveMinISR(to, MinISR(r.live.View(), t.Topic)),
	}
	if to.Leader == meta.NoBroker && errors.Is(was.err, engine.ErrCorrupt) {
		return was, false, nil // It was reported offline. If it opened now, it would have no leader until this broker restarts.
	}
	if was.p == nil {
		past := was.past
		was, err = r.open(t, n, at, role)
		if was.past = past; was.p == nil {
			return was, false, err
		}
		changed = true
		r.logRole(was.p, &unopened, &role)
		was.err = r.prepareToLead(i, t, n, was.p, role)
	} else {
		// no response of an older epoch may be applied after this
		if changed = role.LeaderChanged(was.p.Role()); changed && !r.StopFetching(was.p, r.free) {
			was.err = errTruncating
			return was, false, nil
		}
		if changed || was.err != nil {
			if was.err = r.prepareToLead(i, t, n, was.p, role); was.err != nil { // it keeps its old role
				return was, false, nil
			}
		}
		r.catalog.Changes.record(was.p.Role(), &role)
		r.logRole(was.p, was.p.Role(), &role)
		was.p.SetRole(role)
	}
	if changed && role.Follows() {
		r.StartFetching(was.p, FetchTarget{at, to.Leader, r.mustRebuild(t, was.p, to)})
	}
	return was, changed, nil
}

// prepareToLead aligns the log with tiered storage if role is the leader's. After an error the replica is offline.
func (r *replicaManager) prepareToLead(i *meta.Image, t *Topic, n int, p *partition.Partition, role partition.Role) (err error) {
	if role.Leads() {
		if err = alignWithTier(p, i, t, n, r.log); err != nil {
			r.log.Error("replica is offline", "partition", logName(t.Name, n), "err", err)
		}
	}
	return err
}

// mustRebuild reports whether a follower must discard its log before it fetches from a new leader.
//
// Besides a corrupt log, that applies to a compacted log that never finished its initial sync, or that predates a
// reassignment away from this broker and back. Until the other replicas knew that they had to wait for this one, each
// removed tombstones and transaction markers on its own schedule. So this replica may lack a tombstone that the
// previous leader had yet to send and the next leader has removed. Under the leader that it started with, it continues,
// even after a restart.
func (r *replicaManager) mustRebuild(t *Topic, p *partition.Partition, to meta.Replicas) bool {
	switch log := p.Log(); {
	case r.electable(to):
		return false
	case hasCorruptRecords(p):
		r.log.Warn("replica is corrupt; re-replicating from the leader", "partition", log.Name(), "leader", to.Leader)
		return true
	case !t.options.Compact || log.StartOffset() == log.EndOffset():
		return false
	default:
		syncing, sameLeader := partition.Follower{Partition: p}.InitialSync()
		return !sameLeader && (syncing || slices.Contains(to.Adding, r.Node))
	}
}

// dropReassigned deletes the logs of partitions that were reassigned while this broker was down, or just before it
// stopped. hosted has the topics of which it had replicas then. No log may be open.
func (r *replicaManager) dropReassigned(i *meta.Image, hosted immutable.Map[meta.UUID, string]) error {
	return dropMatching(r.engine, func(topic string, n int) bool {
		t := i.Topics.Get(topic)
		gone := t != nil && hosted.Get(t.ID) != "" && n < len(t.Replicas) && !slices.Contains(t.Replicas[n].Brokers, r.Node)
		if gone {
			r.log.Info("deleting stale replica: the partition was reassigned", "partition", logName(topic, n), "brokers",
				t.Replicas[n].Brokers)
		}
		return gone
	})
}

// open opens a replica. One that is corrupt or lacks a resource goes offline.
func (r *replicaManager) open(t *Topic, n int, at control.Partition, role partition.Role) (slot, error) {
	o := t.options
	o.Earlier = r.catalog.view.Load().byName.Len() == 0
	name := logName(t.Name, n)
	peers := &partition.Peers{Lag: r.Lag, ProposeISR: func(p *partition.Partition, was partition.Role, isr []int32) {
		r.ProposeISR(control.Proposal{Partition: at, Epoch: was.Epoch, Version: was.PartitionEpoch, ISR: isr},
			partition.Leader{Partition: p}.ProposalFailed)
	}}
	p, err := partition.OpenAs(r.engine, name, role, o, peers)
	if errors.Is(err, engine.ErrCorrupt) && role.Follows() && !r.electable(t.Replicas[n]) {
		r.log.Warn("replica is corrupt; re-replicating from the leader", "partition", name, "leader", role.Leader, "err", err)
		if err = dropLogs(r.engine, t.Name, n, n+1); err == nil {
			p, err = partition.OpenAs(r.engine, name, role, o, peers)
		}
	}
	switch {
	case err == nil:
		attachTier(p, r.store, t, n)
		return slot{p: p}, nil
	case errors.Is(err, engine.ErrFailed), errors.Is(err, engine.ErrClosed):
		return slot{}, err
	}
	r.log.Error("replica is offline", "partition", name, "err", err)
	return slot{err: err}, nil
}
