package api

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Some clients give up after a few hundred milliseconds of errors, and others do not refresh their metadata for
// seconds. So a request waits briefly for a leader change in progress, Metadata avoids naming a dead leader, and a
// refusal names the current leader (KIP-951).

// leaderWait is how long a request waits for a leader change: longer than the change takes, and shorter than any
// client's timeout.
const leaderWait = 500 * time.Millisecond

// leaderPartition finds a partition that this broker leads, and checks the client's leader epoch if it has one. Errors:
// topics.ErrNoTopic, errTopicID, topics.ErrPartition, topics.ErrOffline, partition.ErrFencedEpoch,
// partition.ErrUnknownEpoch, partition.ErrNotLeader.
func (l *metadataView) leaderPartition(name []byte, id wire.UUID, byID bool, index int32,
	epoch batch.Epoch) (*topics.Topic, *partition.Partition, error) {
	t, err := l.topic(name, id, byID)
	if err != nil {
		return nil, nil, err
	}
	p, err := t.Partition(index)
	if err != nil {
		return t, nil, err
	}

	// The epoch is checked before the leadership, so that a client with a newer epoch retries here.
	if err := p.Role().CheckEpoch(epoch); err != nil {
		return t, nil, err
	}
	if r := p.Role(); !r.Leads() {
		return t, nil, r.NotLeaderError()
	}
	return t, p, nil
}

// catchUp waits until this broker has applied all metadata that a client may have seen.
func (l *metadataView) catchUp(ctx context.Context) {
	l.CatchUp(ctx)
	_ = l.topics.Await(ctx, l.store.Image().Index())
}

// mayLeadSoon reports whether this replica is the assigned leader, or the leader is missing or suspected to have
// failed.
func (l *metadataView) mayLeadSoon(t *topics.Topic, index int32) bool {
	if t == nil {
		return false
	}
	at, ok := l.replicas(t, index)
	return ok && slices.Contains(at.Brokers, l.node) && (at.Leader == l.node || at.Leader == meta.NoBroker ||
		l.Suspected(at.Leader))
}

// leadersOf lists the other brokers that lead partitions of the topics. known is false if any topic is unknown here.
func (l *metadataView) leadersOf(requested []wire.MetadataRequestTopic) (out []int32, known bool) {
	i := l.store.Image()
	known = true
	for _, in := range requested {
		t := i.ByID.Get(meta.UUID(in.TopicID))
		if t == nil && in.Name != nil {
			t = i.Topics.Get(*in.Name)
		}
		if t == nil {
			known = false
			continue
		}
		for _, r := range t.Replicas.All() {
			if r.Leader != meta.NoBroker && r.Leader != l.node && !slices.Contains(out, r.Leader) {
				out = append(out, r.Leader)
			}
		}
	}
	return out, known
}

// awaitLeaders waits up to leaderWait until the topics' leaders are known to be alive, which may take an election.
func (l *metadataView) awaitLeaders(ctx context.Context, requested []wire.MetadataRequestTopic) {
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	leaders, known := l.leadersOf(requested)
	if !known {
		l.catchUp(ctx)
		leaders, _ = l.leadersOf(requested)
	}

	var all sync.WaitGroup
	for _, id := range leaders {
		all.Go(func() { l.Probe(ctx, id) })
	}
	all.Wait()
	_ = l.store.Until(ctx, func(*meta.Image) bool {
		leaders, _ := l.leadersOf(requested)
		return !slices.ContainsFunc(leaders, l.Suspected)
	})
}

// leaderPartition is metadataView.leaderPartition with a brief wait if this broker is about to become the leader.
func (r *request) leaderPartition(name []byte, id wire.UUID, byID bool, index int32,
	epoch batch.Epoch) (*topics.Topic, *partition.Partition, error) {
	t, p, err := r.s.metadata.leaderPartition(name, id, byID, index, epoch)
	if err == nil || !mayBeStale(err) {
		return t, p, err
	}
	return r.awaitLeaderPartition(name, id, byID, index, epoch)
}

// awaitLeaderPartition is separate so that the fast path does not allocate the closure.
func (r *request) awaitLeaderPartition(name []byte, id wire.UUID, byID bool, index int32,
	epoch batch.Epoch) (t *topics.Topic, p *partition.Partition, err error) {
	r.wait(func(ctx context.Context) {
		r.s.metadata.catchUp(ctx)
		_ = r.s.Topics.Until(ctx, func() bool {
			t, p, err = r.s.metadata.leaderPartition(name, id, byID, index, epoch)
			return err == nil || !r.s.metadata.mayLeadSoon(t, index)
		})
	})
	return t, p, err
}

// wait blocks the request, and so its connection's reader, in f. All waits of a request share one deadline of leaderWait,
// and do not count against the client's quota.
func (r *request) wait(f func(ctx context.Context)) {
	begin := time.Now()
	if r.waitDeadline.IsZero() {
		r.waitDeadline = begin.Add(leaderWait)
	}
	ctx, cancel := context.WithDeadline(r.ctx, r.waitDeadline)
	defer cancel()
	f(ctx)
	r.waited += time.Since(begin)
}

