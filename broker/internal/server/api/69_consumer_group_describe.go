package api

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/assign"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// consumerGroupDescribe describes KIP-848 groups. A classic group is not found, and clients then fall back to
// DescribeGroups.
func consumerGroupDescribe(r *request) (listen.Pending, error) {
	var req wire.ConsumerGroupDescribeRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	ids := uniqueNames(req.GroupIDs)
	resp := &wire.ConsumerGroupDescribeResponse{Groups: make([]wire.ConsumerGroupDescribeResponseGroup, len(ids))}
	for i, id := range ids {
		out := &resp.Groups[i]
		*out = describeConsumers(r, id)
		if req.IncludeAuthorizedOperations && out.ErrorCode == wire.CodeNone {
			out.AuthorizedOperations = r.operations(acl.Group, id)
		}
		if err := r.admitListed(&wire.ConsumerGroupDescribeResponse{Groups: resp.Groups[i : i+1]}); err != nil {
			out.ErrorCode, out.ErrorMessage, out.Members = r.s.codeOf(err), message(err), nil
		}
	}
	return r.respond(resp), nil
}

func describeConsumers(r *request, id string) (out wire.ConsumerGroupDescribeResponseGroup) {
	out.Default()
	out.GroupID = id
	err := r.authorize(acl.Describe, acl.Group, id)
	if err == nil {
		err = checkGroupID(id)
	}
	if err != nil {
		out.ErrorCode, out.ErrorMessage = r.s.codeOf(err), message(err)
		return out
	}

	g, err := awaitCoordinator(r, r.s.Groups, id)
	var d group.ConsumerDescription
	if err == nil {
		d, err = g.Admin.ConsumerDescribe(id)
	}
	if err != nil {
		out.ErrorCode, out.ErrorMessage = r.s.codeOf(err), message(err)
		return out
	}
	if denied := authorizeAssignedTopics(r, d); denied != nil {
		out.ErrorCode, out.ErrorMessage = r.s.codeOf(denied), message(denied)
		return out
	}

	out.GroupState, out.GroupEpoch, out.AssignmentEpoch, out.AssignorName = string(d.State), d.Epoch, d.AssignmentEpoch, d.Assignor
	out.Members = make([]wire.ConsumerGroupDescribeResponseMember, len(d.Members))
	for i, m := range d.Members {
		to := &out.Members[i]
		*to = wire.ConsumerGroupDescribeResponseMember{
			MemberID: m.ID, InstanceID: orNil(m.Instance), RackID: orNil(m.Rack), MemberEpoch: m.Epoch,
			ClientID: m.ClientID, ClientHost: m.ClientHost,
			SubscribedTopicNames: m.Topics, SubscribedTopicRegex: &m.Regex, MemberType: wire.MemberTypeConsumer,
			Assignment: namedAssignment(d.Image, m.Assigned), TargetAssignment: namedAssignment(d.Image, m.Target),
		}
		if m.Classic {
			to.MemberType = wire.MemberTypeClassic
		}
	}
	return out
}

// authorizeAssignedTopics checks that the client may describe every topic assigned to the members.
func authorizeAssignedTopics(r *request, d group.ConsumerDescription) error {
	if r.unrestricted() {
		return nil
	}
	for _, m := range d.Members {
		for _, tp := range append(slices.Clone(m.Assigned), m.Target...) {
			if name, ok := d.Image.Name(tp.Topic); ok && !r.allowed(acl.Describe, acl.Topic, name) {
				return r.authorize(acl.Describe, acl.Topic, name)
			}
		}
	}
	return nil
}

// namedAssignment adds topic names to an assignment, and omits deleted topics.
func namedAssignment(image *consumer.Image, all []assign.TopicPartition) (out wire.ConsumerGroupDescribeResponseAssignment) {
	for _, t := range byTopic(all) {
		if name, ok := image.Name(t.id); ok {
			out.Topics = append(out.Topics, wire.ConsumerGroupDescribeResponseTopic{TopicID: t.id, Name: name, Partitions: t.partitions})
		}
	}
	return out
}
