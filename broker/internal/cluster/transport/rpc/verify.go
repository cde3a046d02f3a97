package rpc

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// The calls of replica verification.
const (
	CallDigest     int8 = 50 // DigestRequest -> Digest; any broker
	CallDifference int8 = 51 // Difference -> Empty; any broker
	CallVerified   int8 = 52 // Verifications -> Empty

	CallConfirmReplacement int8 = 53 // Replacement -> Confirmation; the partition's leader
	CallMembership         int8 = 54 // MembershipQuery -> Membership; any broker, but older releases reject it
)

func (DigestRequest) message()   {}
func (Digest) message()          {}
func (Difference) message()      {}
func (Verifications) message()   {}
func (Replacement) message()     {}
func (Confirmation) message()    {}
func (MembershipQuery) message() {}
func (Membership) message()      {}

// DigestRequest asks a replica for a digest: see verify.Request. The way in which the engine computes one is part of the
// protocol, so another way needs another call or capability.
type DigestRequest struct {
	Topic     meta.UUID    `json:"Topic"`
	Index     int32        `json:"Index"`
	Epoch     batch.Epoch  `json:"Epoch"`
	From      batch.Offset `json:"From"`
	To        batch.Offset `json:"To"`
	Compacted batch.Offset `json:"Compacted"`
	Salt      uint64       `json:"Salt"`
	High      batch.Offset `json:"High"`
	Awaited   bool         `json:"Awaited"` // see engine.DigestOptions
	Unstable  bool         `json:"Unstable"`
}

// Digest is a replica's answer: see verify.Answer.
type Digest struct {
	Sum       uint64       `json:"Sum"`
	Compacted batch.Offset `json:"Compacted"`
	Start     batch.Offset `json:"Start"`
	Corrupt   bool         `json:"Corrupt"`
	Failure   string       `json:"Failure"`
}

// Difference tells the replicas that a leader has compared that they differ.
type Difference struct {
	Topic    meta.UUID   `json:"Topic"`
	Index    int32       `json:"Index"`
	Epoch    batch.Epoch `json:"Epoch"`
	Leader   int32       `json:"Leader"`
	Majority []int32     `json:"Majority"` // empty: there is none
}

// Verifications lists the reassignments that may complete.
type Verifications []Verification

// MaxVerifications bounds Verifications.
const MaxVerifications = 1000

// Verification says that the leader of an epoch has verified the replicas that a reassignment keeps.
type Verification struct {
	Topic   meta.UUID   `json:"Topic"`
	Index   int32       `json:"Index"`
	Epoch   batch.Epoch `json:"Epoch"`
	Brokers []int32     `json:"Brokers"`
}

// Replacement asks whether the replicas have the records of an old copy on the calling broker. The caller repeats it until
// the Confirmation has a result.
type Replacement struct {
	Topic  meta.UUID   `json:"Topic"`
	Index  int32       `json:"Index"`
	Epoch  batch.Epoch `json:"Epoch"`
	Broker int32       `json:"Broker"`
	Ticket string      `json:"Ticket"` // of the last Confirmation; empty for a new comparison

	Committed Prefix `json:"Committed,omitzero"` // what the copy knows to be committed
	Absent    bool   `json:"Absent,omitzero"`    // the comparison need not include a replica of the caller
}

// Confirmation has the result of a comparison that began after its ticket was issued, or no result yet.
type Confirmation struct {
	Ticket    string `json:"Ticket"`
	Confirmed bool   `json:"Confirmed"`
	Refusal   string `json:"Refusal"` // why the comparison does not confirm the replica

	// With Confirmed, one of these says how much of Replacement.Committed the leader has. A leader of format 5 sets none.
	Holds            bool `json:"Holds,omitzero"`
	Lacks            bool `json:"Lacks,omitzero"`
	LacksUnconfirmed bool `json:"LacksUnconfirmed,omitzero"`
}

// MembershipQuery asks how long a broker's replica of a partition has been in the ISR.
type MembershipQuery struct {
	Topic meta.UUID `json:"Topic"`
	Index int32     `json:"Index"`
}

// Membership is a partition.Membership. It is zero for a replica that is missing or corrupt.
type Membership struct {
	InSync bool        `json:"InSync"`
	Since  batch.Epoch `json:"Since"`
	Until  batch.Epoch `json:"Until"`
}
