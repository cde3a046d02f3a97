package api

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// createACLs creates all valid ACLs in one call of the store, so they share one result. The store writes a large
// request in several batches, and a crash may leave only the first ones.
func createACLs(r *request) (listen.Pending, error) {
	var req wire.CreateACLsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := &wire.CreateACLsResponse{Results: make([]wire.CreateACLsResponseResult, len(req.Creations))}
	setResult := func(i int, err error) {
		resp.Results[i] = wire.CreateACLsResponseResult{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}
	}

	denied := authorizeACLAdmin(r, acl.Alter)
	var rules []acl.Rule
	var at []int // the index in the request of each rule
	for i, c := range req.Creations {
		rule := acl.Rule{
			Type: acl.Type(c.ResourceType), Pattern: acl.Pattern(c.PatternType), Name: c.ResourceName, Principal: c.Principal, Host: c.Host,
			Op: acl.Op(c.Operation), Permission: acl.Permission(c.PermissionType),
		}
		err := denied
		if err == nil {
			err = rule.Check()
		}
		if err != nil {
			setResult(i, err)
			continue
		}
		rules = append(rules, rule)
		at = append(at, i)
	}
	if len(rules) == 0 {
		return r.respond(resp), nil
	}

	err := r.s.Store.CreateACLs(r.ctx, rules)
	for _, i := range at {
		setResult(i, err)
	}
	if err == nil {
		auditACLs(r, "ACL created", rules)
		WarnUnmatchable(r.s.Logger, slices.Values(rules), r.s.Security.Groups)
	}
	return r.respond(resp), nil
}

// auditACLs logs one audit line per ACL.
func auditACLs(r *request, what string, rules []acl.Rule) {
	for _, rule := range rules {
		r.auditChange(what, "rule", rule.String())
	}
}

func retryCreateACLs(req, partial wire.Message) mergeFunc {
	return retryItems(&req.(*wire.CreateACLsRequest).Creations, partial.(*wire.CreateACLsResponse),
		func(m *wire.CreateACLsResponse) []wire.CreateACLsResponseResult { return m.Results },
		func(p wire.CreateACLsResponseResult) wire.ErrorCode { return p.ErrorCode })
}
