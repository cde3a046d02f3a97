package kafka

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Entity has the name of each component of a quota entity, by type. Nil stands for the default.
type Entity map[string]*string

// Quota is one limit of an entity.
type Quota struct {
	Entity Entity
	Key    string
	Value  float64
}

// DescribeQuotas returns the quotas of all entities that contain one or, with strict, of exactly that entity.
func DescribeQuotas(ctx context.Context, via kmsg.Requestor, of Entity, strict bool) (all []Quota, err error) {
	req := kmsg.NewPtrDescribeClientQuotasRequest()
	req.Strict = strict
	for _, kind := range slices.Sorted(maps.Keys(of)) {
		c := kmsg.DescribeClientQuotasRequestComponent{EntityType: kind, MatchType: kmsg.QuotasMatchTypeExact, Match: of[kind]}
		if c.Match == nil {
			c.MatchType = kmsg.QuotasMatchTypeDefault
		}
		req.Components = append(req.Components, c)
	}
	resp, err := req.RequestWith(ctx, via)
	if err != nil {
		return nil, err
	}
	for _, entry := range resp.Entries {
		e := Entity{}
		for _, c := range entry.Entity {
			e[c.Type] = c.Name
		}
		for _, v := range entry.Values {
			all = append(all, Quota{e, v.Key, v.Value})
		}
	}
	return all, Error(resp.ErrorCode, resp.ErrorMessage)
}

// QuotaChange sets or removes one quota.
type QuotaChange = kmsg.AlterClientQuotasRequestEntryOp

// AlterQuotas changes quotas of one entity atomically.
func AlterQuotas(ctx context.Context, via kmsg.Requestor, of Entity, validateOnly bool, changes ...QuotaChange) error {
	entry := kmsg.AlterClientQuotasRequestEntry{Ops: changes}
	for _, kind := range slices.Sorted(maps.Keys(of)) {
		entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: of[kind]})
	}
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries, req.ValidateOnly = append(req.Entries, entry), validateOnly
	resp, err := req.RequestWith(ctx, via)
	if err != nil || len(resp.Entries) != 1 {
		return cmp.Or(err, ErrOmitted)
	}
	return Error(resp.Entries[0].ErrorCode, resp.Entries[0].ErrorMessage)
}
