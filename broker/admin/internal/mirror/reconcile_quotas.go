package mirror

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// syncQuotas makes the client quotas converge. It changes the target before the state, so a change is never skipped.
func (m *mirror) syncQuotas(ctx context.Context, s *snapshot) error {
	changes, err := m.observeQuotas(ctx, s)
	if err != nil {
		return err
	}
	var entries []entry
	for _, c := range changes {
		if c.own {
			m.progress.note(fmt.Sprintf("the target keeps its own quota %s", c.quota))
		} else if c.applies() {
			if err := m.target.alterQuota(ctx, c.quota, c.source); err != nil {
				m.report("quota", err)
				continue
			}
		}
		entries = append(entries, quotaEntry(s.sourceCluster, c.quota, c.source))
	}
	return m.store.write(ctx, entries)
}

func (m *mirror) observeQuotas(ctx context.Context, s *snapshot) ([]quotaChange, error) {
	target, err := m.target.describeQuotas(ctx)
	if err != nil {
		return nil, err
	}
	source, err := m.source.describeQuotas(ctx)
	if err != nil {
		return nil, err
	}
	return planQuotas(source, target, m.store.quotasOf(s.sourceCluster)), nil
}

func (c *Cluster) describeQuotas(ctx context.Context) (map[quota]float64, error) {
	resp, err := send[*kmsg.DescribeClientQuotasResponse](ctx, c, c.Client, kmsg.NewPtrDescribeClientQuotasRequest())
	if err == nil {
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, c.wrap(err, "list quotas", "DESCRIBE_CONFIGS on the cluster")
	}
	values := map[quota]float64{}
	for _, e := range resp.Entries {
		names := map[string]*string{}
		for _, component := range e.Entity {
			names[component.Type] = component.Name
		}
		entity, err := json.Marshal(names)
		if err != nil {
			return nil, err
		}
		for _, v := range e.Values {
			values[quota{string(entity), v.Key}] = v.Value
		}
	}
	return values, nil
}

// alterQuota sets a quota, or removes it if value is 0.
func (c *Cluster) alterQuota(ctx context.Context, q quota, value float64) error {
	e := kmsg.AlterClientQuotasRequestEntry{Ops: []kmsg.AlterClientQuotasRequestEntryOp{{Key: q.key, Value: value, Remove: value == 0}}}
	for kind, name := range q.components() {
		e.Entity = append(e.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: kind, Name: name})
	}
	req := kmsg.NewPtrAlterClientQuotasRequest()
	req.Entries = append(req.Entries, e)
	resp, err := send[*kmsg.AlterClientQuotasResponse](ctx, c, c.Client, req)
	if err == nil {
		err = errNoResponse
		for _, e := range resp.Entries {
			err = codeError(e.ErrorCode, e.ErrorMessage)
		}
	}
	return c.wrap(err, "change the quota "+q.String(), "ALTER_CONFIGS on the cluster")
}
