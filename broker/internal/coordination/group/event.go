package group

import (
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// Ticket identifies a request that awaits a response. Zero means none.
type Ticket uint64

// Generation counts a group's rebalances.
type Generation int32

// NoGeneration is the generation of a simple consumer, which does not use group management.
const NoGeneration Generation = -1

// Protocol is an assignor that a member supports, with the member's metadata for it.
type Protocol struct {
	Name     string
	Metadata []byte
}

// Identity is a member ID and, for a static member, its group.instance.id.
type Identity struct {
	Member   string
	Instance string
}

// Event is one of Join, Sync, Heartbeat, Leave, Commit, Tick, Forget.
type Event interface{ event() }

// Join is a JoinGroup request. Its JoinResult usually comes when the join phase ends.
type Join struct {
	Ticket           Ticket
	Identity         Identity
	NewID            string // the member ID to assign if Identity.Member is empty; keeps the core deterministic
	ClientID         string // for DescribeGroups, like ClientHost
	ClientHost       string
	Holder           string // to which the memory of the group is charged
	ProtocolType     string
	Protocols        []Protocol // in order of preference
	SessionTimeout   time.Duration
	RebalanceTimeout time.Duration
	RequireKnownID   bool   // KIP-394: JoinGroup v4 and later
	CanSkip          bool   // KIP-814: JoinGroup v9
	Reason           string // KIP-800: the client's reason, for the log
}

// Sync is a SyncGroup request; the leader's carries all assignments. It yields a SyncResult.
type Sync struct {
	Ticket       Ticket
	Identity     Identity
	Generation   Generation
	ProtocolType string // empty if the client omits it
	Protocol     string // empty if the client omits it
	Assignments  map[string][]byte
}

// Heartbeat renews a member's session. It yields an ErrResult.
type Heartbeat struct {
	Ticket     Ticket
	Identity   Identity
	Generation Generation
}

// Leave removes members. It yields a LeaveResult.
type Leave struct {
	Ticket  Ticket
	Members []Identity
	Reasons []string // KIP-800: each member's reason, for the log; may be shorter than Members
}

func (e Leave) reason(member int) string {
	if member < len(e.Reasons) {
		return e.Reasons[member]
	}
	return ""
}

// Commit validates an offset commit. It yields an ErrResult.
type Commit struct {
	Ticket        Ticket
	Identity      Identity
	Generation    Generation
	Transactional bool // TxnOffsetCommit: the producer epoch fences, so the member ID is optional
}

// Tick fires the deadlines that have passed.
type Tick struct{}

// Discard moves the group to Dead if it is empty.
type Discard struct{}

func (Join) event()      {}
func (Sync) event()      {}
func (Heartbeat) event() {}
func (Leave) event()     {}
func (Commit) event()    {}
func (Tick) event()      {}
func (Discard) event()   {}

// Effect is a group's only output: a response to a ticket or, if Ticket is 0, a Save. The shell may send a response
// only when all earlier Saves are durable (G7).
type Effect struct {
	Ticket Ticket
	Result any // JoinResult, SyncResult, LeaveResult, ErrResult or Save
}

// Save writes the group's record: its generation and members.
type Save struct {
	Value *record.ClassicValue
}

// JoinResult is the result of a Join.
type JoinResult struct {
	Err          error
	Generation   Generation
	ProtocolType string
	Protocol     string
	Leader       string
	Member       string
	Skip         bool         // KIP-814: the leader must not assign
	Members      []MemberInfo // only for the leader
}

// MemberInfo is a member in the leader's JoinResult.
type MemberInfo struct {
	Identity
	Metadata []byte
}

// SyncResult is the result of a Sync.
type SyncResult struct {
	Err          error
	ProtocolType string
	Protocol     string
	Assignment   []byte
}

// LeaveResult has an error or nil for each member of a Leave.
type LeaveResult struct {
	Errs []error
}

// ErrResult is the result of a Heartbeat or Commit.
type ErrResult struct {
	Err error
}
