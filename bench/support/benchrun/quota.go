package benchrun

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

const unlimited = math.MaxInt64 / 2

// Quota tells the workers of a load when to stop: after a number of records, of stored bytes, or a duration.
type Quota struct {
	records, space atomic.Int64 // what is left
	duration       time.Duration
	started        sync.Once
	expired        atomic.Bool
}

func newQuota(records, space int64, d time.Duration) *Quota {
	q := &Quota{duration: d}
	q.records.Store(records)
	q.space.Store(space)
	return q
}

// Bytes returns a quota that ends when n bytes are stored.
func Bytes(n int64) *Quota { return newQuota(unlimited, n, unlimited) }

// For returns a quota that ends after d.
func For(d time.Duration) *Quota { return newQuota(unlimited, unlimited, d) }

// Take reports whether the caller may handle more records, which store the given bytes. The last batch may exceed the
// quota. The duration starts at the first call.
func (q *Quota) Take(records, stored int64) bool {
	if q.expired.Load() {
		return false
	}
	q.started.Do(func() {
		if q.duration < unlimited {
			time.AfterFunc(q.duration, func() { q.expired.Store(true) })
		}
	})
	return q.records.Add(-records)+records > 0 && q.space.Add(-stored)+stored > 0
}

// Exhaust takes the remaining space, so that the case is set up again before its next call.
func (q *Quota) Exhaust() { q.space.Store(0) }

// TakeUpTo takes the records of one pass over stored data, or those that are left, and returns their number. The duration
// never cuts a pass short.
func (q *Quota) TakeUpTo(records int64) int64 { return min(records, q.records.Add(-records)+records) }

// TakeAtRate takes the whole quota for an open loop, and returns how many records of that size it must send.
func (q *Quota) TakeAtRate(perSecond float64, size int64) int64 {
	due := int64(math.Ceil(perSecond * q.duration.Seconds()))
	n := min(due, q.records.Load(), q.space.Load()/size+1)
	q.Take(n, n*size)
	return n
}
