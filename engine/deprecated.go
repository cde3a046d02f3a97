package engine

import (
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/enginectl"
)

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

// SetAside is RemoveLog with a Removal that it infers. Only an operator deletes the files, unless the log is open and stale
// (Replica.MarkStale). They then stay until Replica.ConfirmVerified or Drop. If the next log becomes stale before it has caught
// up, it is deleted, and the first copy stays.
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
	if older := e.copies.pending(name); len(older) > 0 && l.EndOffset() < older[len(older)-1].required {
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

// Lend is Loan without its limit on the memory that the kernel holds.
//
// Deprecated: use Loan.
func (s Span) Lend() bool {
	end := s.Loan()
	if end != nil {
		end()
	}
	return end != nil
}
