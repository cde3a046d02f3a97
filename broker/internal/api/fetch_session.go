package api

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/wire"
)

// Fetch sessions (KIP-227): the broker remembers what a consumer asks for, which then sends what changes only, and is sent only what has
// something new. A session is begun by a full fetch with epoch 0, and each fetch of it has the next epoch, so that neither side can miss a
// change without knowing it. Who is given no session (id 0) asks for everything each time, which is always right.
//
//	epoch  -1        a full fetch without a session; one that is named ends
//	epoch   0        a full fetch, and a session if there is room; one that is named ends
//	epoch   1 …      the session's next fetch: partitions to add or change, and those to forget
//
// A session is not tied to a connection, as in Kafka, but it is to who opened it: for others there is none of that id.

// fetchSessions are the sessions of all connections.
type fetchSessions struct {
	mu    sync.Mutex
	slots int // so many sessions; 0: none
	parts int // so many partitions in all of them
	held  int // partitions
	byID  map[int32]*fetchSession
}

// maxSessionParts bounds what all sessions hold to about 100 MB. A low memory limit lowers it.
const maxSessionParts = 500_000

// sessionIdle is how long a session must have been idle to make room for another one (Kafka: min.incremental.fetch.session.eviction.ms).
const sessionIdle = 2 * time.Minute

// fetchSession is one session. fetchSessions.mu guards it.
type fetchSession struct {
	owner     string // its principal
	id, epoch int32  // epoch: of the next fetch
	used      time.Time
	byTopicID bool // of versions 13 and later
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
	ask         wire.FetchRequestPartition
	high, start int64          // as last told; -1: not yet
	told        wire.ErrorCode // since it was last asked for by name
}

// asked is what a fetch asks for.
type asked struct {
	topics []wire.FetchRequestTopic
	told   []wire.ErrorCode // of a session's partitions, in their order; nil: no errors
}

// knows says whether the client was told of this error in the nth partition, and has not asked for that by name since.
func (a *asked) knows(n int, code wire.ErrorCode) bool { return n < len(a.told) && a.told[n] == code }

func newFetchSessions(slots int) *fetchSessions {
	return &fetchSessions{slots: slots, parts: maxSessionParts, byID: map[int32]*fetchSession{}}
}

// of finds a session of a principal, nil where it has none of that id.
func (s *fetchSessions) of(owner string, id int32) *fetchSession {
	if f := s.byID[id]; f != nil && f.owner == owner {
		return f
	}
	return nil
}

// size is the number of partitions in a session; 0 if there is none.
func (s *fetchSessions) size(owner string, id int32) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.of(owner, id); f != nil {
		return len(f.parts)
	}
	return 0
}

// hasLongName says whether a request has a name that is too long for a topic. A session would keep a copy of it for each partition.
func hasLongName(r *wire.FetchRequest) bool {
	const longest = 249
	return slices.ContainsFunc(r.Topics, func(t wire.FetchRequestTopic) bool { return len(t.Name) > longest })
}

// begin looks at what a request says of a session. whole is what the session asks for, in memory of its own; without one it is a full fetch of what the
// request names.
func (s *fetchSessions) begin(owner string, r *wire.FetchRequest, byTopicID bool, now time.Time) (session *fetchSession, whole asked, code wire.ErrorCode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.SessionEpoch == 0 || r.SessionEpoch == -1 {
		if r.SessionID != 0 {
			s.end(s.of(owner, r.SessionID))
		}
		return nil, asked{}, wire.CodeNone
	}
	f := s.of(owner, r.SessionID)
	switch {
	case f == nil:
		return nil, asked{}, wire.CodeFetchSessionIDNotFound
	case r.SessionEpoch != f.epoch:
		return nil, asked{}, wire.CodeInvalidFetchSessionEpoch
	case hasLongName(r):
		s.end(f)
		return nil, asked{}, wire.CodeFetchSessionIDNotFound
	case f.byTopicID != byTopicID:
		s.end(f)
		return nil, asked{}, wire.CodeFetchSessionTopicIDError
	}
	s.held -= len(f.parts)
	f.change(r)
	s.held += len(f.parts)
	if s.held > s.parts { // it may ask for everything itself
		s.end(f)
		return nil, asked{}, wire.CodeFetchSessionIDNotFound
	}
	f.epoch, f.used = nextEpoch(f.epoch), now
	return f, f.ask(), wire.CodeNone
}

