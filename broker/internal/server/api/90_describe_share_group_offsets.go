package api

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/internal/lag"
	"github.com/streambus/streambus/wire"
)

// describeShareGroupOffsets returns start offsets and lag. As with OffsetFetch, an unknown group, topic or partition has
// no offset, which is not an error. A repeated group gets one result.
func describeShareGroupOffsets(r *request) (listen.Pending, error) {
	var req wire.DescribeShareGroupOffsetsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	groups := distinct(req.Groups, func(g wire.DescribeShareGroupOffsetsRequestGroup) string { return g.GroupID })
	resp := &wire.DescribeShareGroupOffsetsResponse{Groups: make([]wire.DescribeShareGroupOffsetsResponseGroup, len(groups))}
	lags := shareLags{}
	for i, g := range groups {
		topics, err := describeShareOffsets(r, g, lags)
		resp.Groups[i] = wire.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID, Topics: topics,
			ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}
		if err := r.admitListed(&wire.DescribeShareGroupOffsetsResponse{Groups: resp.Groups[i : i+1]}); err != nil {
			out := &resp.Groups[i]
			out.ErrorCode, out.ErrorMessage, out.Topics = r.s.codeOf(err), message(err), nil
		}
	}

	// The lag field exists from version 1.
	if r.version >= 1 {
		lags.fill(r)
	}
	return r.respond(resp), nil
}

// describeShareOffsets returns one group's start offsets. It adds their lag fields to lags, which fills them in later.
func describeShareOffsets(r *request, req wire.DescribeShareGroupOffsetsRequestGroup,
	lags shareLags) (all []wire.DescribeShareGroupOffsetsResponseTopic, err error) {
	g, err := r.shareCoordinator(acl.Describe, req.GroupID)
	if errors.Is(err, group.ErrInvalidGroup) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	offsets, err := g.Shares.Offsets(req.GroupID)
	if err != nil && !errors.Is(err, group.ErrNotFound) {
		return nil, err
	}

	image := g.Image()
	if req.Topics == nil {
		req.Topics = visibleShareTopics(r, image, offsets)
	}
	byPartition := make(map[consumer.TopicPartition]share.Offset, len(offsets))
	for _, o := range offsets {
		byPartition[o.TopicPartition] = o
	}

	for _, t := range req.Topics {
		out := wire.DescribeShareGroupOffsetsResponseTopic{Name: t.Name,
			Partitions: make([]wire.DescribeShareGroupOffsetsResponsePartition, len(t.Partitions))}
		denied := r.authorize(acl.Describe, acl.Topic, t.Name)
		if known, ok := image.Topic(t.Name); ok && denied == nil {
			out.TopicID = known.ID
		}
		for j, index := range t.Partitions {
			p := &out.Partitions[j]
			*p = wire.DescribeShareGroupOffsetsResponsePartition{PartitionIndex: index, StartOffset: share.Unresolved,
				Lag: -1, ErrorCode: r.s.codeOf(denied), ErrorMessage: message(denied)}
			if o, ok := byPartition[consumer.TopicPartition{Topic: out.TopicID, Partition: index}]; ok && o.Start != share.Unresolved {
				p.StartOffset, p.LeaderEpoch = o.Start, max(o.LeaderEpoch, 0) // Kafka's default epoch is 0.
				at := group.TopicPartition{Topic: t.Name, Partition: index}
				lags[at] = append(lags[at], shareLag{o.Start + o.Finished, &p.Lag})
				if req.Details != nil {
					p.Details = shareDetails(o).Field()
				}
			}
		}
		all = append(all, out)
	}
	return all, nil
}

func shareDetails(o share.Offset) wire.ShareDetails {
	d := wire.ShareDetails{OldestAgeMs: -1, Retrying: o.Retrying, Dead: o.Dead, Lost: o.Lost}
	if o.Status.Known {
		d.OldestAgeMs = o.Status.Age.Milliseconds()
	}
	return d
}

// visibleShareTopics lists the partitions of offsets whose topics exist and the client may describe, by topic name.
func visibleShareTopics(r *request, image *consumer.Image, offsets []share.Offset) (all []wire.DescribeShareGroupOffsetsRequestTopic) {
	partitions := make([]consumer.TopicPartition, len(offsets))
	for i, o := range offsets {
		partitions[i] = o.TopicPartition
	}
	for _, t := range byTopic(partitions) {
		if name, ok := image.Name(t.id); ok && r.allowed(acl.Describe, acl.Topic, name) {
			all = append(all, wire.DescribeShareGroupOffsetsRequestTopic{Name: name, Partitions: t.partitions})
		}
	}
	slices.SortFunc(all, func(a, b wire.DescribeShareGroupOffsetsRequestTopic) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// shareLags holds the lag fields of a response that depend on each partition's high watermark.
type shareLags map[group.TopicPartition][]shareLag

type shareLag struct {
	finished int64 // the start offset plus the finished offsets above it
	lag      *int64
}

// fill asks each leader once for its high watermarks. A lag stays unknown if its leader does not respond.
func (l shareLags) fill(r *request) {
	remote := map[int32]*wire.ListOffsetsRequest{}
	for at := range l {
		t := r.s.Topics.Topic(at.Topic)
		if t == nil || int(at.Partition) >= t.Partitions {
			continue
		}
		query := wire.ListOffsetsRequestPartition{PartitionIndex: at.Partition, CurrentLeaderEpoch: -1, Timestamp: latestTimestamp}
		switch leader := r.s.metadata.placement(t, at.Partition).Leader; leader {
		case meta.NoBroker:
		case r.s.NodeID:
			var end wire.ListOffsetsResponsePartition
			if listOne(r, at.Topic, query, readUncommitted, &end, nil) == nil {
				l.set(at, end.Offset)
			}
		default:
			if remote[leader] == nil {
				remote[leader] = &wire.ListOffsetsRequest{ReplicaID: -1}
			}
			remote[leader].Topics = append(remote[leader].Topics,
				wire.ListOffsetsRequestTopic{Name: at.Topic, Partitions: []wire.ListOffsetsRequestPartition{query}})
		}
	}

	var wg sync.WaitGroup
	for leader, req := range remote {
		wg.Go(func() { l.askLeader(r, leader, req) })
	}
	wg.Wait()
}

func (l shareLags) askLeader(r *request, leader int32, req *wire.ListOffsetsRequest) {
	const version = 7
	var resp wire.ListOffsetsResponse
	if askBroker(r.ctx, r, leader, version, req, &resp) != nil {
		return
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == wire.CodeNone {
				l.set(group.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}, p.Offset)
			}
		}
	}
}

func (l shareLags) set(at group.TopicPartition, highWatermark int64) {
	for _, x := range l[at] {
		*x.lag = lag.Position{Committed: x.finished, End: highWatermark}.Offsets()
	}
}
