package api

import (
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/coordination/group"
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
	var all []group.Listed
	for _, c := range local {
		some, closed := c.Admin.List(req.StatesFilter, req.TypesFilter)
		if closed != nil {
			err = closed
		}
		all = append(all, some...)
	}
	slices.SortFunc(all, func(a, b group.Listed) int { return strings.Compare(a.Group, b.Group) })
	resp := &wire.ListGroupsResponse{ErrorCode: r.s.codeOf(err), Groups: make([]wire.ListGroupsResponseGroup, 0, len(all))}
	seesAll := r.allowed(acl.Describe, acl.Cluster, acl.ClusterName)
	for _, g := range all {
		if seesAll || r.allowed(acl.Describe, acl.Group, g.Group) {
			resp.Groups = append(resp.Groups,
				wire.ListGroupsResponseGroup{GroupID: g.Group, ProtocolType: g.ProtocolType, GroupState: g.State, GroupType: g.Type})
		}
	}
	return r.respond(resp), nil
}
