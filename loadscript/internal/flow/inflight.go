package flow

import (
	"math"
	"sync/atomic"

	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// InFlight counts the records that were sent and have no outcome yet, and the memory that they hold.
type InFlight struct {
	Limit, byteLimit int64
	least            int64 // records that the load needs in flight, whatever their size

	Records, Bytes atomic.Int64
}

func NewInFlight(c *workload.Schedule) *InFlight {
	f := &InFlight{Limit: int64(c.Plan.MaxInFlight), byteLimit: math.MaxInt64, least: max(int64(c.Concurrency()), 1)}
	if f.Limit <= 0 {
		f.Limit, f.byteLimit = DefaultMaxInFlight, c.InFlightBytes()
	} else if c.Segment.Distributed() {
		f.Limit = int64(c.Segment.Count(int(f.Limit)))
	}
	for _, p := range c.Plan.Produce {
		if p.Transaction != nil { // a lower limit could keep every transaction from filling
			f.least = max(f.least, int64(2*max(p.Producers, 1)*p.Transaction.Records))
		}
	}
	f.Limit = max(f.Limit, f.least)
	return f
}

// TryAcquire reserves a slot for one record. It returns false at a limit. A record's size is known only once it is
// generated, so each shard may exceed the byte limit by one record.
func (f *InFlight) TryAcquire() bool {
	if n := f.Records.Add(1); n > f.Limit || n > f.least && f.Bytes.Load() >= f.byteLimit {
		f.Records.Add(-1)
		return false
	}
	return true
}

// DefaultMaxInFlight is the limit on records in flight unless the scenario sets one.
const DefaultMaxInFlight = 50_000
