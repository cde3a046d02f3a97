package rpc

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// The calls of a corrupt replica's repair.
const (
	CallFetchRange     int8 = 40 // FetchRange -> record batches, or nothing; any broker
	CallInspectReplica int8 = 41 // InspectReplica -> ReplicaReport; any broker
	CallTransfer       int8 = 42 // Transfer -> MetadataIndex
)

func (FetchRange) message()     {}
func (InspectReplica) message() {}
func (ReplicaReport) message()  {}
func (Transfer) message()       {}

// FetchRange asks any replica for its batches of offsets [From, End): see engine.Log.Salvage.
type FetchRange struct {
	Topic meta.UUID    `json:"Topic"`
	Index int32        `json:"Index"`
	From  batch.Offset `json:"From"`
	End   batch.Offset `json:"End"`
}

// InspectReplica asks whether a replica is intact.
type InspectReplica struct {
	Topic  meta.UUID `json:"Topic"`
	Index  int32     `json:"Index"`
	Verify bool      `json:"Verify"` // read every byte first
}

// ReplicaReport is the state of a replica: see repair.Report.
type ReplicaReport struct {
	Intact   bool         `json:"Intact"`
	Verified bool         `json:"Verified"`
	End      batch.Offset `json:"End"`
}

// Prefix is an engine.Prefix.
type Prefix struct {
	End         batch.Offset `json:"End"`
	Epoch       batch.Epoch  `json:"Epoch"`
	Unconfirmed batch.Offset `json:"Unconfirmed,omitzero"`
	LastEpoch   batch.Epoch  `json:"LastEpoch,omitzero"`
}

// Transfer is a Resignation in favour of one broker.
type Transfer struct {
	From Resignation `json:"From"`
	To   int32       `json:"To"`
}
