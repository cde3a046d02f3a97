package topics

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/partition"
)

// yieldTime is how long the replicas of a partition may take to have everything. If they take longer, it is handed over another time.
const yieldTime = 200 * time.Millisecond

// Yield keeps producers from partitions that this broker leads, so that others may lead them, and says of which the replicas have everything.
// Those go on with another leader, or after a second.
func (c *Catalog) Yield(ctx context.Context, all []control.Term) []bool {
	ctx, cancel := context.WithTimeout(ctx, yieldTime)
	defer cancel()
	ready := make([]bool, len(all))
	_ = each(len(all), len(all), func(i int) error {
		t, p := c.find(all[i].Partition)
		ready[i] = p != nil && (t.Internal || partition.Leader{Partition: p}.PrepareTransfer(ctx, all[i].Epoch, all[i].Until) == nil) // the brokers wait for all replicas of their own topics anyway
		return nil
	})
	return ready
}

// Takes says whether records may be written to a partition that this broker leads by the metadata, if not now, then in a moment.
func (c *Catalog) Takes(at control.Partition) bool {
	_, p := c.find(at)
	return p != nil && !p.Role().Deposed
}

// Resume takes Yield back.
func (c *Catalog) Resume(all []control.Term) {
	for _, at := range all {
		if _, p := c.find(at.Partition); p != nil && p.Epoch() == at.Epoch {
			partition.Leader{Partition: p}.AbortTransfer()
		}
	}
}

// Depose has this broker lead none of the partitions any more that it leads now. Who leads them instead it does not say.
func (c *Catalog) Depose() {
	for _, t := range c.All() {
		for _, s := range t.slots {
			if s.p != nil {
				partition.Leader{Partition: s.p}.Depose()
			}
		}
	}
}

// find gives a partition that is open here, with its topic, by one look: topics come and go meanwhile. p is nil if there is none.
func (c *Catalog) find(at control.Partition) (t *Topic, p *partition.Partition) {
	if t = c.ByID(at.Topic); t != nil {
		p, _ = t.Here(int(at.Index))
	}
	return t, p
}
