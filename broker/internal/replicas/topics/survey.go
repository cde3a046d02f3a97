package topics

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
)

// Logs describes local replicas for an election. It omits those that have not taken their role in the requested leader
// epoch, since their logs may still change.
func (c *Catalog) Logs(all []decisions.Leadership) map[decisions.Leadership]decisions.Log {
	logs := make(map[decisions.Leadership]decisions.Log, len(all))
	for _, at := range all {
		switch t, p := c.find(at.Partition); {
		case p != nil && p.Epoch() == at.Epoch:
			logs[at] = reconcile.Describe(p.Role(), p.Log(), p.HighWatermark(), logState(p))
		case t != nil && at.Index >= 0 && int(at.Index) < len(t.slots) && errors.Is(t.slots[at.Index].err, engine.ErrCorrupt):
			logs[at] = decisions.Log{Offline: true}
		}
	}
	return logs
}
