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

// fetchSessions is the broker's session cache. Lock order: its own, a session's, a partition's.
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
		return len(f.index)
	}
	return 0
}

// hasLongName reports whether a request has an overlong topic name, which a session would copy for each partition.
func hasLongName(r *wire.FetchRequest) bool {
	const longest = 249
	return slices.ContainsFunc(r.Topics, func(t wire.FetchRequestTopic) bool { return len(t.Name) > longest })
}

// begin applies a request to its session. A nil session without an error means a full fetch.
func (s *fetchSessions) begin(owner string, r *wire.FetchRequest, byTopicID bool, now time.Time) (*fetchSession, wire.ErrorCode) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.SessionEpoch == 0 || r.SessionEpoch == -1 {
		if r.SessionID != 0 {
			s.end(s.get(owner, r.SessionID))
		}
		return nil, wire.CodeNone
	}
	f := s.get(owner, r.SessionID)
	switch {
	case f == nil:
		return nil, wire.CodeFetchSessionIDNotFound
	case r.SessionEpoch != f.epoch:
		return nil, wire.CodeInvalidFetchSessionEpoch
	case hasLongName(r):
		s.end(f)
		return nil, wire.CodeFetchSessionIDNotFound
	case f.byTopicID != byTopicID:
		s.end(f)
		return nil, wire.CodeFetchSessionTopicIDError
	}
	s.numParts -= len(f.index)
	f.update(r)
	s.numParts += len(f.index)
	if s.numParts > s.maxParts { // the client falls back to full fetches
		s.end(f)
		return nil, wire.CodeFetchSessionIDNotFound
	}
	f.used = now
	return f, wire.CodeNone
}

// nextEpoch wraps around to 1.
func nextEpoch(e int32) int32 { return max(e+1, 1) }

func (s *fetchSessions) end(f *fetchSession) {
	if f != nil && s.byID[f.id] == f {
		delete(s.byID, f.id)
		s.numParts -= len(f.index)
		f.close()
	}
}

// create starts a session from a completed full fetch. It returns nil if the cache is full.
func (s *fetchSessions) create(owner string, r *wire.FetchRequest, resp *wire.FetchResponse, byTopicID bool, now time.Time) *fetchSession {
	if hasLongName(r) {
		return nil
	}
	f := newFetchSession(owner, byTopicID, now)
	f.update(r)
	f.recordFull(resp)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.makeSpace(now) || s.numParts+len(f.index) > s.maxParts {
		return nil
	}
	for f.id == 0 || s.byID[f.id] != nil {
		f.id = 1 + rand.Int32N(1<<31-1) // random, so that IDs cannot be guessed
	}
	s.byID[f.id] = f
	s.numParts += len(f.index)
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
