package api

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// A fetch visits only the active partitions of its session, so its cost does not grow with the idle ones. A partition
// becomes idle when the consumer has read all of it. It becomes active again when it wakes the session (new records, a
// new role, a failure), or when a request names it.
//
// Other events do not wake the session: a new log start offset, a better replica in the consumer's rack, an isolated
// broker. For those, all partitions become active when a fetch begins after revisitInterval, or with new ACLs.
const revisitInterval = 100 * time.Millisecond

// fetchSession is one session.
type fetchSession struct {
	owner     string // principal
	byTopicID bool   // versions 13 and later
	reader    *partition.Reader

	// Guarded by fetchSessions.mu.
	id   int32
	used time.Time

	// Changed under both locks.
	epoch int32 // the next fetch's epoch; 0 once the session has ended
	index map[partKey]*sessionPart

	mu        sync.Mutex
	active    []*sessionPart // in the order in which they are served
	served    []*sessionPart // scratch
	watched   map[*partition.Partition]*sessionPart
	revisited time.Time
	acls      uint64 // the version of the ACLs at the last revisit
}

type partKey struct {
	name  string
	id    wire.UUID
	index int32
}

type sessionPart struct {
	partKey
	request     wire.FetchRequestPartition
	high, start int64          // as last sent; -1: not yet
	sentError   wire.ErrorCode // the last error sent since a request named the partition
	active      bool
	// watches is the partition with which the session's reader may be registered, or nil.
	watches *partition.Partition
}

// fetchSet is the partitions that a fetch reads.
type fetchSet struct {
	topics []wire.FetchRequestTopic

	// Only in a session.
	sentErrors []wire.ErrorCode // by partition, in session order; nil: no errors
	hasIdle    bool             // the session has further partitions
}

// alreadySent reports whether the client has received this error for the nth partition, and has not named the partition
// since.
func (a *fetchSet) alreadySent(n int, code wire.ErrorCode) bool {
	return n < len(a.sentErrors) && a.sentErrors[n] == code
}

func newFetchSession(owner string, byTopicID bool, now time.Time) *fetchSession {
	return &fetchSession{owner: owner, byTopicID: byTopicID, used: now, reader: partition.NewListingReader(),
		index: map[partKey]*sessionPart{}, watched: map[*partition.Partition]*sessionPart{}}
}

func (f *fetchSession) key(name []byte, id wire.UUID, index int32) partKey {
	if f.byTopicID {
		return partKey{id: id, index: index}
	}
	return partKey{name: string(name), index: index}
}

// update applies a request's added, changed and forgotten partitions, and advances the epoch.
func (f *fetchSession) update(r *wire.FetchRequest) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.epoch = nextEpoch(f.epoch)

	for _, t := range r.ForgottenTopics {
		for _, i := range t.Partitions {
			if p := f.index[f.key(t.Name, t.TopicID, i)]; p != nil {
				f.unwatch(p)
				delete(f.index, p.partKey)
			}
		}
	}
	if len(r.ForgottenTopics) > 0 {
		f.active = slices.DeleteFunc(f.active, func(p *sessionPart) bool { return f.index[p.partKey] != p })
	}

	for _, t := range r.Topics {
		for _, ask := range t.Partitions {
			k := f.key(t.Name, t.TopicID, ask.PartitionIndex)
			p := f.index[k]
			if p == nil {
				p = &sessionPart{partKey: k, high: -1, start: -1}
				f.index[k] = p
			}
			p.request, p.sentError = ask, wire.CodeNone
			f.activate(p)
		}
	}
}

func (f *fetchSession) activate(p *sessionPart) {
	if !p.active {
		p.active = true
		f.active = append(f.active, p)
	}
}

// watch makes p idle until its partition changes. It returns false, and leaves p active, if the partition's high
// watermark or role has changed since the fetch read it.
func (f *fetchSession) watch(p *sessionPart, at caughtUp) bool {
	if p.watches != at.partition {
		f.unwatch(p)
		p.watches = at.partition
		f.watched[at.partition] = p
	}
	p.active = !at.partition.Await(f.reader, batch.Offset(p.high)) || at.partition.Role() != at.role
	return !p.active
}

func (f *fetchSession) unwatch(p *sessionPart) {
	if p.watches != nil {
		p.watches.CancelAwait(f.reader)
		delete(f.watched, p.watches)
		p.watches = nil
	}
}

// close ends the session.
func (f *fetchSession) close() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.epoch = 0
	for _, p := range f.watched {
		f.unwatch(p)
	}

	// A fetch that waits in this session would no longer be woken by new records.
	f.reader.Wake()
}

// current reports whether the fetch with this epoch is still the session's latest. The caller holds mu.
func (f *fetchSession) current(epoch int32) bool { return f.epoch == nextEpoch(epoch) }

