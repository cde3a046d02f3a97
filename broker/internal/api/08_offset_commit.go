package api

import (
	"errors"
	"math"
	"time"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// maxOffsetMetadata is how many bytes of text a client may store with an offset.
func maxOffsetMetadata(s *Server) int {
	return min(s.Topics.Live().View().Int("offset.metadata.max.bytes"), math.MaxInt16) // no more fits the record that keeps it
}

// offsetCommit writes all offsets that can be taken as one batch, and answers when it is flushed.
func offsetCommit(r *request) (listen.Pending, error) {
	var req wire.OffsetCommitRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	if denied := r.may(acl.Read, acl.Group, req.GroupID); denied != nil {
		return r.answer(refusedCommit(&req, r.s.codeOf(denied))), nil
	}
	resp, all := commitShape(r, &req)
	done := partition.NewFuture()
	// Simple consumers may commit under the group "", as in Kafka.
	g, err := r.s.Groups.Get(r.ctx, req.GroupID)
	if err == nil {
		err = g.CommitOffsets(r.ctx, group.CommitRequest{
			Group: req.GroupID, Identity: group.Identity{Member: req.MemberID, Instance: deref(req.GroupInstanceID)},
			Generation: group.Generation(req.GenerationID), Epochs: r.version >= 9, Retention: retention(req.RetentionTimeMs), Offsets: all,
		}, done)
	}
	if err != nil {
		commitFailed(r.s, resp, err)
		return r.answer(resp), nil
	}
	if req.GenerationID < 0 && len(all) > 0 {
		r.auditCommit(req.GroupID, all)
	}
	return r.recorded(done, func(err error) wire.Message {
		if err != nil {
			commitFailed(r.s, resp, err)
		}
		return resp
	}), nil
}

// refusedCommit has the same code in every partition.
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

// commitShape makes the response, with the errors of single partitions, and lists the commits that can be taken.
func commitShape(r *request, req *wire.OffsetCommitRequest) (*wire.OffsetCommitResponse, []group.Committed) {
	resp := &wire.OffsetCommitResponse{Topics: make([]wire.OffsetCommitResponseTopic, len(req.Topics))}
	var all []group.Committed
	maxMetadata := maxOffsetMetadata(r.s)
	for i, t := range req.Topics {
		out := &resp.Topics[i]
		out.Name, out.TopicID = t.Name, t.TopicID
		out.Partitions = make([]wire.OffsetCommitResponsePartition, len(t.Partitions))
		topic, err := commitTopic(r, t.Name, t.TopicID, r.version >= 10)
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
			if out.Partitions[j].ErrorCode = uncommittable(topic, c, maxMetadata); out.Partitions[j].ErrorCode == wire.CodeNone {
				all = append(all, c)
			}
		}
	}
	return resp, all
}

// commitTopic authorizes and resolves a topic for which offsets are committed.
func commitTopic(r *request, name string, id wire.UUID, byID bool) (*topics.Topic, error) {
	if err := r.mayTopic(acl.Read, []byte(name), id, byID); err != nil {
		return nil, err
	}
	if byID {
		return r.s.layout.topic(nil, id, true)
	}
	if t := r.s.layout.known(name); t != nil {
		return t, nil
	}
	return nil, noTopic(name)
}

// uncommittable says why an offset cannot be committed, for itself or in a transaction; none when it can.
func uncommittable(topic *topics.Topic, c group.Committed, maxMetadata int) wire.ErrorCode {
	switch {
	case c.Partition < 0 || int(c.Partition) >= topic.Partitions:
		return wire.CodeUnknownTopicOrPartition
	case len(c.Metadata) > maxMetadata:
		return wire.CodeOffsetMetadataTooLarge
	}
	return wire.CodeNone
}

// commitFailed puts err in every partition that had no error of its own. The codes are those that Kafka's coordinator turns
// its log's errors into, since clients know no others here.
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

// retention is how long offsets are to last; 0 is by the broker's settings, which is what all clients ask for that are not very old.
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
