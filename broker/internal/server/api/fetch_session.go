package api

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/wire"
)

// Fetch sessions (KIP-227) let a consumer send only changes to its partition set, and receive only partitions with
// updates. Each fetch carries the next epoch, so neither side can miss a change unnoticed. A consumer that gets no
// session (ID 0) sends full fetches, which always works.
//
//	epoch  -1    a full fetch without a session; closes the session that it names
//	epoch   0    a full fetch that creates a session if there is space; closes the session that it names
//	epoch   1 …  an incremental fetch: partitions to add, change or forget
//
// As in Kafka, a session is not tied to a connection. It is tied to its principal, and is invisible to others.

// fetchSessions is the broker's session cache.
type fetchSessions struct {
	mu       sync.Mutex
	slots    int // maximum sessions; 0 disables them
	maxParts int // maximum partitions in all sessions
	numParts int // partitions in all sessions
	byID     map[int32]*fetchSession
}

// maxSessionParts bounds the cache to about 100 MB. A low memory limit lowers it.
const maxSessionParts = 500_000

// sessionIdle is how long a session must be idle before it can be evicted (Kafka:
// min.incremental.fetch.session.eviction.ms).
const sessionIdle = 2 * time.Minute

// fetchSession is one session. fetchSessions.mu guards it.
type fetchSession struct {
	owner     string // principal
	id, epoch int32  // epoch is that of the next fetch
	used      time.Time
	byTopicID bool // versions 13 and later
	parts     []*sessionPart
	index     map[partKey]*sessionPart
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
}

// fetchSet is the partitions that a fetch reads.
type fetchSet struct {
	topics     []wire.FetchRequestTopic
	sentErrors []wire.ErrorCode // by partition, in session order; nil: no errors
}

// alreadySent reports whether the client has received this error for the nth partition, and has not named the partition
// since.
func (a *fetchSet) alreadySent(n int, code wire.ErrorCode) bool {
	return n < len(a.sentErrors) && a.sentErrors[n] == code
}

func newFetchSessions(slots int) *fetchSessions {
	return &fetchSessions{slots: slots, maxParts: maxSessionParts, byID: map[int32]*fetchSession{}}
}

// get returns a principal's session, or nil.
func (s *fetchSessions) get(owner string, id int32) *fetchSession {
	if f := s.byID[id]; f != nil && f.owner == owner {
		return f
	}
	return nil
}

// size is the number of partitions in a session; 0 if there is none.
func (s *fetchSessions) size(owner string, id int32) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.get(owner, id); f != nil {
		return len(f.parts)
	}
	return 0
}

// hasLongName reports whether a request has an overlong topic name, which a session would copy for each partition.
func hasLongName(r *wire.FetchRequest) bool {
	const longest = 249
	return slices.ContainsFunc(r.Topics, func(t wire.FetchRequestTopic) bool { return len(t.Name) > longest })
}

// begin applies a request to its session, and returns a copy of the session's partitions. A nil session without an
// error means a full fetch.
func (s *fetchSessions) begin(owner string, r *wire.FetchRequest, byTopicID bool,
	now time.Time) (session *fetchSession, set fetchSet, code wire.ErrorCode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.SessionEpoch == 0 || r.SessionEpoch == -1 {
		if r.SessionID != 0 {
			s.end(s.get(owner, r.SessionID))
		}
		return nil, fetchSet{}, wire.CodeNone
	}
	f := s.get(owner, r.SessionID)
	switch {
	case f == nil:
		return nil, fetchSet{}, wire.CodeFetchSessionIDNotFound
	case r.SessionEpoch != f.epoch:
		return nil, fetchSet{}, wire.CodeInvalidFetchSessionEpoch
	case hasLongName(r):
		s.end(f)
		return nil, fetchSet{}, wire.CodeFetchSessionIDNotFound
	case f.byTopicID != byTopicID:
		s.end(f)
		return nil, fetchSet{}, wire.CodeFetchSessionTopicIDError
	}
	s.numParts -= len(f.parts)
	f.update(r)
	s.numParts += len(f.parts)
	if s.numParts > s.maxParts { // the client falls back to full fetches
		s.end(f)
		return nil, fetchSet{}, wire.CodeFetchSessionIDNotFound
	}
	f.epoch, f.used = nextEpoch(f.epoch), now
	return f, f.fetchSet(), wire.CodeNone
}

// nextEpoch wraps around to 1.
func nextEpoch(e int32) int32 { return max(e+1, 1) }

func (s *fetchSessions) end(f *fetchSession) {
	if f != nil && s.byID[f.id] == f {
		delete(s.byID, f.id)
		s.numParts -= len(f.parts)
	}
}

