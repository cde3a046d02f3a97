package api

import (
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// shareGroupDescribe describes share groups. A group of another type is not found.
func shareGroupDescribe(r *request) (listen.Pending, error) {
	var req wire.ShareGroupDescribeRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	ids := uniqueNames(req.GroupIDs)
	resp := &wire.ShareGroupDescribeResponse{Groups: make([]wire.ShareGroupDescribeResponseGroup, len(ids))}
	for i, id := range ids {
		out := &resp.Groups[i]
		out.Default()
		out.GroupID = id
		if err := describeShareGroup(r, out); err != nil {
			out.ErrorCode, out.ErrorMessage = r.s.codeOf(err), message(err)
		} else if req.IncludeAuthorizedOperations {
			out.AuthorizedOperations = r.operations(acl.Group, id)
		}
		if err := r.admitListed(&wire.ShareGroupDescribeResponse{Groups: resp.Groups[i : i+1]}); err != nil {
			out.ErrorCode, out.ErrorMessage, out.Members = r.s.codeOf(err), message(err), nil
		}
	}
	return r.respond(resp), nil
}

func describeShareGroup(r *request, out *wire.ShareGroupDescribeResponseGroup) error {
	g, err := r.shareCoordinator(acl.Describe, out.GroupID)
	var d group.ConsumerDescription
	if err == nil {
		d, err = g.Shares.Describe(out.GroupID)
	}
	if err == nil {
		err = authorizeAssignedTopics(r, d)
	}
	if err != nil {
		return err
	}

	out.GroupState, out.GroupEpoch, out.AssignmentEpoch, out.AssignorName = string(d.State), d.Epoch, d.AssignmentEpoch, d.Assignor
	for _, m := range d.Members {
		out.Members = append(out.Members, wire.ShareGroupDescribeResponseMember{
			MemberID: m.ID, RackID: orNil(m.Rack), MemberEpoch: m.Epoch, ClientID: m.ClientID, ClientHost: m.ClientHost,
			SubscribedTopicNames: m.Topics, Assignment: namedAssignment(d.Image, m.Assigned),
		})
	}
	return nil
}
