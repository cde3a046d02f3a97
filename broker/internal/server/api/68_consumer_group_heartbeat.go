package api

import (
	"context"
	"errors"

	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/assign"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

var errEmptyID = errors.New("GroupId and InstanceId must not be empty")

// consumerGroupHeartbeat is the only membership request of the KIP-848 protocol.
func consumerGroupHeartbeat(r *request) (listen.Pending, error) {
	var req wire.ConsumerGroupHeartbeatRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	// Kafka rejects an empty ID in this request with INVALID_REQUEST, not with INVALID_GROUP_ID.
	if req.GroupID == "" || (req.InstanceID != nil && *req.InstanceID == "") {
		return r.respond(&wire.ConsumerGroupHeartbeatResponse{ErrorCode: wire.CodeInvalidRequest, ErrorMessage: message(errEmptyID)}), nil
	}

	denied := r.authorize(acl.Read, acl.Group, req.GroupID)
	for _, t := range req.SubscribedTopicNames {
		if denied == nil {
			denied = r.authorize(acl.Describe, acl.Topic, t)
		}
	}
	if denied != nil {
		return r.respond(&wire.ConsumerGroupHeartbeatResponse{ErrorCode: r.s.codeOf(denied), ErrorMessage: message(denied)}), nil
	}

	h := consumer.Heartbeat{
		Member: req.MemberID, Instance: deref(req.InstanceID), Epoch: req.MemberEpoch, Rack: req.RackID, RebalanceMs: req.RebalanceTimeoutMs,
		Topics: req.SubscribedTopicNames, HasTopics: req.SubscribedTopicNames != nil, Regex: req.SubscribedTopicRegex,
		Assignor: req.ServerAssignor,
		HasOwned: req.Topics != nil, ClientID: r.client, ClientHost: r.clientHost(), Holder: r.holder, RequireMemberID: r.version >= 1,
	}
	if !r.unrestricted() {
		h.Filter = topicVisibility{r.view}
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			h.Owned = append(h.Owned, assign.TopicPartition{Topic: t.TopicID, Partition: p})
		}
	}

	g, err := r.s.Groups.Get(r.ctx, req.GroupID)
	if err != nil {
		return r.respond(consumerHeartbeatResponse(r.s, group.HeartbeatResult{Err: err})), nil
	}
	reply := g.ConsumerHeartbeat(req.GroupID, h)
	return r.respondLater(reply.Ready, func(ctx context.Context) (wire.Message, error) {
		a, err := reply.Wait(ctx)
		if err == nil && a.Err == nil && r.mayHaveMoved(ctx, req.GroupID) {
			a.Err = coordinators.ErrNotCoordinator
		}
		if err == nil && a.Err == nil && req.MemberEpoch == consumer.LeaveEpoch {
			r.session.leftGroup(req.GroupID)
		}
		return consumerHeartbeatResponse(r.s, a), err
	}), nil
}

// topicVisibility limits a regex subscription to the topics that the client may describe.
type topicVisibility struct{ of *acl.View }

// Allows implements consumer.TopicFilter.
func (s topicVisibility) Allows(topic string) bool {
	return s.of.Allows(acl.Describe, acl.Topic, topic)
}

func consumerHeartbeatResponse(s *Server, a group.HeartbeatResult) *wire.ConsumerGroupHeartbeatResponse {
	if a.Err != nil {
		return &wire.ConsumerGroupHeartbeatResponse{ErrorCode: s.codeOf(a.Err), ErrorMessage: message(a.Err)}
	}
	resp := &wire.ConsumerGroupHeartbeatResponse{MemberID: orNil(a.Member), MemberEpoch: a.Epoch,
		HeartbeatIntervalMs: int32(a.Interval.Milliseconds())}
	if !a.HasAssignment {
		return resp
	}
	resp.Assignment = &wire.ConsumerGroupHeartbeatResponseAssignment{}
	for _, t := range byTopic(a.Assigned) {
		resp.Assignment.Topics = append(resp.Assignment.Topics,
			wire.ConsumerGroupHeartbeatResponseTopic{TopicID: t.id, Partitions: t.partitions})
	}
	return resp
}

// partitionsOfTopic is one topic's partitions.
type partitionsOfTopic struct {
	id         wire.UUID
	partitions []int32
}

// byTopic groups partitions that are sorted by topic.
func byTopic(all []assign.TopicPartition) (out []partitionsOfTopic) {
	for _, tp := range all {
		if n := len(out); n == 0 || out[n-1].id != wire.UUID(tp.Topic) {
			out = append(out, partitionsOfTopic{id: tp.Topic})
		}
		last := &out[len(out)-1]
		last.partitions = append(last.partitions, tp.Partition)
	}
	return out
}