// nextEpoch goes round to 1.
func nextEpoch(e int32) int32 { return max(e+1, 1) }

func (s *fetchSessions) end(f *fetchSession) {
	if f != nil && s.byID[f.id] == f {
		delete(s.byID, f.id)
		s.held -= len(f.parts)
	}
}

// create makes a session of a full fetch that was answered; nil where there is no room.
func (s *fetchSessions) create(owner string, r *wire.FetchRequest, resp *wire.FetchResponse, byTopicID bool, now time.Time) *fetchSession {
	if hasLongName(r) {
		return nil
	}
	f := &fetchSession{owner: owner, epoch: 1, used: now, byTopicID: byTopicID, index: map[partKey]*sessionPart{}}
	f.change(r)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.room(now) || s.held+len(f.parts) > s.parts {
		return nil
	}
	for f.id == 0 || s.byID[f.id] != nil {
		f.id = 1 + rand.Int32N(1<<31-1) // so that nobody meets another's by counting
	}
	s.byID[f.id] = f
	s.held += len(f.parts)
	f.told(resp, nil)
	return f
}

// room makes room for one more session, if there is one that was idle for long enough.
func (s *fetchSessions) room(now time.Time) bool {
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

// change takes in what a request adds, changes and forgets.
func (f *fetchSession) change(r *wire.FetchRequest) {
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
			p.ask, p.told = ask, wire.CodeNone
		}
	}
}

func (f *fetchSession) key(name []byte, id wire.UUID, index int32) partKey {
	if f.byTopicID {
		return partKey{id: id, index: index}
	}
	return partKey{name: string(name), index: index}
}

// ask is everything that the session asks for. A topic may be there twice: partitions are asked for in the order of the session.
func (f *fetchSession) ask() (out asked) {
	for i, p := range f.parts {
		if i == 0 || f.parts[i-1].name != p.name || f.parts[i-1].id != p.id {
			out.topics = append(out.topics, wire.FetchRequestTopic{Name: []byte(p.name), TopicID: p.id})
		}
		last := &out.topics[len(out.topics)-1]
		last.Partitions = append(last.Partitions, p.ask)
		if p.told != wire.CodeNone && out.told == nil {
			out.told = make([]wire.ErrorCode, len(f.parts))
		}
		if out.told != nil {
			out.told[i] = p.told
		}
	}
	return out
}

// told notes what a response says, and tells keep of each partition whether it has anything new. Partitions with records go to the end, so
// that those behind them have their turn.
func (f *fetchSession) told(resp *wire.FetchResponse, keep func(topic, part int, news bool)) {
	served := map[*sessionPart]bool{}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			out := &t.Partitions[j]
			p := f.index[f.key(t.Name, t.TopicID, out.PartitionIndex)]
			news := p == nil || out.ErrorCode != wire.CodeNone || out.RecordsSize > 0 || out.PreferredReadReplica >= 0 || out.HighWatermark != p.high || out.LogStartOffset != p.start
			if p != nil {
				p.high, p.start, p.told = out.HighWatermark, out.LogStartOffset, out.ErrorCode
				if out.ErrorCode != wire.CodeNone {
					p.high = -1 // the next response without an error is news
				}
				if out.RecordsSize > 0 {
					served[p] = true
				}
			}
			if keep != nil {
				keep(i, j, news)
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

// finish notes a session's response and takes out of it what is not new.
func (s *fetchSessions) finish(f *fetchSession, resp *wire.FetchResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fresh := make([][]bool, len(resp.Topics))
	f.told(resp, func(topic, _ int, news bool) { fresh[topic] = append(fresh[topic], news) })
	topics := resp.Topics[:0]
	for i := range resp.Topics {
		t := resp.Topics[i]
		parts := t.Partitions[:0]
		for j := range t.Partitions {
			if fresh[i][j] {
				parts = append(parts, t.Partitions[j])
			}
		}
		clear(t.Partitions[len(parts):]) // the memory is used again
		if t.Partitions = parts; len(parts) > 0 {
			topics = append(topics, t)
		}
	}
	clear(resp.Topics[len(topics):])
	resp.Topics = topics
}
