package api

import (
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/base/loglimit"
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

// fetchSessions is the broker's session cache. Its lock is taken before a session's, and that before a partition's.
type fetchSessions struct {
	mu              sync.Mutex
	slots           int // maximum sessions; 0 disables them
	maxParts        int // maximum partitions in all sessions
	byID            map[int32]*fetchSession
	sessions, parts fair.Ledger // by principal
	logger          *slog.Logger
	logged          loglimit.Interval
}

// maxSessionParts bounds the cache to about 100 MB. A low memory limit lowers it.
const maxSessionParts = 500_000

// sessionIdle is how long a session must be idle before it can be evicted (Kafka:
// min.incremental.fetch.session.eviction.ms).
const sessionIdle = 2 * time.Minute

func newFetchSessions(slots int) *fetchSessions {
	return &fetchSessions{slots: slots, maxParts: maxSessionParts, byID: map[int32]*fetchSession{},
		logger: slog.New(slog.DiscardHandler)}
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

	before := len(f.index)
	f.update(r)
	if len(f.index) != before {
		s.parts.Add(owner, int64(len(f.index)-before))
	}
	f.used = now

	// If the session has outgrown the cache, it ends, and the client falls back to full fetches.
	if !s.makeSpace(&s.parts, s.maxParts, owner, 0, now) {
		s.end(f)
		return nil, wire.CodeFetchSessionIDNotFound
	}
	return f, wire.CodeNone
}

// nextEpoch wraps around to 1.
func nextEpoch(e int32) int32 { return max(e+1, 1) }

func (s *fetchSessions) end(f *fetchSession) {
	if f != nil && s.byID[f.id] == f {
		delete(s.byID, f.id)
		s.sessions.Add(f.owner, -1)
		s.parts.Add(f.owner, -int64(len(f.index)))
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
	if !s.makeSpace(&s.sessions, s.slots, owner, 1, now) || !s.makeSpace(&s.parts, s.maxParts, owner, len(f.index), now) {
		return nil
	}

	// The ID is random, so that it cannot be guessed.
	for f.id == 0 || s.byID[f.id] != nil {
		f.id = 1 + rand.Int32N(1<<31-1)
	}
	s.byID[f.id] = f
	s.sessions.Add(owner, 1)
	s.parts.Add(owner, int64(len(f.index)))
	return f
}

// makeSpace reports whether n more of a pool fit its limit. If necessary it evicts idle sessions, and those of a
// principal that holds more than its fair share. Their consumers go on with full fetches.
func (s *fetchSessions) makeSpace(pool *fair.Ledger, limit int, owner string, n int, now time.Time) bool {
	for pool.Used()+int64(n) > int64(limit) {
		largest, displaces := pool.Displaces(owner, int64(n))
		var oldest *fetchSession
		for _, f := range s.byID {
			evictable := now.Sub(f.used) >= sessionIdle || (displaces && f.owner == largest)
			if evictable && (oldest == nil || f.used.Before(oldest.used)) {
				oldest = f
			}
		}
		if oldest == nil {
			return false
		}

		if now.Sub(oldest.used) < sessionIdle && s.logged.Due(time.Now(), time.Minute) {
			s.logger.Warn("the fetch session cache is full, so the largest holder loses sessions and sends full fetches",
				"largest_holder", largest, "sessions", s.sessions.Held(largest), "partitions", s.parts.Held(largest))
		}
		s.end(oldest)
	}
	return true
}
