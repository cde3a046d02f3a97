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

// replicas are this broker's copies of a cluster's partitions: each is opened, gets the role that the metadata says, and is dropped.
type replicas struct {
	Member
	catalog *Catalog
	engine  *engine.Engine
	live    *config.Live
	store   *meta.Store
	log     *slog.Logger
	states  *statelog.Logger
	free    func() // a copy that could not be left may be
}

// errBeingCut: a copy keeps its old role while its log is cut.
var errBeingCut = errors.New("its log is still being cut to where it parted from its last leader's; that may wait for room on the disk")

// has says whether any partition of a topic is to be here.
func (r *replicas) has(t *meta.Topic) bool {
	return slices.ContainsFunc(t.Replicas, func(at meta.Replicas) bool { return slices.Contains(at.Brokers, r.Node) })
}

// place gives one partition its place. moved says that this broker has another role in it than before.
func (r *replicas) place(t *Topic, n int, was slot) (now slot, moved bool, err error) {
	to := t.Replicas[n]
	if !slices.Contains(to.Brokers, r.Node) {
		if was.p != nil {
			r.Leave(was.p, nil)
			was.p.Close()
			r.states.Change("deleting replica", logName(t.Name, n), "the partition was reassigned", "epoch", to.Epoch, "replicas", to.Brokers)
			past := was.traffic()
			return slot{past: &past}, true, dropLogs(r.engine, t.Name, n, n+1)
		}
		return slot{past: was.past}, false, nil
	}
	at := control.Partition{Topic: t.ID, Index: int32(n)}
	role := partition.Role{
		Self: r.Node, Leader: to.Leader, Epoch: to.Epoch, PartitionEpoch: to.Version, Replicas: to.Brokers, ISR: to.ISR,
		MinISR: control.Least(to, MinISR(r.live.View(), t.Topic)),
	}
	if to.Leader == meta.NoBroker && errors.Is(was.err, engine.ErrCorrupt) {
		return was, false, nil // as the controller was told: who opened it now would have nobody lead it until this broker starts again
	}
	if was.p == nil {
		past := was.past
		was, err = r.open(t, n, at, role)
		if was.past = past; was.p == nil {
			return was, false, err
		}
		moved = true
		r.logRole(was.p, &unopened, &role)
	} else {
		if moved = role.LeaderChanged(was.p.Role()); moved && !r.Leave(was.p, r.free) { // whoever it was copied from: nothing of an older epoch may come now
			was.err = errBeingCut
			return was, false, nil
		}
		was.err = nil
		r.catalog.Changes.note(was.p.Role(), &role)
		r.logRole(was.p, was.p.Role(), &role)
		was.p.SetRole(role)
	}
	if moved && role.Follows() {
		r.Follow(was.p, Copied{at, to.Leader, r.anew(t, was.p, to)})
	}
	return was, moved, nil
}

// anew says whether a copy is to begin anew with a leader. One of a compacted log must if it was never whole, or is from before the partition was moved away
// and back: until the others knew that there is somebody to wait for, each of them let go of tombstones and markers of transactions in its own time. So this
// one may lack what the last leader had yet to send, and the next one has not. With the leader that it began with it goes on, also after a restart.
func (r *replicas) anew(t *Topic, p *partition.Partition, to meta.Replicas) bool {
	switch log := p.Log(); {
	case r.counts(to):
		return false
	case harmed(p):
		r.log.Warn("a damaged copy is made anew from its leader", "partition", log.Name(), "leader", to.Leader)
		return true
	case !t.options.Compact || log.StartOffset() == log.EndOffset():
		return false
	default:
		half, with := partition.Follower{Partition: p}.InitialSync()
		return !with && (half || slices.Contains(to.Adding, r.Node))
	}
}

// clear drops the logs of partitions that others have by now: they were moved there while this broker was away, or it stopped before it had dropped them.
// held are the topics of which it had any then. No log may be open.
func (r *replicas) clear(i *meta.Image, held immutable.Map[meta.UUID, string]) error {
	return dropAll(r.engine, func(topic string, n int) bool {
		t := i.Topics.Get(topic)
		gone := t != nil && held.Get(t.ID) != "" && n < len(t.Replicas) && !slices.Contains(t.Replicas[n].Brokers, r.Node)
		if gone {
			r.log.Info("what is here of a partition goes: others have it by now", "partition", logName(topic, n), "brokers", t.Replicas[n].Brokers)
		}
		return gone
	})
}

// open opens a partition for its role. One that is damaged, or for which something is lacking, is offline.
func (r *replicas) open(t *Topic, n int, at control.Partition, role partition.Role) (slot, error) {
	o := t.options
	o.Earlier = r.catalog.view.Load().byName.Len() == 0
	name := logName(t.Name, n)
	peers := &partition.Peers{Lag: r.Lag, ProposeISR: func(p *partition.Partition, was partition.Role, isr []int32) {
		r.Propose(control.Proposal{Partition: at, Epoch: was.Epoch, Version: was.PartitionEpoch, ISR: isr}, partition.Leader{Partition: p}.ProposalFailed)
	}}
	p, err := partition.OpenAs(r.engine, name, role, o, peers)
	if errors.Is(err, engine.ErrCorrupt) && role.Follows() && !r.counts(t.Replicas[n]) {
		r.log.Warn("a damaged copy is made anew from its leader", "partition", name, "leader", role.Leader, "err", err)
		if err = dropLogs(r.engine, t.Name, n, n+1); err == nil {
			p, err = partition.OpenAs(r.engine, name, role, o, peers)
		}
	}
	switch {
	case err == nil:
		return slot{p: p}, nil
	case errors.Is(err, engine.ErrFailed), errors.Is(err, engine.ErrClosed):
		return slot{}, err
	}
	r.log.Error("this broker's copy of a partition is offline", "partition", name, "err", err)
	return slot{err: err}, nil
}
