package rpc

import (
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// CallCommitPointers commits uploads and deletions of tiered partitions.
const CallCommitPointers int8 = 22 // PointerCommits -> PointerResults

// Any broker handles these calls.
const (
	CallSuspectObjects int8 = 33 // ObjectNames -> Empty; the leaders of the objects' partitions check them
	CallLocalOffsets   int8 = 34 // TierPartition -> LocalOffsets; the partition's leader
)

// ObjectNames are objects in the bucket.
type ObjectNames struct {
	Names []string `json:"Names"`
}

// TierPartition identifies a partition.
type TierPartition struct {
	Topic meta.UUID `json:"Topic"`
	Index int32     `json:"Index"`
}

// LocalOffsets describes a leader's local log.
type LocalOffsets struct {
	Start  batch.Offset `json:"Start"`
	Stable batch.Offset `json:"Stable"`
}

func (ObjectNames) message()    {}
func (TierPartition) message()  {}
func (LocalOffsets) message()   {}
func (PointerCommits) message() {}
func (PointerResults) message() {}

// PointerCommits carries a leader's pointer changes.
type PointerCommits []PointerCommit

// PointerCommit is the change of one partition: see decisions.PointerCommit.
type PointerCommit struct {
	Topic        meta.UUID           `json:"Topic"`
	Index        int32               `json:"Index"`
	Op           decisions.PointerOp `json:"Op"`
	Epoch        batch.Epoch         `json:"Epoch"`
	Base         Stamp               `json:"Base"`
	Manifest     Stamp               `json:"Manifest"`
	Start        batch.Offset        `json:"Start"`
	End          batch.Offset        `json:"End"`
	LastEpoch    batch.Epoch         `json:"LastEpoch"`
	Bytes        int64               `json:"Bytes"`
	MaxTimestamp int64               `json:"MaxTimestamp"`
}

// Stamp identifies an upload: see meta.Stamp.
type Stamp struct {
	Epoch    batch.Epoch `json:"Epoch"`
	Sequence uint64      `json:"Sequence"`
	Nonce    uint64      `json:"Nonce"`
}

// PointerResults has one entry for each commit.
type PointerResults struct {
	Rejected []string `json:"Rejected"` // the reason, or "" for an accepted commit
	Index    uint64   `json:"Index"`    // as in MetadataIndex
}

// FromPointerCommits converts pointer changes to their message.
func FromPointerCommits(all []decisions.PointerCommit) PointerCommits {
	return mapSlice(all, func(c decisions.PointerCommit) PointerCommit {
		p := c.Pointer
		return PointerCommit{
			Topic: c.Topic, Index: c.Partition, Op: c.Op, Epoch: c.Epoch, Base: Stamp(c.Base), Manifest: Stamp(p.Manifest),
			Start: p.Start, End: p.End, LastEpoch: p.LastEpoch, Bytes: p.Bytes, MaxTimestamp: p.MaxTimestamp,
		}
	})
}

// Decisions reverses FromPointerCommits.
func (all PointerCommits) Decisions() []decisions.PointerCommit {
	return mapSlice(all, func(c PointerCommit) decisions.PointerCommit {
		return decisions.PointerCommit{
			TierKey: meta.TierKey{Topic: c.Topic, Partition: c.Index}, Op: c.Op, Epoch: c.Epoch, Base: meta.Stamp(c.Base),
			Pointer: meta.Pointer{Manifest: meta.Stamp(c.Manifest), Start: c.Start, End: c.End, LastEpoch: c.LastEpoch,
				Bytes: c.Bytes, MaxTimestamp: c.MaxTimestamp},
		}
	})
}
