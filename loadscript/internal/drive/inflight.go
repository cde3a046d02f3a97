package drive

import (
	"sync/atomic"

	"github.com/streambus/streambus/loadscript/internal/workload"
)

// inFlight counts the records that were sent and have no outcome yet.
type inFlight struct {
	limit   int64
	records atomic.Int64
}

func newInFlight(c *workload.Schedule) *inFlight {
	limit := int64(c.Plan.MaxInFlight)
	if limit <= 0 {
		limit = DefaultMaxInFlight
	} else if c.Segment.Distributed() {
		limit = max(int64(c.Segment.Count(int(limit))), 1)
	}
	limit = max(limit, int64(c.Concurrency()))
	for _, f := range c.Plan.Produce {
		if f.Transaction != nil { // a lower limit could keep every transaction from filling
			limit = max(limit, int64(2*max(f.Producers, 1)*f.Transaction.Records))
		}
	}
	return &inFlight{limit: limit}
}

// tryAcquire reserves a slot for one record. It returns false at the limit.
func (f *inFlight) tryAcquire() bool {
	if f.records.Add(1) > f.limit {
		f.records.Add(-1)
		return false
	}
	return true
}
