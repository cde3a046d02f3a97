package txn

import (
	"sync/atomic"
	"time"
	"unique"

	"github.com/streambus/streambus/broker/internal/base/memory"
)

// Retained estimates the bytes of the transactional IDs that Reclaim must keep. Only those may cause a refusal that clients
// do not retry. New IDs, as from a failover, are presumed to be reclaimable until they are counted.
type Retained struct {
	Budget *memory.State

	bytes   atomic.Int64
	counted int64 // the bytes of all IDs at the last count
	at      time.Time
}

// Bytes returns the estimate. It is safe for concurrent use.
func (r *Retained) Bytes() int64 {
	return min(r.bytes.Load(), r.Budget.UsedBy(memory.TransactionalIDs))
}

// Update counts the IDs of the loaded coordinators again, if many have changed or a minute has passed.
func (r *Retained) Update(loaded func() []*Coordinator) {
	used, step := r.Budget.UsedBy(memory.TransactionalIDs), r.Budget.Limit/32
	if used < step { // So few are not worth a count.
		r.counted = 0
		r.bytes.Store(used)
		return
	}
	if max(used-r.counted, r.counted-used) < step && time.Since(r.at) < time.Minute {
		return
	}
	// A coordinator that is still loading has charged the budget, but is left for the next count.
	total, spare := countIDs(r.Budget, loaded())
	r.counted, r.at = total, time.Now()
	r.bytes.Store(total - spare)
}

// countIDs returns the bytes of all IDs, and of those that Reclaim could expire.
func countIDs(budget *memory.State, all []*Coordinator) (total, spare int64) {
	ofSeries := newSeriesBytes(-budget.Limit / seriesDivisor)
	for _, c := range all {
		c.countSeries(&ofSeries)
	}
	byHolder := map[unique.Handle[string]]int64{}
	for _, c := range all {
		c.mu.Lock()
		for id := range c.txns {
			total += bytesOfID(id)
		}
		for id, d := range c.idle {
			total += bytesOfID(id)
			if named := (namedIdleID{id, d}); ofSeries.of(named) > 0 && c.age(d) >= minIdle {
				ofSeries.add(named, -bytesOfID(id))
				byHolder[d.holder] += bytesOfID(id)
			}
		}
		c.mu.Unlock()
	}
	surplusOf := surpluses(budget)
	for holder, bytes := range byHolder {
		spare += min(bytes, max(surplusOf(holder), 0))
	}
	return total, spare
}
