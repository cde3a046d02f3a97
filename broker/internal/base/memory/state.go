package memory

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/base/problem"
)

// Kind is a kind of state that clients create.
type Kind uint8

// The kinds.
const (
	Metadata Kind = iota
	Groups
	TransactionalIDs
	Members
	Transactions
	Producers
	numKinds
)

var kinds = [numKinds]struct {
	name, remedy string
	transient    bool // running clients release it and need it again
}{
	Metadata:         {"topics and other metadata", "delete topics or ACLs", false},
	Groups:           {"groups and committed offsets", "delete groups or lower offsets.retention.minutes", false},
	TransactionalIDs: {"transactional IDs", "reuse transactional IDs", false},
	Members:          {"group members", "stop consumers", true},
	Transactions:     {"open transactions", "let producers end their transactions", true},
	Producers:        {"idempotent producers", "reuse producers", true},
}

// StateBytes returns the size of the state budget under a memory limit; 0 means no limit.
func StateBytes(limit int64) int64 {
	if limit == 0 {
		return math.MaxInt64 / 8
	}
	return limit / 8 * 3
}

// State is the one budget for the estimated memory of all state that clients create. Unlike a Budget it makes no caller
// wait, and counts beyond its limit: whatever exists keeps working, and is always loaded.
//
// Any holder and any kind may use all of it. Beyond the limit, fair.Admits decides. A holder's transient state and its
// lasting state count as two holders there, so that a user's old groups do not keep its consumers from joining again.
// Loaded state whose records name no holder has the holder "" until a client uses it.
//
// A nil State admits everything. It is safe for concurrent use.
type State struct {
	Limit  int64 // in bytes
	Logger *slog.Logger

	charged  [numKinds]atomic.Int64 // copies of held's totals for reading without mu
	measured [numKinds]atomic.Pointer[func() int64]

	mu       sync.Mutex
	held     [numKinds]fair.Ledger
	refused  [numKinds]time.Time
	warnings [numKinds]loglimit.Interval
}

// Charge is what one item takes of a State. The zero value is nothing. The item's lock guards it.
type Charge struct {
	Holder string
	Bytes  int64
}

// Set replaces a charge.
func (s *State) Set(k Kind, c *Charge, holder string, bytes int64) {
	old := *c
	*c = Charge{holder, bytes}
	if s == nil || *c == old { // Most requests change nothing, and then touch nothing shared.
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held[k].Add(holder, bytes)
	s.held[k].Add(old.Holder, -old.Bytes)
	s.charged[k].Store(s.held[k].Used())
}

// Measure counts a kind whose owner keeps the total itself. bytes must take no lock.
func (s *State) Measure(k Kind, bytes func() int64) { s.measured[k].Store(&bytes) }

// UsedBy returns the bytes of one kind.
func (s *State) UsedBy(k Kind) int64 {
	if bytes := s.measured[k].Load(); bytes != nil {
		return (*bytes)()
	}
	return s.charged[k].Load()
}

// Used returns the bytes of all kinds.
func (s *State) Used() int64 { return s.UsedWithout() }

// UsedWithout returns the bytes of all other kinds.
func (s *State) UsedWithout(omitted ...Kind) (bytes int64) {
	for k := range numKinds {
		if !slices.Contains(omitted, k) {
			bytes += s.UsedBy(k)
		}
	}
	return bytes
}

// Spare returns the bytes that a listing may borrow for a moment: what is free, and at least an eighth of the limit.
func (s *State) Spare() int64 {
	if s == nil {
		return math.MaxInt64
	}
	return max(s.Limit-s.Used(), s.Limit/8)
}

// Held returns what a holder has of one kind.
func (s *State) Held(k Kind, holder string) int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[k].Held(holder)
}

// Holders returns how many holders have state of one kind.
func (s *State) Holders(k Kind) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held[k].Holders()
}

// Dominant returns the holder that has more than three quarters of the limit, if there is one. It visits every holder.
func (s *State) Dominant() (holder string, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range numKinds {
		largest, _ := s.held[k].Largest()
		var bytes int64
		for each := range numKinds {
			bytes += s.held[each].Held(largest)
		}
		if bytes > s.Limit/4*3 {
			return largest, true
		}
	}
	return "", false
}

// Fits reports whether a holder may take that many more bytes. No growth always fits.
func (s *State) Fits(k Kind, holder string, bytes int64) bool {
	return s.FitsMeasured(k, holder, 0, bytes)
}

// FitsMeasured is Fits for a measured kind, of which the holder has the given bytes.
func (s *State) FitsMeasured(k Kind, holder string, has, bytes int64) bool {
	if s.hasRoom(bytes) {
		return true
	}
	held, used := s.standing(k, holder)
	return fair.Admits(held+has, used, bytes, s.Limit)
}

