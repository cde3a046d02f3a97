package api

import (
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// listGroups lists this coordinator's groups of both protocols. An unknown state or type in a filter matches nothing.
func listGroups(r *request) (listen.Pending, error) {
	var req wire.ListGroupsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	local, err := r.s.Groups.All(r.ctx)
	seesAll := r.allowed(acl.Describe, acl.Cluster, acl.ClusterName)
	parts := make([][]wire.ListGroupsResponseGroup, len(local))
	for i, c := range local {
		groups, listErr := c.Admin.List(req.StatesFilter, req.TypesFilter)
		if listErr != nil {
			err = listErr
		}
		for _, g := range groups {
			if seesAll || r.allowed(acl.Describe, acl.Group, g.Group) {
				parts[i] = append(parts[i],
					wire.ListGroupsResponseGroup{GroupID: g.Group, ProtocolType: g.ProtocolType, GroupState: g.State, GroupType: g.Type})
			}
		}
		if err := r.admitListed(&wire.ListGroupsResponse{Groups: parts[i]}); err != nil {
			return r.respond(&wire.ListGroupsResponse{ErrorCode: r.s.codeOf(err)}), nil
		}
	}

	all := slices.Concat(parts...)
	slices.SortFunc(all, func(a, b wire.ListGroupsResponseGroup) int { return strings.Compare(a.GroupID, b.GroupID) })
	return r.respond(&wire.ListGroupsResponse{ErrorCode: r.s.codeOf(err), Groups: all}), nil
}
