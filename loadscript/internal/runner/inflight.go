package runner

import (
	"math"
	"sync/atomic"

	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// inFlight counts the records that were sent and have no outcome yet, and the memory that they hold.
type inFlight struct {
	limit, byteLimit int64
	least            int64 // records that the load needs in flight, whatever their size

	records, bytes atomic.Int64
}

func newInFlight(c *workload.Schedule) *inFlight {
	f := &inFlight{limit: int64(c.Plan.MaxInFlight), byteLimit: math.MaxInt64, least: max(int64(c.Concurrency()), 1)}
	if f.limit <= 0 {
		f.limit, f.byteLimit = DefaultMaxInFlight, c.InFlightBytes()
	} else if c.Segment.Distributed() {
		f.limit = int64(c.Segment.Count(int(f.limit)))
	}
	for _, p := range c.Plan.Produce {
		if p.Transaction != nil { // a lower limit could keep every transaction from filling
			f.least = max(f.least, int64(2*max(p.Producers, 1)*p.Transaction.Records))
		}
	}
	f.limit = max(f.limit, f.least)
	return f
}

// tryAcquire reserves a slot for one record. It returns false at a limit. A record's size is known only once it is
// generated, so each shard may exceed the byte limit by one record.
func (f *inFlight) tryAcquire() bool {
	if n := f.records.Add(1); n > f.limit || n > f.least && f.bytes.Load() >= f.byteLimit {
		f.records.Add(-1)
		return false
	}
	return true
}

// DefaultMaxInFlight is the limit on records in flight unless the scenario sets one.
const DefaultMaxInFlight = 50_000