// FitsExisting is Fits for growth that something already admitted needs in order to keep working, as in a rebalance. It
// counts only half of what the holder would have, so even the largest gets a part of the reserve, but never all of it.
func (s *State) FitsExisting(k Kind, holder string, bytes int64) bool {
	if s.hasRoom(bytes) {
		return true
	}
	held, used := s.standing(k, holder)
	return fair.Admits((held-bytes)/2, used, bytes, s.Limit)
}

func (s *State) hasRoom(bytes int64) bool { return s == nil || bytes <= 0 || s.Used()+bytes <= s.Limit }

// standing returns the arguments of fair.Admits. A failover can load lasting state far beyond the limit. That must not
// stop running clients, so each class counts the other only up to the middle of the reserve.
func (s *State) standing(of Kind, holder string) (held, used int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var other int64
	for k := range numKinds {
		if kinds[k].transient == kinds[of].transient {
			held, used = held+s.held[k].Held(holder), used+s.UsedBy(k)
		} else {
			other += s.UsedBy(k)
		}
	}
	// In turn, what running clients have gained by that must not lock out a holder that has little lasting state.
	if !kinds[of].transient && held < s.Limit/64 {
		other -= min(max(used-s.Limit-s.Limit/8, 0), other)
	}
	return held, used + min(other, s.Limit+s.Limit/8)
}

// Excess returns how many bytes should be reclaimed. That begins at seven eighths of the limit, before any refusal or
// alert, and frees a further thirty-second so that it is rare.
func (s *State) Excess() int64 { return s.ExcessAfterFailover(1) }

// ExcessAfterFailover is Excess if one of that many brokers stopped, and the others shared its transactional IDs.
func (s *State) ExcessAfterFailover(brokers int) int64 {
	over := s.Used() - s.Limit/8*7
	if n := int64(brokers); n > 1 {
		// Every broker reclaims, so each ID that expires here also stands for a part of one that is not inherited.
		over = max(over, (over+s.UsedBy(TransactionalIDs)/(n-1))/n*(n-1))
	}
	if over > 0 {
		return over + s.Limit/32
	}
	return 0
}

// Reclaimable reports whether the budget would have room without the kinds that expire early. A refusal is then
// temporary, and its error must be one that clients retry.
func (s *State) Reclaimable() bool {
	expiring := s.UsedBy(TransactionalIDs) + s.UsedBy(Producers)
	return expiring > s.Limit/16 && s.Used()-expiring < s.Limit-s.Limit/16
}

const (
	refusalLogInterval = time.Minute // between two warnings about one kind
	refusalLifetime    = time.Hour   // of a refusal among the Problems, if the budget stays nearly full
)

// Refuse returns cause with the reason and the remedy. It logs that with the attributes, because few of the responses
// carry a message. Only the log names the largest holder.
func (s *State) Refuse(k Kind, cause error, holder string, attrs ...any) error {
	err := fmt.Errorf("%w: %s", cause, s.explain())
	s.mu.Lock()
	now := time.Now()
	s.refused[k] = now
	if !s.warnings[k].Due(now, refusalLogInterval) {
		s.mu.Unlock()
		return err
	}
	largest, bytes := s.held[s.largestKind()].Largest()
	s.mu.Unlock()
	if bytes > 0 {
		largest = cmp.Or(largest, "state that no client has used since this broker loaded it")
		attrs = append(attrs, "largest_holder", largest, "held_bytes", bytes)
	}
	s.Logger.Warn("refusing requests for lack of memory", append(attrs, "kind", kinds[k].name, "refused", holder, "err", err)...)
	return err
}

func (s *State) largestKind() (largest Kind) {
	for k := range numKinds {
		if s.UsedBy(k) > s.UsedBy(largest) {
			largest = k
		}
	}
	return largest
}

func (s *State) explain() string {
	k := s.largestKind()
	return fmt.Sprintf("the %d MiB that the memory limit allows for clients' state are used up, %d %% of them by %s; "+
		"raise the broker's memory limit, or %s", s.Limit>>20, s.UsedBy(k)*100/s.Limit, kinds[k].name, kinds[k].remedy)
}

// Problems implements problem.Reporter. The problem ends as soon as there is room again.
func (s *State) Problems() []problem.Problem {
	s.mu.Lock()
	defer s.mu.Unlock()
	var refused []string
	for k, at := range s.refused {
		if time.Since(at) < refusalLifetime {
			refused = append(refused, "new "+kinds[k].name)
		}
	}
	if len(refused) == 0 || s.Excess() == 0 {
		return nil
	}
	return []problem.Problem{{Code: problem.CapacityExhausted, Message: strings.Join(refused, ", ") + " are refused: " + s.explain()}}
}
