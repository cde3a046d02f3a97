package api

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// describeClientQuotas lists the quotas of the entities that match a filter.
func describeClientQuotas(r *request) (listen.Pending, error) {
	var req wire.DescribeClientQuotasRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	r.catchUp()
	filter := quota.Filter{Strict: req.Strict}
	for _, c := range req.Components {
		filter.Components = append(filter.Components, quota.Component{Type: c.EntityType, Match: quota.Match(c.MatchType), Name: c.Match})
	}

	err := r.authorizeCluster(acl.DescribeConfigs)
	var found []quota.Entry
	if err == nil {
		found, err = quota.Describe(r.s.Store.Image().Quotas, filter)
	}

	resp := &wire.DescribeClientQuotasResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}
	// The list is null only in a response with an error.
	if err == nil {
		resp.Entries = []wire.DescribeClientQuotasResponseEntry{}
	}
	for _, e := range found {
		var out wire.DescribeClientQuotasResponseEntry
		for _, part := range e.Entity.Parts() {
			out.Entity = append(out.Entity, wire.DescribeClientQuotasResponseEntity{EntityType: part.Type, EntityName: part.Name})
		}
		for _, key := range slices.Sorted(maps.Keys(e.Quotas)) {
			out.Values = append(out.Values, wire.DescribeClientQuotasResponseValue{Key: key, Value: e.Quotas[key]})
		}
		resp.Entries = append(resp.Entries, out)
	}

	if err := r.admitListed(resp); err != nil {
		resp.ErrorCode, resp.ErrorMessage, resp.Entries = r.s.codeOf(err), message(err), nil
	}
	return r.respond(resp), nil
}
