package api

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// maxOffsetMetadata returns the size limit of a committed offset's metadata.
func maxOffsetMetadata(s *Server) int {
	return min(s.Topics.Live().View().Int("offset.metadata.max.bytes"), math.MaxInt16) // the record format's limit
}

// offsetCommit writes all valid offsets as one batch, and responds when it is durable.
func offsetCommit(r *request) (listen.Pending, error) {
	var req wire.OffsetCommitRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	if denied := r.authorize(acl.Read, acl.Group, req.GroupID); denied != nil {
		return r.respond(refusedCommit(&req, r.s.codeOf(denied))), nil
	}

	resp, all := prepareCommit(r, &req)
	done := partition.NewFuture()

	// As in Kafka, a consumer that is not a group member may commit under the empty group ID.
	g, err := r.s.Groups.Get(r.ctx, req.GroupID)
	commit := group.CommitRequest{
		Holder: r.holder, Group: req.GroupID, Identity: group.Identity{Member: req.MemberID, Instance: deref(req.GroupInstanceID)},
		Generation: group.Generation(req.GenerationID), Epochs: r.version >= 9, Retention: retention(req.RetentionTimeMs), Offsets: all,
	}
	if err == nil {
		r.bindCommit(g, commit)
		err = g.CommitOffsets(commit, done)
	}

	if err != nil {
		commitFailed(r.s, resp, err)
		return r.respond(resp), nil
	}

	// A commit without a generation does not come from a group member. It may be an offset reset, so it is audited.
	if req.GenerationID < 0 && len(all) > 0 {
		r.auditCommit(req.GroupID, all)
	}

	return r.respondAfterWrite(done, func(err error) wire.Message {
		if err != nil {
			commitFailed(r.s, resp, err)
		}
		return resp
	}), nil
}

// bindCommit is group.Coordinator.Bind. Its wait for other brokers does not count against the client's quota.
func (r *request) bindCommit(g *group.Coordinator, commit group.CommitRequest) {
	begin := time.Now()
	g.Bind(r.ctx, commit)
	r.waited += time.Since(begin)
}

// refusedCommit returns a response with code in every partition.
func refusedCommit(req *wire.OffsetCommitRequest, code wire.ErrorCode) *wire.OffsetCommitResponse {
	resp := &wire.OffsetCommitResponse{}
	for _, t := range req.Topics {
		out := wire.OffsetCommitResponseTopic{Name: t.Name, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			out.Partitions = append(out.Partitions, wire.OffsetCommitResponsePartition{PartitionIndex: p.PartitionIndex, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

// prepareCommit builds the response with its per-partition errors, and lists the valid commits.
func prepareCommit(r *request, req *wire.OffsetCommitRequest) (*wire.OffsetCommitResponse, []group.Committed) {
	resp := &wire.OffsetCommitResponse{Topics: make([]wire.OffsetCommitResponseTopic, len(req.Topics))}
	var all []group.Committed
	maxMetadata := maxOffsetMetadata(r.s)
	for i, t := range req.Topics {
		out := &resp.Topics[i]
		out.Name, out.TopicID = t.Name, t.TopicID
		out.Partitions = make([]wire.OffsetCommitResponsePartition, len(t.Partitions))
		topic, err := commitTopic(r, t.Name, t.TopicID, r.version >= 10)
		if err == nil {
			all = slices.Grow(all, min(len(t.Partitions), topic.Partitions))
		}

		for j, p := range t.Partitions {
			out.Partitions[j].PartitionIndex = p.PartitionIndex
			if err != nil {
				out.Partitions[j].ErrorCode = r.s.codeOf(err)
				continue
			}

			c := group.Committed{
				TopicPartition: group.TopicPartition{Topic: topic.Name, Partition: p.PartitionIndex}, TopicID: topic.ID,
				Offset: batch.Offset(p.CommittedOffset), Epoch: batch.Epoch(p.CommittedLeaderEpoch), Metadata: deref(p.CommittedMetadata),
			}
			out.Partitions[j].ErrorCode = checkCommit(topic, c, maxMetadata)
			if out.Partitions[j].ErrorCode == wire.CodeNone {
				all = append(all, c)
			}
		}
	}
	return resp, all
}

// commitTopic authorizes and resolves a topic for which offsets are committed.
func commitTopic(r *request, name string, id wire.UUID, byID bool) (*topics.Topic, error) {
	if err := r.authorizeTopic(acl.Read, []byte(name), id, byID); err != nil {
		return nil, err
	}
	if byID {
		return r.s.metadata.topic(nil, id, true)
	}
	if t := r.s.metadata.latestTopic(name); t != nil {
		return t, nil
	}
	return nil, noTopic(name)
}

// checkCommit validates one offset of a plain or transactional commit.
func checkCommit(topic *topics.Topic, c group.Committed, maxMetadata int) wire.ErrorCode {
	switch {
	case c.Partition < 0 || int(c.Partition) >= topic.Partitions:
		return wire.CodeUnknownTopicOrPartition
	case len(c.Metadata) > maxMetadata:
		return wire.CodeOffsetMetadataTooLarge
	}
	return wire.CodeNone
}

// commitFailed sets err in every partition that has no error yet. It maps log errors as Kafka's coordinator does, since
// clients expect no other codes here.
func commitFailed(s *Server, resp *wire.OffsetCommitResponse, err error) {
	code := s.groupCode(err)
	if errors.Is(err, engine.ErrTooLarge) {
		code = wire.CodeInvalidCommitOffsetSize
	}
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			if p := &resp.Topics[i].Partitions[j]; p.ErrorCode == wire.CodeNone {
				p.ErrorCode = code
			}
		}
	}
}

// retention converts the request's offset retention. 0 selects the broker's setting, which all but very old clients
// use.
func retention(ms int64) time.Duration {
	const longest = int64(math.MaxInt64 / time.Millisecond)
	return time.Duration(max(min(ms, longest), 0)) * time.Millisecond
}

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
