package topics

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
)

// A broker resigns from partitions that it cannot open or truncate for lack of disk space or file descriptors, so that
// the other replicas can continue.

// resignInterval is how often the broker checks for such replicas.
const resignInterval = time.Second

// runResign resigns from the replicas that are stuck at two checks in a row, because most shortages are brief.
func (r *reconciler) runResign() {
	ticker := time.NewTicker(resignInterval)
	defer ticker.Stop()
	var before map[decisions.Leadership]bool
	for {
		select {
		case <-ticker.C:
		case <-r.ctx.Done():
			return
		}
		before = r.resignStuck(before)
	}
}

// resignStuck resigns from the replicas that were stuck before and still are. It returns those that are stuck now.
func (r *reconciler) resignStuck(before map[decisions.Leadership]bool) (now map[decisions.Leadership]bool) {
	var still []decisions.Leadership
	now = r.stuck()
	for at := range now {
		if before[at] {
			still = append(still, at)
		}
	}
	if len(still) > 0 {
		if err := r.replicas.Resign(r.ctx, still); err != nil && r.ctx.Err() == nil {
			r.log.Warn("cannot resign from partitions that are not open yet, so their clients wait; retrying",
				"partitions", len(still), "err", err)
		}
	}
	return now
}

// stuck returns the ISR members that lack a resource. Producers wait for them even if another broker leads.
func (r *reconciler) stuck() map[decisions.Leadership]bool {
	if r.catalog.Offline() == 0 {
		return nil
	}
	stuck := map[decisions.Leadership]bool{}
	for _, t := range r.catalog.All() {
		for n, s := range t.slots {
			if s.err != nil && !t.Corrupt(n) && slices.Contains(t.Replicas.At(n).ISR, r.replicas.Node) {
				stuck[decisions.Leadership{Partition: decisions.Partition{Topic: t.ID, Index: int32(n)}, Epoch: t.Replicas.At(n).Epoch}] = true
			}
		}
	}
	return stuck
}
