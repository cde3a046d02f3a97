package consumer

import (
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
)

// Errors returned to members.
var (
	ErrInvalidRequest      = errors.New("invalid request")
	ErrUnknownMember       = errors.New("unknown member id")
	ErrFencedEpoch         = errors.New("member epoch is fenced")
	ErrStaleEpoch          = errors.New("member epoch is stale")
	ErrFencedInstance      = errors.New("group instance id is fenced")
	ErrUnreleasedInstance  = errors.New("instance id is in use")
	ErrUnsupportedAssignor = errors.New("unsupported assignor")
	ErrInvalidRegex        = errors.New("invalid regular expression")
	ErrMaxSize             = errors.New("group is full")
)

// Member epochs with which a heartbeat joins or leaves.
const (
	JoinEpoch        int32 = 0
	LeaveEpoch       int32 = -1
	LeaveStaticEpoch int32 = -2 // temporary leave: the assignment is kept until the session expires
)

// Heartbeat is a ConsumerGroupHeartbeat request. A nil or negative field means unchanged.
type Heartbeat struct {
	Member      string
	Instance    string // empty means none, as for Rack and Assignor
	Epoch       int32
	Rack        *string
	RebalanceMs int32 // -1 if unchanged
	Topics      []string
	HasTopics   bool // Topics is not null
	Regex       *string
	Filter      TopicFilter // nil if the member may describe all topics
	Assignor    *string
	Owned       []TopicPartition
	HasOwned    bool // Owned is not null
	ClientID    string
	ClientHost  string
	Holder      string        // to which the coordinator charges the memory of the group
	Session     time.Duration // the session timeout
	// AssignmentInterval is the longest time for which a large group batches joins and leaves; see canWait.
	AssignmentInterval time.Duration
	RequireMemberID    bool   // version 1: the client generates its member ID
	NewID              string // the member ID to assign if Member is empty; keeps the core deterministic
}

// Check validates a heartbeat independently of the group's state. Errors: ErrInvalidRequest.
func (e Heartbeat) Check() error {
	bad := func(format string, args ...any) error {
		return fmt.Errorf("%w: %s", ErrInvalidRequest, fmt.Sprintf(format, args...))
	}
	switch {
	case e.Epoch < LeaveStaticEpoch:
		return bad("MemberEpoch %d", e.Epoch)
	case e.Member == "" && (e.RequireMemberID || e.Epoch != JoinEpoch):
		return bad("MemberId must not be empty")
	case e.Epoch == LeaveStaticEpoch && e.Instance == "":
		return bad("InstanceId must be given for a temporary leave")
	case e.Epoch == JoinEpoch && e.RebalanceMs < 0:
		return bad("RebalanceTimeoutMs must be given when joining")
	case e.Epoch == JoinEpoch && len(e.Owned) > 0:
		return bad("TopicPartitions must be empty when joining")
	case e.Epoch == JoinEpoch && !e.HasTopics && e.Regex == nil: // an empty list is valid: the member has no topics yet
		return bad("SubscribedTopicNames or SubscribedTopicRegex must be given when joining")
	}
	return nil
}

// TopicFilter selects the topics that a member's regular expression may match. Equal filters select the same topics.
type TopicFilter interface{ Allows(topic string) bool }

// Result is the result of a Heartbeat.
type Result struct {
	Member        string
	Epoch         int32
	Assigned      []TopicPartition
	HasAssignment bool // the response must include Assigned; otherwise it is unchanged
}

// Record is a record to write. The caller fills in Key.Group. A nil Value is a tombstone.
type Record struct {
	Key   record.Key
	Value record.Value
}
