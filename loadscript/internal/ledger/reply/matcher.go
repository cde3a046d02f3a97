// Package reply matches an application's replies to the requests that a run produced. It does no I/O and reads no
// clock.
//
//	loadscript --request--> topic --> the user's application --> topics --replies--> loadscript
//
// Each request expects a number of replies, which may be 0. It is answered if all of them arrive within the timeout
// after its intended send time, and missing otherwise. The timeout decides nothing else. Whenever a reply arrives, it is
// repeated if it exceeds the expected ones, and wrong if it fails its check, or if its request expects none or was
// aborted. If the flow has count = 0, a record is wrong even if it matches no request. Memory has a fixed limit, whatever
// the length of the run (history.go), and the replies that this limit may have kept from being judged are counted.
package reply

import (
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"time"
)

// MaxTracked is the limit on the requests that are within their timeout.
const MaxTracked = 2_000_000

// MaxSaved is the limit on the bytes that unanswered requests keep for checks and examples.
const MaxSaved = 256 << 20

// Request is a record that the run is about to send.
type Request struct {
	ID       []byte
	Slot     int
	Intended int64
	// Want is the number of replies that it expects, or negative if that is unknown.
	Want int32
	// Filtered is set if Want is 0 because the request does not meet when. It then needs no ID.
	Filtered bool
	// Saved is passed to the check of each reply.
	Saved []byte
	// Repeats has an entry for each further time that a Reply.Item may occur after its first.
	Repeats [][]byte
}

// Reply is a record that the application wrote.
type Reply struct {
	ID []byte
	// Item tells the replies to one request apart. If it is nil, they are only counted.
	Item      []byte
	Topic     string
	Partition int32
	Offset    int64
	// Diverted is set if Topic is an alternative to the flow's first topic.
	Diverted bool
	// Check returns what is wrong with the reply, or "". It may be nil.
	Check func(saved []byte) string
}

func (r *Reply) String() string {
	return fmt.Sprintf("the reply to %s in %s at partition %d, offset %d", quote(r.ID), r.Topic, r.Partition, r.Offset)
}

// phase says whether a request still lacks replies.
type phase uint8

const (
	settled phase = iota // It has them all, or needs none.
	probing              // It is a probe, which has no timeout.
	pending              // It is within its timeout.
	overdue              // It has been counted as missing.
)

// Tracked is a request that a Matcher knows. The matcher's lock guards it.
type Tracked struct {
	// key is the hash of the ID. At MaxTracked requests, one lookup in 10^13 collides.
	key      uint64
	intended int64
	// id holds the start of the ID, for examples. It is dropped at the timeout, to keep the history small.
	id, saved string
	// items counts the replies by the hash of their item, until the request is settled. The count of an item that may
	// repeat starts below 0.
	items           map[uint64]int32
	slot, want, got int32
	// accepted counts the replies that have not been counted as wrong.
	accepted int32
	phase    phase

	probe, filtered, aborted, expired, contentEvicted bool
	// shared marks a probe that stands for several requests with its ID, whose replies cannot be told apart.
	shared bool
}

func (r *Tracked) due() string { return time.Unix(0, r.intended).UTC().Format("15:04:05.000 MST") }

func (r *Tracked) countItem(item uint64, n int32) {
	if r.items == nil {
		r.items = map[uint64]int32{}
	}
	r.items[item] += n
}

// forbidden returns why the request must get no reply, or "".
func (r *Tracked) forbidden() string {
	switch {
	case r.aborted:
		return "the request's transaction was aborted; the application must set isolation.level=read_committed"
	case r.want > 0:
		return ""
	case r.filtered:
		return "the request does not meet when"
	}
	return "the request's count is 0"
}

// Matcher tracks requests and classifies replies. It is safe for concurrent use. Times are Unix nanoseconds.
type Matcher struct {
	// ExpectsNone makes every record wrong, so that requests need no ID. Set it before the first call.
	ExpectsNone bool

	seed    maphash.Seed
	topics  string
	timeout int64
	limit   int

	mu        sync.Mutex
	requests  map[uint64]*Tracked // guarded by mu, as below; the latest request with each ID
	active    fifo                // the requests within their timeout
	inPhase   [overdue + 1]int    // requests; not meaningful for settled
	saved     int                 // bytes in pending requests
	history   history
	evicted   bool // the history has evicted a request
	started   bool
	lastReply int64
	lastSlot  int32 // of the latest request
	result    Result
}

// NewMatcher returns a matcher that tracks at most limit requests within their timeout. topics names the topics of the
// replies in examples.
func NewMatcher(topics string, slots int, timeout time.Duration, limit int) *Matcher {
	return &Matcher{
		seed: maphash.MakeSeed(), topics: topics, timeout: int64(timeout), limit: limit, requests: map[uint64]*Tracked{},
		history: history{maxRequests: MaxHistory, maxBytes: maxContent}, result: Result{Slots: make([]Counts, slots)},
	}
}

