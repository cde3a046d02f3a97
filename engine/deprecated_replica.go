package engine

import (
	"math"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/enginectl"
)

// Replica is the replication view of a Log, for a leader or a follower. Its methods forward to those that
// internal/enginectl/replicalog documents.
//
// Deprecated: the broker, its only user, now calls that package. Replica keeps working, and gains no methods.
type Replica struct {
	log   replicaControl
	epoch batch.Epoch // the leader's epoch, or followerEpoch
}

// ReplicaOf returns the replication view of a log.
//
// Deprecated: see Replica.
func ReplicaOf(l *Log) Replica { return Replica{replicaOf(l), followerEpoch} }

// ForEpoch returns the view whose Receive and Restart act as the leader of an epoch.
func (r Replica) ForEpoch(epoch batch.Epoch) Replica { return Replica{r.log, epoch} }

func (r Replica) Fence(epoch batch.Epoch) { r.log.Fence(epoch) }

func (r Replica) SetHighWatermark(high batch.Offset) { r.log.SetHighWatermark(high) }

func (r Replica) SetLeader(on bool) { r.log.SetLeader(on) }

func (r Replica) Cleaned() batch.Offset { return r.log.Cleaned() }

func (r Replica) Trim(to batch.Offset) error { return r.log.Trim(to) }

func (r Replica) Receive(b batch.Batch, own Owner) error {
	return r.log.ReceiveAsLeader(r.epoch, b, own)
}

func (r Replica) Restart(at batch.Offset) error { return r.log.restart(r.epoch, at, nil) }

func (r Replica) RestartWith(at batch.Offset, snapshot []byte) error {
	return r.log.restart(r.epoch, at, snapshot)
}

func (r Replica) HighWatermark() batch.Offset { return r.log.HighWatermark() }

func (r Replica) SendableEnd() batch.Offset { return r.log.SendableEnd() }

func (r Replica) Read(from batch.Offset, maxBytes int) (Span, error) {
	return r.log.Read(from, maxBytes)
}

func (r Replica) EpochEnd(e batch.Epoch) (epoch batch.Epoch, end batch.Offset, ok bool) {
	return r.log.EpochEnd(e)
}

func (r Replica) HasSequence(id batch.ProducerID) bool { return r.log.HasSequence(id) }

func (r Replica) ProducerSnapshot(below batch.Offset) []byte { return r.log.ProducerSnapshot(below) }

func (r Replica) NeedsInitialSync(epoch batch.Epoch) bool { return r.log.NeedsInitialSync(epoch) }

func (r Replica) BeginInitialSync(epoch batch.Epoch) error { return r.log.BeginInitialSync(epoch) }

func (r Replica) InitialSync(epoch batch.Epoch) (syncing, sameEpoch bool) {
	return r.log.InitialSync(epoch)
}

func (r Replica) CompleteInitialSync() { r.log.CompleteInitialSync() }

func (r Replica) Erased() (record Erased, ok bool) { return r.log.Erased() }

func (r Replica) Inherit(o ErasedOffsets, from ErasedSource) error { return r.log.Inherit(o, from) }

func (r Replica) MarkStale(required batch.Offset) error { return r.log.MarkStale(required) }

func (r Replica) ConfirmComplete() { r.log.ConfirmComplete() }

func (r Replica) Diverged() bool { return r.log.Diverged() }

func (r Replica) Suspect() bool { return r.log.Suspect() }

func (r Replica) ClearSuspect() { r.log.ClearSuspect() }

func (r Replica) Repair(sources ...Source) (written int64, err error) {
	return r.log.Repair(sources...)
}

func (r Replica) Salvage(from, end batch.Offset, maxBytes int) []byte {
	return r.log.Salvage(from, end, maxBytes)
}

func (r Replica) View(of DigestRange, high batch.Offset) (*View, error) { return r.log.View(of, high) }

func (r Replica) SetUploaded(end batch.Offset) { r.log.SetUploaded(end) }

func (r Replica) SetCompactAhead(on bool) { r.log.SetCompactAhead(on) }

func (r Replica) Expired(bytes int64, age time.Duration) batch.Offset {
	return r.log.Expired(bytes, age)
}

func (r Replica) BytesFrom(from batch.Offset) (n int64) { return r.log.BytesFrom(from) }

func (r Replica) Deleted() Deleted { return r.log.Deleted() }

func (r Replica) TrimmedSince(ms int64) bool { return r.log.TrimmedSince(ms) }

// SetFullISR says whether every replica has all committed records. Until then compaction keeps tombstones and transaction
// markers, because a replica that missed them would resurrect a deleted key or never end a transaction.
func (r Replica) SetFullISR(on bool) {
	if on {
		r.log.l.Control().SetReplicatedEnd(math.MaxInt64)
	} else {
		r.log.l.Control().SetReplicatedEnd(0)
	}
}

// Begins is the former name of NeedsInitialSync.
//
// Deprecated: use NeedsInitialSync.
func (r Replica) Begins(epoch batch.Epoch) bool { return r.NeedsInitialSync(epoch) }

// Begin is the former name of BeginInitialSync.
//
// Deprecated: use BeginInitialSync.
func (r Replica) Begin(epoch batch.Epoch) error { return r.BeginInitialSync(epoch) }

// Half is the former name of InitialSync.
//
// Deprecated: use InitialSync.
func (r Replica) Half(epoch batch.Epoch) (syncing, sameEpoch bool) { return r.InitialSync(epoch) }

// Complete is the former name of CompleteInitialSync.
//
// Deprecated: use CompleteInitialSync.
func (r Replica) Complete() { r.CompleteInitialSync() }

// Whole is the former name of SetFullISR.
//
// Deprecated: use SetFullISR.
func (r Replica) Whole(on bool) { r.SetFullISR(on) }

// Leads is the former name of SetLeader.
//
// Deprecated: use SetLeader.
func (r Replica) Leads(on bool) { r.SetLeader(on) }

// Committed is the former name of SetHighWatermark.
//
// Deprecated: use SetHighWatermark.
func (r Replica) Committed(high batch.Offset) { r.SetHighWatermark(high) }

// Numbered is the former name of HasSequence.
//
// Deprecated: use HasSequence.
func (r Replica) Numbered(id batch.ProducerID) bool { return r.HasSequence(id) }

// By is the former name of ForEpoch.
//
// Deprecated: use ForEpoch.
func (r Replica) By(epoch batch.Epoch) Replica { return r.ForEpoch(epoch) }

// ConfirmVerified deletes the log's pending copies, or keeps those that require a longer log.
//
// Deprecated: the broker, its only user, now calls Engine.Control.
func (r Replica) ConfirmVerified() {
	for _, c := range r.log.l.e.copies.pending(r.log.l.name) {
		to := enginectl.NoCopy
		if r.log.l.EndOffset() < c.required {
			to = enginectl.KeptCopy
		}
		r.log.l.e.Control().SettleCopy(c.Dir, to)
	}
}
