package memory

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/fair"
)

// refusalLogInterval is the shortest time between two warnings of a State.
const refusalLogInterval = time.Minute

// State limits the estimated memory of one kind of state that clients create. Unlike a Budget it makes no caller wait,
// and counts beyond its limit: whatever exists keeps working, and is always loaded. Users share it by
// fair.Ledger.Admits. Records do not name users, so loaded state has the holder "" until a client uses it. A nil State is
// unlimited. It is safe for concurrent use.
type State struct {
	Holds  string // what it limits, for messages
	Advice string // what an operator can do besides raising the memory limit
	Limit  int64  // in bytes
	Logger *slog.Logger

	used   atomic.Int64 // a copy of held.Used for reading without mu
	warned atomic.Int64 // Unix nanoseconds

	mu   sync.Mutex
	held fair.Ledger
}

// Charge is what one item takes of a State. The zero value is nothing. The item's lock guards it.
type Charge struct {
	Holder string
	Bytes  int64
}

// States are a broker's limits on the state of its coordinators.
type States struct {
	Groups, Members, TransactionalIDs, Transactions *State
}

// NewStates divides a memory limit; 0 means none. Each kind has its own part, so that lasting state, such as committed
// offsets, cannot keep a consumer from joining again or a producer from beginning its next transaction.
func NewStates(limit int64, logger *slog.Logger) States {
	part := func(divisor int64, holds, advice string) *State {
		s := &State{Holds: holds, Advice: advice, Limit: limit / divisor, Logger: logger}
		if limit == 0 {
			s.Limit = math.MaxInt64
		}
		return s
	}
	return States{
		Groups:           part(8, "groups and committed offsets", "delete groups"),
		Members:          part(16, "the subscriptions and assignments of group members", "stop consumers"),
		TransactionalIDs: part(8, "transactional IDs", "reuse IDs, or lower transactional.id.expiration.ms and restart"),
		Transactions:     part(32, "open transactions", "let producers end them"),
	}
}

// Used returns the estimated bytes.
func (s *State) Used() int64 { return s.used.Load() }

// Set replaces a charge.
func (s *State) Set(c *Charge, holder string, bytes int64) {
	old := *c
	if *c = (Charge{holder, bytes}); s == nil || *c == old { // most requests change nothing, and then touch nothing shared
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held.Add(holder, bytes)
	s.held.Add(old.Holder, -old.Bytes)
	s.used.Store(s.held.Used())
}

// Fits reports whether a holder may take that many more bytes. No growth always fits.
func (s *State) Fits(holder string, bytes int64) bool {
	if s == nil || bytes <= 0 || s.used.Load() <= s.Limit-bytes {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held.Admits(holder, bytes, s.Limit)
}

// headroom is the multiple of its limit that a State allows for FitsExisting. A failover can double what a broker
// coordinates, and a rebalance enlarges the members of a group for a while.
const headroom = 4

// FitsExisting is Fits for growth that something already admitted needs in order to keep working.
func (s *State) FitsExisting(bytes int64) bool {
	return s == nil || bytes <= 0 || (s.used.Load()+bytes)/headroom <= s.Limit
}

// Refuse returns kind with the reason. It logs that with the attributes, because few of the responses carry a message.
// Only the log names the largest holder.
func (s *State) Refuse(kind error, holder string, attrs ...any) error {
	err := fmt.Errorf("%w: %s have used up their %d KiB of the broker's memory limit; raise that limit, or %s",
		kind, s.Holds, s.Limit>>10, s.Advice)
	last, now := s.warned.Load(), time.Now().UnixNano()
	if now-last >= int64(refusalLogInterval) && s.warned.CompareAndSwap(last, now) {
		s.mu.Lock()
		largest, bytes := s.held.Largest()
		s.mu.Unlock()
		s.Logger.Warn("refusing requests for lack of memory", append(attrs, "refused", holder,
			"largest_holder", cmp.Or(largest, "state that no client has used since this broker loaded it"), "held_bytes", bytes, "err", err)...)
	}
	return err
}