func (m *Matcher) newTracked(r Request) *Tracked {
	id := r.ID[:min(len(r.ID), maxQuoted+1)]
	t := &Tracked{key: maphash.Bytes(m.seed, r.ID), intended: r.Intended, slot: int32(r.Slot), want: r.Want, filtered: r.Filtered}
	if r.Want > 0 {
		t.id, t.saved = string(id), string(r.Saved)
	}
	for _, item := range r.Repeats {
		t.countItem(maphash.Bytes(m.seed, item), -1)
	}
	return t
}

// move changes a request's phase, and accounts for its memory.
func (m *Matcher) move(r *Tracked, to phase) {
	if r.phase == pending {
		m.saved -= len(r.id) + len(r.saved)
		m.history.keepContent(r)
	}
	switch to {
	case pending:
		m.saved += len(r.id) + len(r.saved)
	case settled:
		r.items = nil
	}
	m.inPhase[r.phase]--
	m.inPhase[to]++
	r.phase = to
}

// Probe tracks a request that is sent before the load. Its replies are checked, but not measured.
func (m *Matcher) Probe(request Request) {
	if len(request.ID) == 0 || request.Want < 0 {
		// The requests of the load report the mistake.
		return
	}
	r := m.newTracked(request)
	m.mu.Lock()
	defer m.mu.Unlock()
	if earlier := m.requests[r.key]; earlier != nil {
		earlier.want, earlier.shared = earlier.want+r.want, true
		r = earlier
	}
	r.probe, m.requests[r.key] = true, r
	if r.got < r.want {
		m.move(r, probing)
	}
}

// PendingProbes returns the number of unanswered probes.
func (m *Matcher) PendingProbes() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.inPhase[probing]
}

// Start ends the probing. Until then, duplicates and replies to other clients are not counted.
func (m *Matcher) Start() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.started = true
}

// Request tracks a request. Call it before the send, because a reply may overtake the acknowledgement. It returns the
// argument for Cancel, which is nil if no reply is expected.
func (m *Matcher) Request(request Request, now int64) *Tracked {
	r := m.newTracked(request)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire(now)
	if len(m.active) >= m.limit && m.active[0].phase != pending {
		m.expireOldest()
	}
	m.lastSlot = r.slot
	earlier := m.requests[r.key]
	reused := earlier != nil && !earlier.expired && !earlier.probe
	switch {
	case m.ExpectsNone:
		// Whatever its ID, the request is tracked, so that the run reads the topic until its timeout.
		m.requests[r.key], m.active = r, append(m.active, r)
		m.result.Filtered++
	case (r.filtered && len(request.ID) == 0) || (r.want == 0 && reused):
		// A tombstone or a further event of one entity needs no ID of its own. A reply with that ID counts as repeated.
		m.result.Filtered++
	case len(request.ID) == 0:
		m.result.NoID++
	case r.want < 0:
		m.result.NoCount++
	case earlier != nil && earlier.phase == probing:
		earlier.want, earlier.shared = earlier.want+r.want, true
		m.result.Skipped++
	case reused && earlier.want > 0:
		m.result.ReusedID++
	case len(m.active) >= m.limit || m.saved > MaxSaved:
		m.result.Overflow++
	default:
		m.requests[r.key], m.active = r, append(m.active, r)
		if r.want > 0 {
			m.move(r, pending)
			return r
		}
		m.result.Filtered++
	}
	return nil
}