// fetchSet lists the active partitions for the fetch with this epoch, in session order, so a topic may occur more than
// once. It is empty if the session has ended, or a later fetch has begun. acls is the version of the fetch's ACLs.
func (f *fetchSession) fetchSet(epoch int32, began time.Time, acls uint64) (out fetchSet) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.current(epoch) {
		// This fetch may have consumed a signal that was meant for the later one.
		f.reader.Wake()
		return out
	}

	if acls != f.acls || began.Sub(f.revisited) >= revisitInterval {
		f.acls, f.revisited = acls, began
		for _, p := range f.watched {
			f.activate(p)
		}
	}

	// Activate the partitions that have woken the session. Their signal is consumed first, so that one which arrives
	// later still wakes the fetch.
	select {
	case <-f.reader.C:
	default:
	}
	for _, changed := range f.reader.TakeReady(math.MaxInt) {
		if p := f.watched[changed]; p != nil {
			f.activate(p)
		}
	}

	// Consecutive partitions of one topic share an entry, which is a slice of requests.
	requests, first := make([]wire.FetchRequestPartition, len(f.active)), 0
	for i, p := range f.active {
		if i == 0 || f.active[i-1].name != p.name || f.active[i-1].id != p.id {
			out.topics = append(out.topics, wire.FetchRequestTopic{Name: []byte(p.name), TopicID: p.id})
			first = i
		}
		requests[i] = p.request
		out.topics[len(out.topics)-1].Partitions = requests[first : i+1]
		if p.sentError != wire.CodeNone && out.sentErrors == nil {
			out.sentErrors = make([]wire.ErrorCode, len(f.active))
		}
		if out.sentErrors != nil {
			out.sentErrors[i] = p.sentError
		}
	}
	out.hasIdle = len(f.active) < len(f.index)
	return out
}

// record remembers what a response reports, and returns whether that is news to the client.
func (p *sessionPart) record(out *wire.FetchResponsePartition) (changed bool) {
	changed = out.ErrorCode != wire.CodeNone || out.RecordsSize > 0 || out.PreferredReadReplica >= 0 ||
		out.HighWatermark != p.high || out.LogStartOffset != p.start
	p.high = out.HighWatermark
	p.start = out.LogStartOffset
	p.sentError = out.ErrorCode
	if out.ErrorCode != wire.CodeNone {
		// This makes the next result without an error count as changed.
		p.high = -1
	}
	return changed
}

// recordFull records the response that creates the session. It takes no lock, because the session is not in the cache
// yet. Partitions that returned records move to the end, for fairness.
func (f *fetchSession) recordFull(resp *wire.FetchResponse) {
	served := map[*sessionPart]bool{}
	for _, t := range resp.Topics {
		for j := range t.Partitions {
			out := &t.Partitions[j]
			if p := f.index[f.key(t.Name, t.TopicID, out.PartitionIndex)]; p != nil {
				p.record(out)
				served[p] = served[p] || out.RecordsSize > 0
			}
		}
	}
	last := slices.DeleteFunc(slices.Clone(f.active), func(p *sessionPart) bool { return !served[p] })
	f.active = append(slices.DeleteFunc(f.active, func(p *sessionPart) bool { return served[p] }), last...)
}

// caughtUp is a partition that a consumer has read up to its high watermark, and its role at that time. The zero value
// says that the consumer has not.
type caughtUp struct {
	partition *partition.Partition
	role      *partition.Role
}

// finish records the response to the last fetchSet, and removes its unchanged partitions. idle has an element for each
// of its partitions. Those that returned records move to the end, for fairness.
func (f *fetchSession) finish(epoch int32, resp *wire.FetchResponse, idle []caughtUp) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.current(epoch) {
		return
	}

	// The response has the active partitions in their order. Both lists are filtered in place: the response keeps what
	// has changed, and the active list keeps what cannot become idle.
	visited, topics, n := f.active, resp.Topics[:0], 0
	f.active = f.active[:0]
	for _, t := range resp.Topics {
		parts := t.Partitions[:0]
		for j := range t.Partitions {
			p, out := visited[n], &t.Partitions[j]
			changed := p.record(out)
			switch {
			case out.RecordsSize > 0:
				f.served = append(f.served, p)
			case idle[n].partition == nil:
				f.active = append(f.active, p)
			default:
				nowIdle := f.watch(p, idle[n])
				if !nowIdle {
					f.active = append(f.active, p)
				}
			}
			n++
			if changed {
				parts = append(parts, *out)
			}
		}

		// A later response reuses this memory, so no stale entries may remain in it.
		clear(t.Partitions[len(parts):])
		t.Partitions = parts
		if len(parts) > 0 {
			topics = append(topics, t)
		}
	}
	clear(resp.Topics[len(topics):])
	resp.Topics = topics

	f.active = append(f.active, f.served...)
	clear(f.served)
	f.served = f.served[:0]
}
