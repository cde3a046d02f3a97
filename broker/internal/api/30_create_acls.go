package api

import (
	"slices"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/wire"
)

// createACLs makes the rules that can be, all at once.
func createACLs(r *request) (listen.Pending, error) {
	var req wire.CreateACLsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	resp := &wire.CreateACLsResponse{Results: make([]wire.CreateACLsResponseResult, len(req.Creations))}
	tell := func(i int, err error) {
		resp.Results[i] = wire.CreateACLsResponseResult{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}
	}
	denied := mayRule(r, acl.Alter)
	var rules []acl.Rule
	var at []int // their places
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
			tell(i, err)
			continue
		}
		rules, at = append(rules, rule), append(at, i)
	}
	if len(rules) == 0 {
		return r.answer(resp), nil
	}
	err := r.s.Store.CreateACLs(r.ctx, rules)
	for _, i := range at {
		tell(i, err)
	}
	if err == nil {
		noteRules(r, "access rule created", rules)
		WarnUnmatchable(r.s.Logger, slices.Values(rules))
	}
	return r.answer(resp), nil
}

// noteRules writes down what became of rules, one line each.
func noteRules(r *request, what string, rules []acl.Rule) {
	for _, rule := range rules {
		r.changed(what, "rule", rule.String())
	}
}
