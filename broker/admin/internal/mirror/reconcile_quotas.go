package mirror

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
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
	all, err := kafka.DescribeQuotas(ctx, c, nil, false)
	values := map[quota]float64{}
	for _, q := range all {
		// A map of strings always encodes.
		entity, _ := json.Marshal(q.Entity)
		values[quota{string(entity), q.Key}] = q.Value
	}
	return values, c.wrap(err, "list quotas", "DESCRIBE_CONFIGS on the cluster")
}

// alterQuota sets a quota, or removes it if value is 0.
func (c *Cluster) alterQuota(ctx context.Context, q quota, value float64) error {
	err := kafka.AlterQuotas(ctx, c, q.components(), false, kafka.QuotaChange{Key: q.key, Value: value, Remove: value == 0})
	return c.wrap(err, "change the quota "+q.String(), "ALTER_CONFIGS on the cluster")
}
