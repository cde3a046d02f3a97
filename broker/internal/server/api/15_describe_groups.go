package api

import (
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// describeGroups describes classic-protocol groups. An unknown group is Dead, and from version 6 also an error
// (KIP-1043).
func describeGroups(r *request) (listen.Pending, error) {
	var req wire.DescribeGroupsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	ids := uniqueNames(req.Groups)
	resp := &wire.DescribeGroupsResponse{Groups: make([]wire.DescribeGroupsResponseGroup, len(ids))}
	for i, id := range ids {
		out := &resp.Groups[i]
		*out = describeGroup(r, id)
		if req.IncludeAuthorizedOperations && out.ErrorCode == wire.CodeNone {
			out.AuthorizedOperations = r.operations(acl.Group, id)
		}
		if err := r.admitListed(&wire.DescribeGroupsResponse{Groups: resp.Groups[i : i+1]}); err != nil {
			out.ErrorCode, out.ErrorMessage, out.Members = r.s.codeOf(err), message(err), nil
		}
	}
	return r.respond(resp), nil
}

func describeGroup(r *request, id string) (out wire.DescribeGroupsResponseGroup) {
	out.Default()
	if denied := r.authorize(acl.Describe, acl.Group, id); denied != nil {
		out.GroupID, out.ErrorCode, out.ErrorMessage = id, r.s.codeOf(denied), message(denied)
		return out
	}

	g, err := awaitCoordinator(r, r.s.Groups, id)
	var d group.Description
	if err == nil {
		d, err = g.Admin.Describe(id)
	}
	out.GroupID, out.GroupState, out.ProtocolType, out.ProtocolData = id, d.State, d.ProtocolType, d.Protocol

	code := r.s.codeOf(err)
	if code == wire.CodeGroupIDNotFound && r.version < 6 {
		return out
	}
	out.ErrorCode, out.ErrorMessage = code, message(err)
	if err != nil && code != wire.CodeGroupIDNotFound {
		out.GroupState = ""
	}

	for _, m := range d.Members {
		out.Members = append(out.Members, describedMember(m))
	}
	return out
}

func describedMember(m group.MemberDescription) wire.DescribeGroupsResponseMember {
	return wire.DescribeGroupsResponseMember{
		MemberID: m.Member, GroupInstanceID: orNil(m.Instance), ClientID: m.ClientID, ClientHost: m.ClientHost,
		MemberMetadata: m.Metadata, MemberAssignment: m.Assignment,
	}
}
