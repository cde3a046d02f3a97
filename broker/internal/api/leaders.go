package api

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Who leads, for clients that ask the wrong broker, or the right one a moment too early.
//
// Some clients give up after a few hundred milliseconds of errors, others do not look at the metadata again for seconds. So a request waits for a
// change of leaders that is on its way, Metadata names nobody who is dead, and who is refused is told where to go (KIP-951).

// moveTime is how long a request waits for a change of leaders: less than any client's patience, and more than the change takes.
const moveTime = 500 * time.Millisecond

// leads finds a partition that this broker leads, in the epoch that the client knows, if it says which. Errors: topics.ErrNoTopic, errTopicID,
// topics.ErrPartition, topics.ErrOffline, partition.ErrFencedEpoch, partition.ErrUnknownEpoch, partition.ErrNotLeader.
func (l *layout) leads(name []byte, id wire.UUID, byID bool, index int32, epoch batch.Epoch) (*topics.Topic, *partition.Partition, error) {
	t, err := l.topic(name, id, byID)
	if err != nil {
		return nil, nil, err
	}
	p, err := t.Partition(index)
	if err != nil {
		return t, nil, err
	}
	if err := p.Role().CheckEpoch(epoch); err != nil { // before who leads: a client that knows more than this broker tries again
		return t, nil, err
	}
	if r := p.Role(); !r.Leads() {
		return t, nil, r.NotLeaderError()
	}
	return t, p, nil
}

// catchUp has this broker know what any client may know by now.
func (l *layout) catchUp(ctx context.Context) {
	l.cluster.Detector.CatchUp(ctx)
	_ = l.topics.Await(ctx, l.store.Image().Index())
}

// soon says whether this broker may lead a partition in a moment: it is to, or whoever does may have ended.
func (l *layout) soon(t *topics.Topic, index int32) bool {
	if t == nil {
		return false
	}
	at, ok := l.replicas(t, index)
	return ok && slices.Contains(at.Brokers, l.node) && (at.Leader == l.node || at.Leader == meta.NoBroker || l.cluster.Detector.Suspected(at.Leader))
}

// leadersOf are the other brokers that lead partitions of some topics. known is false if there is one that this broker does not know.
func (l *layout) leadersOf(asked []wire.MetadataRequestTopic) (out []int32, known bool) {
	i := l.store.Image()
	known = true
	for _, in := range asked {
		t := i.ByID.Get(meta.UUID(in.TopicID))
		if t == nil && in.Name != nil {
			t = i.Topics.Get(*in.Name)
		}
		if t == nil {
			known = false
			continue
		}
		for _, r := range t.Replicas {
			if r.Leader != meta.NoBroker && r.Leader != l.node && !slices.Contains(out, r.Leader) {
				out = append(out, r.Leader)
			}
		}
	}
	return out, known
}

// awaitLeaders waits until all who lead some topics are known to be there, which may take another leader, for moveTime at most.
func (l *layout) awaitLeaders(ctx context.Context, asked []wire.MetadataRequestTopic) {
	ctx, cancel := context.WithTimeout(ctx, moveTime)
	defer cancel()
	leaders, known := l.leadersOf(asked)
	if !known {
		l.catchUp(ctx)
		leaders, _ = l.leadersOf(asked)
	}
	var all sync.WaitGroup
	for _, id := range leaders {
		all.Go(func() { l.cluster.Detector.Probe(ctx, id) })
	}
	all.Wait()
	_ = l.store.Until(ctx, func(*meta.Image) bool {
		leaders, _ := l.leadersOf(asked)
		return !slices.ContainsFunc(leaders, l.cluster.Detector.Suspected)
	})
}

// led is layout.leads that waits for a moment if this broker is about to lead the partition.
func (r *request) led(name []byte, id wire.UUID, byID bool, index int32, epoch batch.Epoch) (*topics.Topic, *partition.Partition, error) {
	t, p, err := r.s.layout.leads(name, id, byID, index, epoch)
	if err == nil || r.s.Cluster == nil || !early(err) {
		return t, p, err
	}
	return r.ledSoon(name, id, byID, index, epoch)
}

// ledSoon is apart from led so that the closure costs only who waits.
func (r *request) ledSoon(name []byte, id wire.UUID, byID bool, index int32, epoch batch.Epoch) (t *topics.Topic, p *partition.Partition, err error) {
	r.wait(func(ctx context.Context) {
		r.s.layout.catchUp(ctx)
		_ = r.s.Topics.Until(ctx, func() bool {
			t, p, err = r.s.layout.leads(name, id, byID, index, epoch)
			return err == nil || !r.s.layout.soon(t, index)
		})
	})
	return t, p, err
}

// wait has the request, and what comes after it on the connection, wait: for moveTime at most, however much of it is early. The client does not
// pay for that.
func (r *request) wait(f func(ctx context.Context)) {
	begin := time.Now()
	if r.patience.IsZero() {
		r.patience = begin.Add(moveTime)
	}
	ctx, cancel := context.WithDeadline(r.ctx, r.patience)
	defer cancel()
	f(ctx)
	r.waited += time.Since(begin)
}

