package api

import (
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// alterClientQuotas sets and removes quotas. Each entity has its own result.
func alterClientQuotas(r *request) (listen.Pending, error) {
	var req wire.AlterClientQuotasRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	changes := make([]meta.QuotaChange, len(req.Entries))
	resp := &wire.AlterClientQuotasResponse{Entries: make([]wire.AlterClientQuotasResponseEntry, len(req.Entries))}
	for i, e := range req.Entries {
		for _, part := range e.Entity {
			changes[i].Entity = append(changes[i].Entity, quota.NamedPart{Type: part.EntityType, Name: part.EntityName})
			resp.Entries[i].Entity = append(resp.Entries[i].Entity, wire.AlterClientQuotasResponseEntity(part))
		}
		for _, op := range e.Ops {
			changes[i].Ops = append(changes[i].Ops, quota.Change{Key: op.Key, Value: op.Value, Remove: op.Remove})
		}
	}

	if denied := r.authorizeCluster(acl.AlterConfigs); denied != nil {
		for i := range resp.Entries {
			resp.Entries[i].ErrorCode, resp.Entries[i].ErrorMessage = r.s.codeOf(denied), message(denied)
		}
		return r.respond(resp), nil
	}

	for i, err := range r.s.Store.AlterQuotas(r.ctx, changes, req.ValidateOnly) {
		resp.Entries[i].ErrorCode, resp.Entries[i].ErrorMessage = r.s.codeOf(err), message(err)
		if err == nil && !req.ValidateOnly {
			r.auditChange("quotas altered", "of", quotaText(changes[i]))
		}
	}
	return r.respond(resp), nil
}

// quotaText formats a change for the audit log: "user=alice producer_byte_rate=1000".
func quotaText(c meta.QuotaChange) string {
	var out strings.Builder
	for _, part := range c.Entity {
		name := "(default)"
		if part.Name != nil {
			name = *part.Name
		}
		fmt.Fprintf(&out, "%s=%s ", part.Type, name)
	}
	for _, op := range c.Ops {
		if op.Remove {
			fmt.Fprintf(&out, "%s removed ", op.Key)
		} else {
			fmt.Fprintf(&out, "%s=%v ", op.Key, op.Value)
		}
	}
	return strings.TrimSpace(out.String())
}

func retryAlterClientQuotas(req, partial wire.Message) mergeFunc {
	return retryItems(&req.(*wire.AlterClientQuotasRequest).Entries, partial.(*wire.AlterClientQuotasResponse),
		func(m *wire.AlterClientQuotasResponse) []wire.AlterClientQuotasResponseEntry { return m.Entries },
		func(p wire.AlterClientQuotasResponseEntry) wire.ErrorCode { return p.ErrorCode })
}
