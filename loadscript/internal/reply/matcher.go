// Package reply matches an application's replies to the requests that a run produced. It does no I/O and reads no
// clock.
//
//	loadscript --request--> topic --> the user's application --> topic --reply--> loadscript
//
// A request is tracked from its send until the timeout after its intended send time. In that window the first reply
// with its ID answers it, and a request without a reply by then is missing. Further replies are repeats, also after the
// timeout (history.go), and any other reply is unmatched. Memory has a fixed limit, whatever the length of the run.
package reply

import (
	"fmt"
	"hash/maphash"
	"slices"
	"sync"
	"time"
)

// MaxTracked is the limit on tracked requests in a run.
const MaxTracked = 2_000_000

// MaxSaved is the limit on the bytes that unanswered requests keep for checks and examples.
const MaxSaved = 256 << 20

// maxExamples is how many examples each kind of failure gets.
const maxExamples = 5

// ID is the hash of a correlation ID. At MaxTracked requests, one lookup in 10^13 collides.
type ID uint64

// Counts holds the outcomes of the requests of one slot.
type Counts struct {
	Answered, Missing int64 // requests
	Repeated          int64 // replies after the first
	Wrong             int64 // the part of Answered whose first reply failed a check
}

// Sum adds up the counts of several slots.
func Sum(slots []Counts) (sum Counts) {
	for _, c := range slots {
		sum = Counts{sum.Answered + c.Answered, sum.Missing + c.Missing, sum.Repeated + c.Repeated, sum.Wrong + c.Wrong}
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
	Filtered  int64 // requests that must not get a reply

	// Undecodable counts the records whose fields could not be read, and DecodeError says why for the first.
	Undecodable int64
	DecodeError string

	Examples Examples

	// Requests that could not be tracked. Any of them makes the other figures unreliable.
	NoID, ReusedID, Overflow int64
}

// Examples describes the first failures of each kind.
type Examples struct{ Missing, Repeated, Wrong []string }

// Request is a record that the run is about to send.
type Request struct {
	ID       []byte
	Slot     int
	Intended int64
	// Filtered is set if the application must not answer.
	Filtered bool
	// Saved is passed to the check of the reply.
	Saved []byte
}

// Reply is a record that the application wrote.
type Reply struct {
	ID        []byte
	Partition int32
	Offset    int64
	// Check returns what is wrong with the reply, or "". It may be nil.
	Check func(saved []byte) string
}

func (r *Reply) String() string {
	return fmt.Sprintf("the reply to %s at partition %d, offset %d", quote(r.ID), r.Partition, r.Offset)
}

type state uint8

const (
	pending state = iota
	answered
	cancelled
	filtered
)

type request struct {
	intended int64 // Unix nanoseconds
	slot     int32
	state    state
	// While the request is pending, saved holds idLength bytes of its ID, and then Request.Saved.
	idLength uint8
	saved    string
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
	saved    int            // bytes in all requests
	history  history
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
// ID for Cancel, or 0 if no reply is expected.
func (m *Matcher) Request(r Request, now int64) ID {
	key, id := m.hash(r.ID), r.ID[:min(len(r.ID), maxQuoted+1)]
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire(now)
	if len(m.order) >= m.limit && m.requests[m.order[0]].state != pending {
		m.removeOldest()
	}
	switch earlier, reused := m.requests[key]; {
	case r.Filtered && (len(id) == 0 || reused):
		// A tombstone or a further event of one entity needs no ID of its own. A reply with that ID counts as repeated.
		m.result.Filtered++
	case len(id) == 0:
		m.result.NoID++
	case m.probes[key] > 0:
		if !r.Filtered {
			m.probes[key]++
		}
		m.result.Skipped++
	case reused && earlier.state != filtered:
		m.result.ReusedID++
	case len(m.order) >= m.limit || m.saved > MaxSaved:
		m.result.Overflow++
	case r.Filtered:
		m.requests[key], m.order = request{intended: r.Intended, slot: int32(r.Slot), state: filtered}, append(m.order, key)
		m.result.Filtered++
	default:
		saved := string(id) + string(r.Saved)
		m.requests[key] = request{intended: r.Intended, slot: int32(r.Slot), idLength: uint8(len(id)), saved: saved}
		if !reused {
			m.order = append(m.order, key)
		}
		m.saved += len(saved)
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
		m.settle(key, r, cancelled)
	}
}

// settle gives a request its final state.
func (m *Matcher) settle(key ID, r request, final state) {
	if r.state == pending {
		m.result.Pending--
	}
	m.saved -= len(r.saved)
	r.state, r.saved = final, ""
	m.requests[key] = r
}

// Undecodable counts a record whose fields could not be read.
func (m *Matcher) Undecodable(topic string, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.result.Undecodable++
	if m.result.DecodeError == "" {
		m.result.DecodeError = fmt.Sprintf("in %s, %v", topic, err)
	}
}

// Reply classifies a reply. If it is the first for a request, Reply returns that request's slot and the latency.
func (m *Matcher) Reply(reply Reply, now int64) (slot int, latency time.Duration, first bool) {
	r, first := m.match(&reply, now)
	if !first {
		return 0, 0, false
	}
	// The check may wait for a schema registry, so it runs without the lock that producers need.
	var wrong string
	if r.state == filtered {
		wrong = "expected no reply, because the request does not meet when"
	} else if reply.Check != nil {
		wrong = reply.Check([]byte(r.saved[r.idLength:]))
	}
	if wrong != "" {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.result.Slots[r.slot].Wrong++
		if list := &m.result.Examples.Wrong; len(*list) < maxExamples {
			*list = append(*list, reply.String()+": "+wrong)
		}
	}
	return int(r.slot), time.Duration(now - r.intended), true
}

// match counts a reply. If it is the first for a request, match returns that request as it was before.
func (m *Matcher) match(reply *Reply, now int64) (_ request, first bool) {
	key := m.hash(reply.ID)
	m.mu.Lock()
	defer m.mu.Unlock()
	r, tracked := m.requests[key]
	if !tracked {
		r.state = answered
		r.slot, tracked = m.history.find(key)
	}
	switch {
	case len(reply.ID) == 0:
		m.result.Anonymous++
	case m.probes[key] > 0:
		m.probes[key]--
	case !m.started:
	case !tracked || r.state == cancelled || (r.state != answered && now-r.intended > m.timeout):
		m.result.Unmatched++
	case r.state == answered:
		m.result.Slots[r.slot].Repeated++
		if list := &m.result.Examples.Repeated; r.slot > 0 && len(*list) < maxExamples {
			*list = append(*list, reply.String()+" is a duplicate")
		}
	default:
		m.settle(key, r, answered)
		m.result.Slots[r.slot].Answered++
		return r, true
	}
	return request{}, false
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
	m.history.remove(key)
	switch r := m.requests[key]; r.state {
	case answered:
		m.history.add(key, r.slot)
	case pending:
		m.result.Slots[r.slot].Missing++
		if list := &m.result.Examples.Missing; r.slot > 0 && len(*list) < maxExamples {
			*list = append(*list, fmt.Sprintf("the request %s, due at %s, got no reply within %s", quote([]byte(r.saved[:r.idLength])),
				time.Unix(0, r.intended).UTC().Format("15:04:05.000 MST"), time.Duration(m.timeout)))
		}
		m.settle(key, r, cancelled)
	}
	delete(m.requests, key)
	m.order = m.order[1:]
}

// Reset discards the counts, for the next trial of a search. It keeps tracking the requests, whose replies may yet repeat.
func (m *Matcher) Reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.result = Result{Slots: make([]Counts, len(m.result.Slots)), Pending: m.result.Pending}
}

// Result returns the counts so far.
func (m *Matcher) Result() Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.result
	r.Slots = slices.Clone(r.Slots)
	return r
}
