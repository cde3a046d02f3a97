package engine

import (
	"math"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/enginectl"
)

// These names were released, and keep working although the engine no longer uses them. Most forward to their successors. New
// code needs none of them.

// ErrScarce is the former name of ErrResourceExhausted.
//
// Deprecated: use ErrResourceExhausted.
var ErrScarce = ErrResourceExhausted

// Damage is the former name of Corruption.
//
// Deprecated: use Corruption.
type Damage = Corruption

// Lack is the former name of Shortage.
//
// Deprecated: use Shortage.
type Lack = Shortage

// Mended is the former name of RepairStep.
//
// Deprecated: use RepairStep.
type Mended = RepairStep

// Mend is the former name of RepairLogDirs.
//
// Deprecated: use RepairLogDirs.
func Mend(fsys disk.FS, dir string, dry bool) ([]RepairStep, error) {
	return RepairLogDirs(fsys, dir, dry)
}

// CheckpointWhole is the former name of CheckpointIntact.
//
// Deprecated: use CheckpointIntact.
func CheckpointWhole(fsys disk.FS, dir string) (bool, error) { return CheckpointIntact(fsys, dir) }

// RenewCheckpoint is the former name of RebuildCheckpoint.
//
// Deprecated: use RebuildCheckpoint.
func RenewCheckpoint(fsys disk.FS, dir string) error { return RebuildCheckpoint(fsys, dir) }

// Damaged is the former name of CorruptRanges.
//
// Deprecated: use CorruptRanges.
func (e *Engine) Damaged() int { return e.CorruptRanges() }

// Lacks is the former name of Shortages.
//
// Deprecated: use Shortages.
func (e *Engine) Lacks() []Shortage { return e.Shortages() }

// Hurry is the former name of AbortWaits.
//
// Deprecated: use AbortWaits.
func (e *Engine) Hurry() { e.AbortWaits() }

// Vacant is the former name of CheckNameAvailable.
//
// Deprecated: use CheckNameAvailable.
func (e *Engine) Vacant(name string) error { return e.CheckNameAvailable(name) }

// GiveUp is the former name of ResetLostLog.
//
// Deprecated: use ResetLostLog.
func (e *Engine) GiveUp(name string) error { return e.ResetLostLog(name) }

// RememberProducers is the former name of SetProducerExpiration.
//
// Deprecated: use SetProducerExpiration.
func (e *Engine) RememberProducers(d time.Duration) { e.SetProducerExpiration(d) }

// Damage is the former name of Corruptions.
//
// Deprecated: use Corruptions.
func (l *Log) Damage() []Corruption { return l.Corruptions() }

// Cut is the former name of Truncate.
//
// Deprecated: use Truncate.
func (l *Log) Cut(to batch.Offset) error { return l.Truncate(to) }

// SetAside drops a log, moves its files to set-aside/, and returns their directory. Normally they stay there until an operator
// deletes them. If the log is open and stale (Replica.MarkStale), they stay only until Replica.ConfirmVerified or Drop. If its
// replacement becomes stale too before it has caught up, SetAside deletes the replacement, and keeps the first copy.
//
// Deprecated: the broker, its only user, now calls Engine.Control.
func (e *Engine) SetAside(name string) (kept string, err error) {
	l, _, _ := e.catalog.named(name)
	if l == nil {
		return e.Control().RemoveLog(name, enginectl.Removal{Copy: enginectl.KeptCopy})
	}
	record, _ := replicaOf(l).Erased()
	if diverged := replicaOf(l).Diverged(); diverged || !record.Stale {
		return e.Control().RemoveLog(name, enginectl.Removal{Copy: enginectl.KeptCopy, Replaced: diverged})
	}
	if older := e.copies.Pending(name); len(older) > 0 && l.EndOffset() < older[len(older)-1].Required {
		_, err := e.Control().RemoveLog(name, enginectl.Removal{Replaced: true})
		return older[len(older)-1].Dir, err
	}
	return e.Control().RemoveLog(name, enginectl.Removal{Copy: enginectl.PendingCopy, Replaced: true})
}

// StaleCopies names the logs that have a PendingCopy, in any order.
//
// Deprecated: the broker, its only user, now calls Engine.Control.
func (e *Engine) StaleCopies() (names []string) {
	for _, c := range e.Control().Copies() {
		if c.State == enginectl.PendingCopy && !slices.Contains(names, c.Log) {
			names = append(names, c.Log)
		}
	}
	return names
}

// LatestTime returns the later of the two times of SteadyTime.
//
// Deprecated: use Clock.Stamp and Clock.Age.
func (e *Engine) LatestTime() time.Time { return e.vol.LatestTime() }

// LimitedTime returns Clock.Stamp, up to the limit of LimitTime.
//
// Deprecated: use Clock.Stamp.
func (e *Engine) LimitedTime() time.Time { return e.vol.LimitedTime() }

// Lend is Loan, but ends the loan at once. Nothing then limits the memory that the kernel holds.
//
// Deprecated: use Loan.
func (s Span) Lend() bool {
	end := s.Loan()
	if end != nil {
		end()
	}
	return end != nil
}

// Replica is the replication view of a Log, for a leader or a follower. Its methods forward to those that
// engine/enginectl/replicalog documents.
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
	for _, c := range r.log.l.e.copies.Pending(r.log.l.name) {
		to := enginectl.NoCopy
		if r.log.l.EndOffset() < c.Required {
			to = enginectl.KeptCopy
		}
		r.log.l.e.Control().ResolveCopy(c.Dir, to)
	}
}