// Cancel records that a request failed, so that it needs no reply. It may still get one, because a client also fails the
// records behind a rejected one. If its transaction was aborted, all its replies are wrong, including those that came first.
func (m *Matcher) Cancel(r *Tracked, aborted bool) {
	if r == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.move(r, settled)
	r.aborted = aborted
	if aborted && r.accepted > 0 {
		m.result.Slots[r.slot].Wrong += int64(r.accepted)
		r.accepted = 0
		addExample(&m.result.Examples.Wrong, func() string {
			request := quote([]byte(r.id))
			if r.expired {
				request = "the request due at " + r.due()
			}
			return fmt.Sprintf("the reply to %s in %s: expected no reply, because %s", request, m.topics, r.forbidden())
		})
	}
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

// Reply judges a reply. If it is the last that a request expects, and in time, Reply returns that request's slot and the
// latency.
func (m *Matcher) Reply(reply Reply, now int64) (slot int, latency time.Duration, answered bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.find(&reply)
	if r == nil {
		return 0, 0, false
	}
	m.lastReply = now
	r.accepted++
	var wrong string
	if why := r.forbidden(); why != "" {
		wrong = "expected no reply, because " + why
	} else {
		answered = m.count(r, &reply, now)
		wrong = m.check(r, &reply)
	}
	// An abort during the check has already counted the reply as wrong.
	if wrong != "" && r.accepted > 0 {
		r.accepted--
		m.result.Slots[r.slot].Wrong++
		addExample(&m.result.Examples.Wrong, func() string { return reply.String() + ": " + wrong })
	}
	return int(r.slot), time.Duration(now - r.intended), answered
}

// find counts a reply as received and returns its request, or counts why it has none.
func (m *Matcher) find(reply *Reply) *Tracked {
	r := m.requests[maphash.Bytes(m.seed, reply.ID)]
	switch {
	case r != nil && len(reply.ID) > 0:
		if !r.probe {
			m.receive(reply, r.slot)
		}
		return r
	case m.ExpectsNone:
		// A dead letter often has a key of its own, and no match could ever confirm where such a flow's ID is.
		m.receive(reply, m.lastSlot)
		m.result.Slots[m.lastSlot].Wrong++
		addExample(&m.result.Examples.Wrong, func() string {
			return fmt.Sprintf("the record in %s at partition %d, offset %d: expected none, because count is 0; "+
				"if other clients share the topic, exclude their records with reply_when", reply.Topic, reply.Partition, reply.Offset)
		})
	case len(reply.ID) == 0:
		m.result.Anonymous++
	case m.started:
		m.result.Unmatched++
		if m.evicted {
			m.result.Unchecked++
		}
	}
	return nil
}

// receive counts a reply to the load in its slot and its topic.
func (m *Matcher) receive(reply *Reply, slot int32) {
	m.result.Slots[slot].Received++
	if reply.Diverted {
		m.result.Slots[slot].Diverted++
	}
	if m.result.ByTopic == nil {
		m.result.ByTopic = map[string]int64{}
	}
	m.result.ByTopic[reply.Topic]++
}

// count counts a reply as expected or repeated, and reports whether it completes its request in time.
func (m *Matcher) count(r *Tracked, reply *Reply, now int64) (answered bool) {
	counts, item := &m.result.Slots[r.slot], maphash.Bytes(m.seed, reply.Item)
	distinct := reply.Item != nil && !r.shared
	if r.got == r.want || (distinct && r.items[item] > 0) {
		if m.started {
			counts.Repeated++
			addExample(&m.result.Examples.Repeated, func() string { return reply.String() + " is a duplicate" })
		}
		return false
	}
	if r.phase == pending && now-r.intended > m.timeout {
		m.miss(r)
	}
	if r.phase == overdue {
		m.result.Unmatched++
	}
	r.got++
	if r.got < r.want {
		if distinct {
			r.countItem(item, 1)
		}
		return false
	}
	switch r.phase {
	case pending:
		counts.Answered++
		answered = true
	case overdue:
		counts.Late++
	}
	m.move(r, settled)
	return answered
}

// check returns what is wrong with a reply's content. That may wait for a schema registry, so check releases the lock,
// which the producers need.
func (m *Matcher) check(r *Tracked, reply *Reply) string {
	if reply.Check == nil || r.shared {
		return ""
	}
	if r.contentEvicted {
		m.result.Unchecked++
		return ""
	}
	saved := []byte(r.saved)
	m.mu.Unlock()
	defer m.mu.Lock()
	return reply.Check(saved)
}

// miss counts a pending request as missing.
func (m *Matcher) miss(r *Tracked) {
	m.move(r, overdue)
	m.result.Slots[r.slot].Missing++
	if r.slot == 0 {
		return
	}
	addExample(&m.result.Examples.Missing, func() string {
		got := "no reply"
		if r.want > 1 {
			got = fmt.Sprintf("%d of %d replies", r.got, r.want)
		}
		return fmt.Sprintf("the request %s, due at %s, got %s within %s in %s", quote([]byte(r.id)),
			r.due(), got, time.Duration(m.timeout), m.topics)
	})
}

// Expire counts the unanswered requests whose timeout has passed, and returns how many requests are still within theirs.
func (m *Matcher) Expire(now int64) (active int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.expire(now)
	return len(m.active)
}

// expire works in send order. A request that was sent late waits for those before it, but Reply checks its own timeout.
func (m *Matcher) expire(now int64) {
	for len(m.active) > 0 && now-m.active[0].intended > m.timeout {
		m.expireOldest()
	}
}

func (m *Matcher) expireOldest() {
	r := m.active.pop()
	if r.phase == pending {
		m.miss(r)
	}
	r.expired, r.id = true, ""
	if old := m.history.add(r); old != nil && m.requests[old.key] == old {
		delete(m.requests, old.key)
		m.evicted = true
	}
}

// CatchingUp reports whether missing requests may yet get their replies, because the application has sent one within the
// timeout.
func (m *Matcher) CatchingUp(now int64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.inPhase[overdue] > 0 && now-m.lastReply < m.timeout
}

// Take returns the counts and resets them, for the next trial of a search. The requests stay known.
func (m *Matcher) Take() Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.result
	r.Pending, m.result = int64(m.inPhase[pending]), Result{Slots: make([]Counts, len(r.Slots))}
	return r
}

// Result returns the counts so far.
func (m *Matcher) Result() Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	r := m.result
	r.Pending, r.Slots, r.ByTopic = int64(m.inPhase[pending]), slices.Clone(r.Slots), maps.Clone(r.ByTopic)
	return r
}