// create starts a session from a completed full fetch. It returns nil if the cache is full.
func (s *fetchSessions) create(owner string, r *wire.FetchRequest, resp *wire.FetchResponse, byTopicID bool, now time.Time) *fetchSession {
	if hasLongName(r) {
		return nil
	}
	f := &fetchSession{owner: owner, epoch: 1, used: now, byTopicID: byTopicID, index: map[partKey]*sessionPart{}}
	f.update(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.makeSpace(now) || s.numParts+len(f.parts) > s.maxParts {
		return nil
	}
	for f.id == 0 || s.byID[f.id] != nil {
		f.id = 1 + rand.Int32N(1<<31-1) // random, so that IDs cannot be guessed
	}
	s.byID[f.id] = f
	s.numParts += len(f.parts)
	f.recordResponse(resp, nil)
	return f
}

// makeSpace reports whether another session fits, evicting an idle one if necessary.
func (s *fetchSessions) makeSpace(now time.Time) bool {
	if len(s.byID) < s.slots {
		return true
	}
	var oldest *fetchSession
	for _, f := range s.byID {
		if oldest == nil || f.used.Before(oldest.used) {
			oldest = f
		}
	}
	if oldest == nil || now.Sub(oldest.used) < sessionIdle {
		return false
	}
	s.end(oldest)
	return true
}

// update applies a request's added, changed and forgotten partitions.
func (f *fetchSession) update(r *wire.FetchRequest) {
	for _, t := range r.ForgottenTopics {
		for _, i := range t.Partitions {
			delete(f.index, f.key(t.Name, t.TopicID, i))
		}
	}
	if len(r.ForgottenTopics) > 0 {
		f.parts = slices.DeleteFunc(f.parts, func(p *sessionPart) bool { return f.index[p.partKey] != p })
	}
	for _, t := range r.Topics {
		for _, ask := range t.Partitions {
			k := f.key(t.Name, t.TopicID, ask.PartitionIndex)
			p := f.index[k]
			if p == nil {
				p = &sessionPart{partKey: k, high: -1, start: -1}
				f.parts, f.index[k] = append(f.parts, p), p
			}
			p.request, p.sentError = ask, wire.CodeNone
		}
	}
}

func (f *fetchSession) key(name []byte, id wire.UUID, index int32) partKey {
	if f.byTopicID {
		return partKey{id: id, index: index}
	}
	return partKey{name: string(name), index: index}
}

// fetchSet lists the session's partitions in session order, so a topic may occur more than once.
func (f *fetchSession) fetchSet() (out fetchSet) {
	for i, p := range f.parts {
		if i == 0 || f.parts[i-1].name != p.name || f.parts[i-1].id != p.id {
			out.topics = append(out.topics, wire.FetchRequestTopic{Name: []byte(p.name), TopicID: p.id})
		}
		last := &out.topics[len(out.topics)-1]
		last.Partitions = append(last.Partitions, p.request)
		if p.sentError != wire.CodeNone && out.sentErrors == nil {
			out.sentErrors = make([]wire.ErrorCode, len(f.parts))
		}
		if out.sentErrors != nil {
			out.sentErrors[i] = p.sentError
		}
	}
	return out
}

// recordResponse remembers what resp reports, and calls keep with whether each partition changed. Partitions that
// returned records move to the end, for fairness.
func (f *fetchSession) recordResponse(resp *wire.FetchResponse, keep func(topic, part int, changed bool)) {
	served := map[*sessionPart]bool{}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			out := &t.Partitions[j]
			p := f.index[f.key(t.Name, t.TopicID, out.PartitionIndex)]
			changed := p == nil || out.ErrorCode != wire.CodeNone || out.RecordsSize > 0 ||
				out.PreferredReadReplica >= 0 || out.HighWatermark != p.high || out.LogStartOffset != p.start
			if p != nil {
				p.high, p.start, p.sentError = out.HighWatermark, out.LogStartOffset, out.ErrorCode
				if out.ErrorCode != wire.CodeNone {
					p.high = -1 // so that the next error-free result counts as changed
				}
				if out.RecordsSize > 0 {
					served[p] = true
				}
			}
			if keep != nil {
				keep(i, j, changed)
			}
		}
	}
	if len(served) > 0 && len(served) < len(f.parts) {
		slices.SortStableFunc(f.parts, func(a, b *sessionPart) int {
			switch {
			case served[a] == served[b]:
				return 0
			case served[b]:
				return -1
			}
			return 1
		})
	}
}

// finish records an incremental response, and removes its unchanged partitions.
func (s *fetchSessions) finish(f *fetchSession, resp *wire.FetchResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fresh := make([][]bool, len(resp.Topics))
	f.recordResponse(resp, func(topic, _ int, changed bool) { fresh[topic] = append(fresh[topic], changed) })
	topics := resp.Topics[:0]
	for i := range resp.Topics {
		t := resp.Topics[i]
		parts := t.Partitions[:0]
		for j := range t.Partitions {
			if fresh[i][j] {
				parts = append(parts, t.Partitions[j])
			}
		}
		clear(t.Partitions[len(parts):]) // the memory is reused
		if t.Partitions = parts; len(parts) > 0 {
			topics = append(topics, t)
		}
	}
	clear(resp.Topics[len(topics):])
	resp.Topics = topics
}
