package api

import (
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// deleteACLs deletes the ACLs that match any filter, in one call of the store. As in createACLs, a large change is
// written in several batches.
func deleteACLs(r *request) (listen.Pending, error) {
	var req wire.DeleteACLsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := &wire.DeleteACLsResponse{Results: make([]wire.DeleteACLsResponseResult, len(req.Filters))}

	denied := authorizeACLAdmin(r, acl.Alter)
	var filters []acl.Filter
	var at []int // the index in the request of each filter
	for i, f := range req.Filters {
		filter := acl.Filter{
			Type: acl.Type(f.ResourceType), Pattern: acl.Pattern(f.PatternType), Name: f.ResourceName, Principal: f.Principal, Host: f.Host,
			Op: acl.Op(f.Operation), Permission: acl.Permission(f.PermissionType),
		}
		err := denied
		if err == nil {
			err = filter.Check()
		}
		if err != nil {
			resp.Results[i] = wire.DeleteACLsResponseResult{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}
			continue
		}

		// Every filter may match every ACL, so the response can be far larger than the request.
		if err := r.reserve(len(r.s.Store.Image().ACLs.Find(filter)) * elementBytes); err != nil {
			return nil, err
		}
		filters = append(filters, filter)
		at = append(at, i)
	}
	if len(filters) == 0 {
		return r.respond(resp), nil
	}

	// Several filters may match the same ACL, which is audited only once.
	found, err := r.s.Store.DeleteACLs(r.ctx, filters)
	logged := map[acl.Rule]bool{}
	for i, to := range at {
		out := &resp.Results[to]
		out.ErrorCode, out.ErrorMessage = r.s.codeOf(err), message(err)
		if err != nil {
			continue
		}
		for _, a := range found[i] {
			out.MatchingACLs = append(out.MatchingACLs, wire.DeleteACLsResponseACL{
				ResourceType: int8(a.Type), ResourceName: a.Name, PatternType: int8(a.Pattern), Principal: a.Principal, Host: a.Host,
				Operation: int8(a.Op), PermissionType: int8(a.Permission),
			})
			if !logged[a] {
				logged[a] = true
				auditACLs(r, "ACL deleted", []acl.Rule{a})
			}
		}
	}
	return r.respond(resp), nil
}

func retryDeleteACLs(req, partial wire.Message) mergeFunc {
	return retryItems(&req.(*wire.DeleteACLsRequest).Filters, partial.(*wire.DeleteACLsResponse),
		func(m *wire.DeleteACLsResponse) []wire.DeleteACLsResponseResult { return m.Results },
		func(p wire.DeleteACLsResponseResult) wire.ErrorCode { return p.ErrorCode })
}

func markDeleteACLs(resp wire.Message) {
	m := resp.(*wire.DeleteACLsResponse)
	for i := range m.Results {
		if len(m.Results[i].MatchingACLs) == 0 {
			replaceAmbiguous(&m.Results[i].ErrorCode, &m.Results[i].ErrorMessage, wire.CodeNone)
		}
	}
}
