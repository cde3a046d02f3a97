package measure

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

const (
	// MinStall is the shortest stall that is listed.
	MinStall = report.MinSilence
	// maxStalls is how many of a partition's longest stalls are always kept.
	maxStalls = 64
)

// StallTracker records a partition's stalls: intervals in which records were waiting and none was acknowledged. The
// zero value is ready to use, and it is safe for concurrent use.
//
//	sent     a  b              c
//	acked       .  a   b       .        c
//	stall       |--|           |--------|      from the later of the last response and the oldest waiting send
type StallTracker struct {
	pending atomic.Int64 // records that await a response
	since   atomic.Int64 // when the first of them was sent, or the last one was rejected

	mu      sync.Mutex
	last    time.Duration // time of the last response; mu guards this and all fields below
	waiting time.Duration // earliest send since then that got no response; 0 if none
	longest time.Duration
	list    []report.Silence
}

// Await records that a record begins to wait for a response. Done must follow.
func (q *StallTracker) Await(now time.Duration) {
	if q.pending.Load() == 0 {
		q.since.Store(int64(now))
	}
	q.pending.Add(1)
}

// Done records that a record no longer waits.
func (q *StallTracker) Done() { q.pending.Add(-1) }

// Rejected records that the partition's leader refused a record, which shows that it is not stalled.
func (q *StallTracker) Rejected(now time.Duration) { q.since.Store(int64(now)) }

// Ongoing returns the stall that has not ended by the given time, if there is one. Stalls lists it only after its end.
func (q *StallTracker) Ongoing(now time.Duration) []report.Silence {
	q.mu.Lock()
	defer q.mu.Unlock()
	since := now
	if q.pending.Load() > 0 {
		since = time.Duration(q.since.Load())
	}
	if q.waiting > 0 {
		since = min(since, q.waiting)
	}
	since = max(since, q.last)
	if now-since < MinStall {
		return nil
	}
	return []report.Silence{{BeginNs: int64(since), EndNs: int64(now), Ongoing: true}}
}

// Acked records the acknowledgement of a record sent at the given time. All times are on the load clock.
func (q *StallTracker) Acked(sent, now time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.waiting > 0 && q.waiting < sent {
		sent = q.waiting
	}
	q.note(max(q.last, sent), now)
	q.last, q.waiting = max(q.last, now), 0
}

// Abandoned records that the client gave up on a record sent at the given time.
func (q *StallTracker) Abandoned(sent time.Duration) {
	q.mu.Lock()
	if q.waiting == 0 || sent < q.waiting {
		q.waiting = max(sent, 1)
	}
	q.mu.Unlock()
}

// Close ends a stall that is still open.
func (q *StallTracker) Close(now time.Duration) {
	q.mu.Lock()
	if q.waiting > 0 {
		q.note(max(q.last, q.waiting), now)
		q.last, q.waiting = now, 0
	}
	q.mu.Unlock()
}

// note records a stall. The caller holds mu.
func (q *StallTracker) note(since, now time.Duration) {
	gap := now - since
	q.longest = max(q.longest, gap)
	if gap < MinStall {
		return
	}
	if len(q.list) == 2*maxStalls {
		slices.SortFunc(q.list, func(a, b report.Silence) int { return cmp.Compare(b.EndNs-b.BeginNs, a.EndNs-a.BeginNs) })
		q.list = q.list[:maxStalls]
	}
	q.list = append(q.list, report.Silence{BeginNs: int64(since), EndNs: int64(now)})
}

// Stalls returns the listed stalls in time order.
func (q *StallTracker) Stalls() []report.Silence {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := slices.Clone(q.list)
	slices.SortFunc(list, func(a, b report.Silence) int { return cmp.Compare(a.BeginNs, b.BeginNs) })
	return list
}

// Longest returns the longest stall, even if it is shorter than MinStall.
func (q *StallTracker) Longest() time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.longest
}

// Merge adds the stalls that another generator saw on the same partition.
func (q *StallTracker) Merge(stalls []report.Silence, longest time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.longest, q.list = max(q.longest, longest), append(q.list, stalls...)
}