// coordinates says whether this broker coordinates the groups still that it does as far as it knows. It may be cut off from the others, one of which may
// lead in its place: only who is in sync with it can, so they are asked. When it returns, the topics that there are known here, too.
func (r *request) coordinates(groups []string) (sure bool) {
	if r.s.Cluster == nil {
		return true
	}
	r.wait(func(ctx context.Context) { sure = r.s.layout.coordinates(ctx, groups) })
	return sure
}

func (l *layout) coordinates(ctx context.Context, groups []string) (sure bool) {
	t := l.topics.Topic(topics.OffsetsTopic)
	if t == nil {
		return true
	}
	var mine, inSync []int32
	for _, id := range groups {
		index := int32(partition.ForKey(id, t.Partitions))
		if at, ok := l.replicas(t, index); ok && at.Leader == l.node {
			mine, inSync = append(mine, index), append(inSync, at.ISR...)
		}
	}
	slices.Sort(inSync)
	var names sync.WaitGroup
	defer names.Wait()
	names.Go(func() { l.cluster.Detector.CatchUp(ctx) })
	return l.cluster.Detector.CaughtUpWith(ctx, slices.Compact(inSync)) &&
		l.topics.Until(ctx, func() bool { return !slices.ContainsFunc(mine, func(i int32) bool { return l.moving(t, i) }) }) == nil
}

// strayed says that another broker may coordinate a group by now, and this one is cut off and has not heard of it. A member that stayed here would be
// missing there, and what it reads be given to others.
func (r *request) strayed(ctx context.Context, group string) bool {
	if r.s.Cluster == nil || !r.s.Cluster.Peers.CutOff() {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, moveTime)
	defer cancel()
	return !r.s.layout.coordinates(ctx, []string{group})
}

// inRebalance waits for an answer that may take as long as a rebalance, unless the group has strayed meanwhile. Errors: the context's, coordinators.ErrNotHere.
func inRebalance[T any](ctx context.Context, r *request, id string, reply *group.Reply[T]) (T, error) {
	for r.s.Cluster != nil {
		soon, cancel := context.WithTimeout(ctx, time.Second)
		a, err := reply.Wait(soon)
		cancel()
		switch {
		case err == nil || ctx.Err() != nil:
			return a, err
		case r.strayed(ctx, id):
			return a, coordinators.ErrNotCoordinator
		}
	}
	return reply.Wait(ctx)
}

// moving says that this broker's part in a partition is not yet what its metadata says.
func (l *layout) moving(t *topics.Topic, index int32) bool {
	at, known := l.replicas(t, index)
	p, _ := t.Local(int(index))
	return known && p != nil && p.Epoch() != at.Epoch
}

// oneOfMany gives the coordinator of one of the ids that a request may name. Of those that load, all together are waited for as long as one.
func oneOfMany[C coordinators.Coordinator](r *request, all *coordinators.Directory[C], id string) (c C, err error) {
	if c, err = all.TryGet(id); err != nil {
		r.wait(func(ctx context.Context) { c, err = all.Get(ctx, id) })
	}
	return c, err
}

// early says whether a client may be refused only because it knows more than this broker does, and will soon.
func early(err error) bool {
	return errors.Is(err, partition.ErrNotLeader) && !errors.Is(err, partition.ErrDeposed) || errors.Is(err, partition.ErrUnknownEpoch) || errors.Is(err, topics.ErrNoTopic) ||
		errors.Is(err, errTopicID) || errors.Is(err, topics.ErrPartition)
}

// current is for questions about settings, quotas, users and rules: what was changed by way of another broker is to be seen here.
func (r *request) current() {
	if r.s.Cluster != nil {
		r.wait(r.s.layout.catchUp)
	}
}

// hints tell a client that is refused who leads (KIP-951).
type hints struct {
	in    *layout
	at    string // the listener that it came by
	nodes []wire.NodeEndpoint
}

// of gives the leader of a partition; nil: nobody who could serve the client now is known to lead.
func (h *hints) of(name []byte, id wire.UUID, byID bool, index int32) *wire.LeaderIDAndEpoch {
	t, err := h.in.topic(name, id, byID)
	if err != nil {
		return nil
	}
	at, ok := h.in.replicas(t, index)
	b := h.in.store.Image().Registered[at.Leader]
	if !ok || b == nil || b.Fenced || h.in.cluster.Detector.Suspected(b.ID) {
		return nil
	}
	n, ok := nodeOf(b, h.at)
	if !ok {
		return nil
	}
	if !slices.ContainsFunc(h.nodes, func(x wire.NodeEndpoint) bool { return x.NodeID == n.id }) {
		h.nodes = append(h.nodes, wire.NodeEndpoint{NodeID: n.id, Host: n.host, Port: n.port, Rack: n.rack})
	}
	return &wire.LeaderIDAndEpoch{LeaderID: at.Leader, LeaderEpoch: int32(at.Epoch)}
}
