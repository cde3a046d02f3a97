// Package reply matches an application's replies to the requests that a run produced. It does no I/O and reads no
// clock.
//
//	loadscript --request--> topic --> the user's application --> topic --reply--> loadscript
//
// A request is tracked from its send until the timeout after its intended send time. In that window the first reply
// with its ID answers it, and further ones are repeats. A request without a reply by then is missing, and a reply that
// finds no tracked request is unmatched. Memory therefore depends on rate × timeout, never on the length of the run,
// and it has a fixed limit.
package reply

import (
	"hash/maphash"
	"slices"
	"sync"
	"time"
)

// MaxTracked is the limit on tracked requests in a run. They take about 65 bytes each.
const MaxTracked = 2_000_000

// ID is the hash of a correlation ID. At MaxTracked requests, one lookup in 10^13 collides.
type ID uint64

// Counts holds the outcomes of the requests of one slot.
type Counts struct {
	Answered, Missing int64 // requests
	Repeated          int64 // replies after the first
}

// Sum adds up the counts of several slots.
func Sum(slots []Counts) (sum Counts) {
	for _, c := range slots {
		sum = Counts{sum.Answered + c.Answered, sum.Missing + c.Missing, sum.Repeated + c.Repeated}
	}
	return sum
}

// Result is what a Matcher has counted.
type Result struct {
	Slots     []Counts
	Pending   int64 // requests whose reply may still arrive in time
	Unmatched int64 // replies that came after the timeout or answer another client's request
	Anonymous int64 // replies without an ID
	Skipped   int64 // requests with the ID of an unanswered probe: a reply could belong to either

	// Requests that could not be tracked. Any of them makes the other figures unreliable.
	NoID, ReusedID, Overflow int64
}

type state uint8

const (
	pending state = iota
	answered
	cancelled
)

type request struct {
	intended int64 // Unix nanoseconds
	slot     int32
	state    state
}

// Matcher tracks requests and classifies replies. It is safe for concurrent use. Times are Unix nanoseconds.
type Matcher struct {
	seed    maphash.Seed
	timeout int64
	limit   int

	mu       sync.Mutex
	requests map[ID]request // guarded by mu, as below
	order    []ID           // the keys of requests, oldest first
	probes   map[ID]int     // unanswered probes
	started  bool
	result   Result
}

// NewMatcher returns a matcher that tracks at most limit requests at a time.
func NewMatcher(slots int, timeout time.Duration, limit int) *Matcher {
	return &Matcher{
		seed: maphash.MakeSeed(), timeout: int64(timeout), limit: limit,
		requests: map[ID]request{}, probes: map[ID]int{}, result: Result{Slots: make([]Counts, slots)},
	}
}

// hash never returns 0, which stands for an untracked request.
func (m *Matcher) hash(id []byte) ID { return ID(max(maphash.Bytes(m.seed, id), 1)) }

// Probe tracks a request that is sent before the load. Its reply is not measured.
func (m *Matcher) Probe(id []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.probes[m.hash(id)]++
}

// PendingProbes returns the number of unanswered probes.
func (m *Matcher) PendingProbes() (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, count := range m.probes {
		n += count
	}
	return n
}

// Start ends the probing. Until then, replies to other clients are not counted.
func (m *Matcher) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.started = true
}

// Request tracks a request. Call it before the send, because a reply may overtake the acknowledgement. It returns the
// ID for Cancel, or 0 if the request cannot be tracked.
func (m *Matcher) Request(id []byte, slot int, intended, now int64) ID {
	key := m.hash(id)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire(now)
	if len(m.order) >= m.limit && m.requests[m.order[0]].state != pending {
		m.removeOldest() // a repeat of its reply would now count as unmatched
	}
	switch _, reused := m.requests[key]; {
	case len(id) == 0:
		m.result.NoID++
	case m.probes[key] > 0:
		m.probes[key]++
		m.result.Skipped++
	case reused:
		m.result.ReusedID++
	case len(m.order) >= m.limit:
		m.result.Overflow++
	default:
		m.requests[key], m.order = request{intended: intended, slot: int32(slot)}, append(m.order, key)
		m.result.Pending++
		return key
	}
	return 0
}

// Cancel records that a request was rejected or aborted, so that no reply is expected.
func (m *Matcher) Cancel(key ID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r, ok := m.requests[key]; ok && r.state == pending {
		r.state = cancelled
		m.requests[key] = r
		m.result.Pending--
	}
}

// Reply classifies a reply. If it is the first for a request, Reply returns that request's slot and the latency.
func (m *Matcher) Reply(id []byte, now int64) (slot int, latency time.Duration, first bool) {
	key := m.hash(id)
	m.mu.Lock()
	defer m.mu.Unlock()
	switch r, tracked := m.requests[key]; {
	case len(id) == 0:
		m.result.Anonymous++
	case m.probes[key] > 0:
		m.probes[key]--
	case !m.started:
	case !tracked || r.state == cancelled || now-r.intended > m.timeout:
		m.result.Unmatched++
	case r.state == answered:
		m.result.Slots[r.slot].Repeated++
	default:
		r.state = answered
		m.requests[key] = r
		m.result.Slots[r.slot].Answered++
		m.result.Pending--
		return int(r.slot), time.Duration(now - r.intended), true
	}
	return 0, 0, false
}

// Expire stops tracking the requests whose timeout has passed, and returns how many are still tracked.
func (m *Matcher) Expire(now int64) (tracked int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire(now)
	return len(m.order)
}

// expire works in send order. A request that was sent late waits for those before it, but Reply checks its own timeout.
func (m *Matcher) expire(now int64) {
	for len(m.order) > 0 && now-m.requests[m.order[0]].intended > m.timeout {
		m.removeOldest()
	}
}

func (m *Matcher) removeOldest() {
	key := m.order[0]
	if r := m.requests[key]; r.state == pending {
		m.result.Slots[r.slot].Missing++
		m.result.Pending--
	}
	delete(m.requests, key)
	m.order = m.order[1:]
}

// Result returns the counts so far.
func (m *Matcher) Result() Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.result
	r.Slots = slices.Clone(r.Slots)
	return r
}
