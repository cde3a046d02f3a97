package topics

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// transferTimeout is how long the ISR may take to catch up for a leadership transfer. If it takes longer, the transfer
// is retried later.
const transferTimeout = 200 * time.Millisecond

// PrepareTransfer pauses producers on partitions that this broker leads, and reports for each whether its ISR has
// caught up. Those stay paused until the new leader is known, for at most a second.
func (c *Catalog) PrepareTransfer(ctx context.Context, all []decisions.Leadership) []bool {
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	ready := make([]bool, len(all))
	_ = forEach(len(all), len(all), func(i int) error {
		t, p := c.find(all[i].Partition)
		// An internal topic needs no pause, because its writes always wait for the whole ISR.
		ready[i] = p != nil && (t.Internal || partition.Leader{Partition: p}.PrepareTransfer(ctx, all[i].Epoch, all[i].Until) == nil)
		return nil
	})
	return ready
}

// Writable reports whether a partition that the metadata assigns to this leader accepts appends, now or after a pause.
func (c *Catalog) Writable(at decisions.Partition) bool {
	_, p := c.find(at)
	return p != nil && !p.Role().Deposed
}

// AbortTransfer undoes PrepareTransfer.
func (c *Catalog) AbortTransfer(all []decisions.Leadership) {
	for _, at := range all {
		if _, p := c.find(at.Partition); p != nil && p.Epoch() == at.Epoch {
			partition.Leader{Partition: p}.AbortTransfer()
		}
	}
}

// Depose makes this broker resign from all its leaderships, without knowing the successors.
func (c *Catalog) Depose() {
	for _, t := range c.All() {
		for _, s := range t.slots {
			if s.p != nil {
				partition.Leader{Partition: s.p}.Depose()
			}
		}
	}
}

// find returns a local replica and its topic from one view, since topics may be deleted concurrently. p is nil if there
// is none.
func (c *Catalog) find(at decisions.Partition) (t *Topic, p *partition.Partition) {
	t = c.ByID(at.Topic)
	if t != nil {
		p, _ = t.Local(int(at.Index))
	}
	return t, p
}
