package inflight

import (
	"sync/atomic"

	"github.com/streambus/streambus/engine/batch"
)

// Arrivals holds the last batch that each producer has sent to each partition on one connection (F4). Only the connection's
// reader may use it. The zero value is empty.
type Arrivals struct {
	of map[uint64]*Arrival
	// overflowed means that some batches were not recorded.
	overflowed bool
}

// Arrival is a batch that a connection has received.
type Arrival struct {
	epoch     batch.ProducerEpoch
	next      batch.Sequence
	committed atomic.Bool
}

// Commit notes that the batch is committed. Any goroutine may call it, and a may be nil.
func (a *Arrival) Commit() {
	if a != nil {
		a.committed.Store(true)
	}
}

// Add records a batch whose successor will begin with the sequence next. It must see every batch, in the order of the connection.
// oldest is false if the batch's predecessor has arrived here and is not committed, or if that is unknown. Add tracks at most
// limit keys, and returns nil for others.
func (x *Arrivals) Add(b Batch, next batch.Sequence, limit int) (a *Arrival, oldest bool) {
	last := x.of[b.Key]
	switch {
	case last != nil:
		oldest = last.epoch != b.Epoch || last.next != b.Sequence || last.committed.Load()
	case len(x.of) >= limit:
		x.overflowed = true
		return nil, false
	default:
		oldest = !x.overflowed
	}
	if x.of == nil {
		x.of = map[uint64]*Arrival{}
	}
	a = &Arrival{epoch: b.Epoch, next: next}
	x.of[b.Key] = a
	return a, oldest
}
