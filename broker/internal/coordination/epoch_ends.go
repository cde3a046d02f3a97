package coordination

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire"
)

const (
	epochEndsTimeout = 500 * time.Millisecond // longer than a leader change, and shorter than any client's timeout
	epochEndsRetry   = 25 * time.Millisecond
)

// epochEnds implements group.Leaders. It asks other brokers with OffsetForLeaderEpoch, which every release answers.
type epochEnds struct {
	c *Coordinators

	mu    sync.Mutex
	known map[epochKey]batch.Offset // the responses of other brokers
}

// epochKey names an epoch in the log of the leader of the current epoch. Its end never decreases.
type epochKey struct {
	topic       meta.UUID
	partition   int32
	current, of batch.Epoch
}

// leaderOf returns a partition's leader and leader epoch, or batch.NoEpoch if it does not exist.
func (x *epochEnds) leaderOf(topic meta.UUID, index int32) (int32, batch.Epoch) {
	image := x.c.Topics.Store().Image()
	t := image.ByID.Get(topic)
	switch {
	case t == nil || index < 0 || int(index) >= t.Partitions:
		return meta.NoBroker, batch.NoEpoch
	case x.c.leaders.Standalone:
		return x.c.leaders.Node, image.Epoch(t)
	}
	at := t.Replicas.At(int(index))
	return at.Leader, at.Epoch
}

// locate is leaderOf for the partition of a committed offset.
func (x *epochEnds) locate(o group.Committed) (topic meta.UUID, leader int32, epoch batch.Epoch) {
	topic = o.TopicID
	if topic == (meta.UUID{}) { // Not every record has a topic ID.
		if t := x.c.Topics.Store().Image().Topics.Get(o.Topic); t != nil {
			topic = t.ID
		}
	}
	leader, epoch = x.leaderOf(topic, o.Partition)
	return topic, leader, epoch
}

// Epoch implements group.Leaders.
func (x *epochEnds) Epoch(o group.Committed) batch.Epoch {
	_, _, epoch := x.locate(o)
	return epoch
}

// EpochEnds implements group.Leaders.
func (x *epochEnds) EpochEnds(ctx context.Context, all []group.EpochQuery) []group.EpochEnd {
	if len(all) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, epochEndsTimeout)
	defer cancel()
	out := make([]group.EpochEnd, len(all))
	for {
		x.attempt(ctx, all, out)
		if !slices.ContainsFunc(out, group.EpochEnd.Retriable) || sleep.For(ctx, epochEndsRetry) != nil {
			return out
		}
	}
}

// remoteQuery is a query for another broker.
type remoteQuery struct {
	epochKey
	name string
	out  *group.EpochEnd
}

// attempt asks for the results in out that are retriable, by the latest metadata.
func (x *epochEnds) attempt(ctx context.Context, all []group.EpochQuery, out []group.EpochEnd) {
	remote := map[int32][]remoteQuery{}
	for i, q := range all {
		if !out[i].Retriable() {
			continue
		}
		topic, leader, current := x.locate(q.Committed)
		if out[i].Current != current {
			out[i] = group.EpochEnd{Current: current}
		}
		out[i].Loss = x.lastLoss(meta.PartitionID{Topic: topic, Index: q.Partition}, current)
		key := epochKey{topic, q.Partition, current, q.Of}
		t := x.c.Topics.ByID(topic)
		out[i].Mirror = t != nil && t.Mirror
		if q.Of == batch.NoEpoch || out[i].Mirror {
			key.of = current
		}
		switch {
		case leader == meta.NoBroker:
			out[i].Status = group.LeaderOffline
		case leader == x.c.leaders.Node:
			out[i].End, out[i].Status = x.askLocal(ctx, key)
		case x.knownToReach(key, q.Offset):
			out[i].End, out[i].Status = q.Offset, group.LeaderResponded
		default:
			remote[leader] = append(remote[leader], remoteQuery{key, q.Topic, &out[i]})
		}
	}
	var wg sync.WaitGroup
	for leader, some := range remote {
		wg.Go(func() { x.askRemote(ctx, leader, some) })
	}
	wg.Wait()
}

// lastLoss returns group.EpochEnd.Loss.
func (x *epochEnds) lastLoss(p meta.PartitionID, current batch.Epoch) batch.Epoch {
	image := x.c.Topics.Store().Image()
	if t := image.ByID.Get(p.Topic); t != nil && x.c.UnrecordedLoss != nil && x.c.UnrecordedLoss(t) {
		return current
	}
	return decisions.LastLoss(image, p, current)
}

func (x *epochEnds) knownToReach(key epochKey, offset batch.Offset) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	end, ok := x.known[key]
	return ok && offset <= end
}

func (x *epochEnds) askLocal(ctx context.Context, key epochKey) (batch.Offset, group.LeaderStatus) {
	t := x.c.Topics.ByID(key.topic)
	if t == nil {
		return 0, group.LeaderUnreachable // The catalog lags the metadata.
	}
	p, err := t.Partition(key.partition)
	if errors.Is(err, topics.ErrOffline) || (err != nil && x.c.leaders.Standalone) {
		return 0, group.LeaderOffline
	}
	leads := func() bool { role := p.Role(); return role.Leads() && role.Epoch == key.current }
	if err != nil || !leads() {
		return 0, group.LeaderUnreachable
	}
	end := p.Log().EndOffset()
	if key.of != key.current {
		_, end, _, err = x.c.Tier.Log(t.Name, t.ID, key.partition, p).EpochEnd(ctx, key.of)
	}
	switch {
	case !leads(): // It may have truncated the log as a follower.
		return 0, group.LeaderUnreachable
	case err != nil:
		return 0, group.LeaderOffline
	}
	return end, group.LeaderResponded
}

func (x *epochEnds) askRemote(ctx context.Context, leader int32, all []remoteQuery) {
	req := wire.OffsetForLeaderEpochRequest{ReplicaID: -1}
	for _, q := range all {
		req.Topics = append(req.Topics, wire.OffsetForLeaderEpochRequestTopic{Name: q.name,
			Partitions: []wire.OffsetForLeaderEpochRequestPartition{
				{PartitionIndex: q.partition, CurrentLeaderEpoch: int32(q.current), LeaderEpoch: int32(q.of)},
			}})
	}
	var resp wire.OffsetForLeaderEpochResponse
	to := transport.TargetOf(x.c.Topics.Store().Image().Registered[leader])
	if x.c.Peers.RoundTrip(ctx, to, &req, 4, &resp) != nil || len(resp.Topics) != len(all) {
		return
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	for i, q := range all {
		for _, p := range resp.Topics[i].Partitions {
			switch {
			case p.ErrorCode == wire.CodeNone && p.EndOffset >= 0:
				q.out.End, q.out.Status = batch.Offset(p.EndOffset), group.LeaderResponded
				x.known[q.epochKey] = q.out.End
			case p.ErrorCode == wire.CodeFencedLeaderEpoch:
				q.out.Status = group.LeaderFenced
			case p.ErrorCode == wire.CodeKafkaStorageError:
				q.out.Status = group.LeaderOffline
			}
		}
	}
}

// prune forgets the responses of former leaders.
func (x *epochEnds) prune() {
	x.mu.Lock()
	defer x.mu.Unlock()
	maps.DeleteFunc(x.known, func(key epochKey, _ batch.Offset) bool {
		_, current := x.leaderOf(key.topic, key.partition)
		return current != key.current
	})
}
