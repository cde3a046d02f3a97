package topics

import (
	"context"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// findEmptied returns problem.AutopilotResource. The controller writes its keys, and clients can only delete them.
func (c *Configs) findEmptied() *target {
	ids, marks := c.store.Image().EmptiedBrokers(), map[string]string{}
	var entries []config.Entry
	for _, id := range ids {
		key := problem.EmptiedKey(id)
		marks[key] = "true"
		entries = append(entries, config.Entry{Def: &config.Def{Name: key, Kind: config.Bool}, Value: new("true"), Origin: config.FromDefault})
	}
	return &target{
		overrides: marks, class: ErrChange,
		apply: applier(nil, nil),
		check: func(map[string]string) string { return "" },
		set: func(ctx context.Context, next map[string]string) error {
			return c.store.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) {
				return i.SetEmptied(slices.DeleteFunc(i.EmptiedBrokers(), func(id int32) bool {
					return slices.Contains(ids, id) && next[problem.EmptiedKey(id)] == ""
				})), nil
			})
		},
		describe: func([]string) []config.Entry { return entries },
	}
}