// confirmCoordinator reports whether this broker still coordinates the groups that it believes it does. It may be
// partitioned and replaced, but only by an ISR member, so it asks those. It also catches up on the topic metadata.
func (r *request) confirmCoordinator(groups []string) (confirmed bool) {
	r.wait(func(ctx context.Context) { confirmed = r.s.metadata.confirmCoordinator(ctx, groups) })
	return confirmed
}

func (l *metadataView) confirmCoordinator(ctx context.Context, groups []string) (confirmed bool) {
	t := l.topics.Topic(topics.OffsetsTopic)
	if t == nil {
		return true
	}

	var mine, inSync []int32
	for _, id := range groups {
		index := int32(partition.ForKey(id, t.Partitions))
		if at, ok := l.replicas(t, index); ok && at.Leader == l.node {
			mine = append(mine, index)
			inSync = append(inSync, at.ISR...)
		}
	}
	slices.Sort(inSync)

	// Catching up with the controller runs concurrently, and does not affect the result.
	var catchingUp sync.WaitGroup
	defer catchingUp.Wait()
	catchingUp.Go(func() { l.CatchUp(ctx) })
	return l.CaughtUpWith(ctx, slices.Compact(inSync)) &&
		l.topics.Until(ctx, func() bool { return !slices.ContainsFunc(mine, func(i int32) bool { return l.roleChanging(t, i) }) }) == nil
}

// mayHaveMoved reports whether this broker is cut off and another may coordinate the group by now. A member that stayed
// here would be missing there, and its partitions would be assigned to others.
func (r *request) mayHaveMoved(ctx context.Context, group string) bool {
	if !r.s.metadata.isolated() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	return !r.s.metadata.confirmCoordinator(ctx, []string{group})
}

// awaitRebalance waits for a reply that may take a whole rebalance, unless the group may have moved meanwhile. Errors:
// the context's, coordinators.ErrNotCoordinator.
func awaitRebalance[T any](ctx context.Context, r *request, id string, reply *group.Reply[T]) (T, error) {
	for {
		soon, cancel := context.WithTimeout(ctx, time.Second)
		a, err := reply.Wait(soon)
		cancel()
		switch {
		case err == nil || ctx.Err() != nil:
			return a, err
		case r.mayHaveMoved(ctx, id):
			return a, coordinators.ErrNotCoordinator
		}
	}
}

// roleChanging reports whether this broker has yet to apply a partition's latest leader epoch.
func (l *metadataView) roleChanging(t *topics.Topic, index int32) bool {
	at, known := l.replicas(t, index)
	p, _ := t.Local(int(index))
	return known && p != nil && p.Epoch() != at.Epoch
}

// awaitCoordinator returns the coordinator of one of a request's IDs. All waits for loading coordinators share the
// request's deadline.
func awaitCoordinator[C coordinators.Coordinator](r *request, all *coordinators.Directory[C], id string) (c C, err error) {
	if c, err = all.TryGet(id); err != nil {
		r.wait(func(ctx context.Context) { c, err = all.Get(ctx, id) })
	}
	return c, err
}

// mayBeStale reports whether err may only mean that the client's metadata is newer than this broker's.
func mayBeStale(err error) bool {
	return (errors.Is(err, partition.ErrNotLeader) && !errors.Is(err, partition.ErrDeposed)) ||
		errors.Is(err, partition.ErrUnknownEpoch) || errors.Is(err, topics.ErrNoTopic) ||
		errors.Is(err, errTopicID) || errors.Is(err, topics.ErrPartition)
}

// catchUp lets a read of settings, quotas, users or ACLs see changes made through other brokers.
func (r *request) catchUp() { r.wait(r.s.metadata.catchUp) }

// leaderHints collects the current leaders for a response with errors (KIP-951).
type leaderHints struct {
	view     *metadataView
	listener string
	nodes    []wire.NodeEndpoint
}

// of returns a partition's leader, or nil if no reachable leader is known.
func (h *leaderHints) of(name []byte, id wire.UUID, byID bool, index int32) *wire.LeaderIDAndEpoch {
	t, err := h.view.topic(name, id, byID)
	if err != nil {
		return nil
	}
	at, ok := h.view.replicas(t, index)
	b := h.view.store.Image().Registered[at.Leader]
	if !ok || b == nil || b.Fenced || h.view.Suspected(b.ID) {
		return nil
	}
	n, ok := nodeOf(b, h.listener)
	if !ok {
		return nil
	}
	if !slices.ContainsFunc(h.nodes, func(x wire.NodeEndpoint) bool { return x.NodeID == n.id }) {
		h.nodes = append(h.nodes, wire.NodeEndpoint{NodeID: n.id, Host: n.host, Port: n.port, Rack: n.rack})
	}
	return &wire.LeaderIDAndEpoch{LeaderID: at.Leader, LeaderEpoch: int32(at.Epoch)}
}
