package engine

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/erased"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/setaside"
)

// This file holds the three durable records of why a replica may differ from its leader although their offsets and leader
// epochs agree:
//
//	Erased        what compaction has removed, which a replica that is behind may have missed
//	initial sync  the leader epoch in which an empty replica began to copy its log
//	diverged      a mark that the log's leader epochs may not identify its records
//
// ConfirmComplete, at the end, resolves all three once the replica is in the ISR.

// Erased is the record of what compaction has removed from a log, or from the logs that it was copied from. A follower
// passes its leader's to Erased.Resume, and then calls Log.Inherit or Log.MarkStale as that says.
type Erased = erased.Record

// ErasedOffsets is the part of Erased that a copy inherits.
type ErasedOffsets = erased.Offsets

// ErasedSource identifies the log that a copy inherits from.
type ErasedSource = erased.Source

// The results of Erased.Resume.
const (
	ResumeContinue  = erased.Continue
	ResumeInherit   = erased.Inherit
	ResumeStartOver = erased.StartOver
)

// Erased returns the log's record. ok is false for a log without one, which has never had an offset gap or been
// compacted. It takes no lock.
func (l *Log) Erased() (record Erased, ok bool) {
	if p := l.replica.erased.Load(); p != nil {
		return *p, true
	}
	return record, false
}

// Inherit durably records what compaction has removed from the log that this one is copied from. Call it before Receive.
// Errors: ErrFull, ErrResourceExhausted, ErrFailed, ErrClosed.
func (l *Log) Inherit(o ErasedOffsets, from ErasedSource) error {
	return l.updateErased(func(was Erased) Erased { return was.Inherit(o, from) })
}

// MarkStale durably records that the log must be replaced by a copy that reaches the offset required (Engine.RemoveLog).
// Errors: those of Inherit.
func (l *Log) MarkStale(required batch.Offset) error {
	return l.updateErased(func(was Erased) Erased { return was.MarkStale(required) })
}

// raiseErased durably records a removal, before it happens (erased.X1). It creates the record if there is none.
func (l *Log) raiseErased(o ErasedOffsets) error {
	return l.updateErased(func(was Erased) Erased { return was.Raise(o) })
}

// ensureErased creates the record if there is none. It must precede the first offset gap, because readErased takes a
// compacted log with gaps and no record for one of an older release, and assumes the worst.
func (l *Log) ensureErased() error { return l.raiseErased(ErasedOffsets{}) }

// updateErased changes the record, first on disk and then in memory. Errors: those of Log.Inherit.
func (l *Log) updateErased(change func(Erased) Erased) error { return l.storeErased(change, false) }

// assumeErased is updateErased for a change that must take effect even on a full disk. If it is not stored, the next
// start arrives at it again.
func (l *Log) assumeErased(change func(Erased) Erased) {
	_ = l.storeErased(change, true) // The volume reports a failed disk.
}

// storeErased writes the changed record, unless it is stored already. The change takes effect in memory if the write
// succeeds, or if always is set.
func (l *Log) storeErased(change func(Erased) Erased, always bool) error {
	if !l.locks.lock(core.SnapshotLock) {
		return fmt.Errorf("%w: %s", ErrClosed, l.name)
	}
	defer l.locks.unlock(core.SnapshotLock)

	was, ok := l.Erased()
	now := change(was)
	if ok && now == was {
		return nil
	}

	err := l.e.Err()
	if l.locks.closed() {
		err = fmt.Errorf("%w: %s", ErrClosed, l.name)
	} else if err == nil {
		err = l.e.vol.Classify(l.dir.WriteErased(erased.File{Record: now, Log: l.id, Name: l.name}))
	}
	if err == nil || always {
		l.replica.erased.Store(&now)
	}
	return err
}

// loadErased reads the record and the diverged mark of a log that is being opened. The caller has restored the log's high
// watermark, which readErased needs. Errors: I/O errors.
func (l *Log) loadErased(exists bool) error {
	if exists {
		if err := errors.Join(l.readErased(), l.loadDiverged()); err != nil {
			return err
		}
	}

	// If the log replaces one that is set aside, the copy says which end it must reach. Reservations are not stored, so
	// the replacement also gets its reservation back here.
	for _, c := range l.e.copies.Of(l.name) {
		if c.Required > 0 {
			l.assumeErased(func(was Erased) Erased {
				was.Required = max(was.Required, c.Required)
				return was
			})
			l.e.reservations.StartReplacement(l.name, setaside.SegmentBytes(l.e.copies.Dir(c)))
		}
	}
	return nil
}

// readErased reads the record. If it is lost, or a release without it has compacted the log, then any committed tombstone
// or marker may be gone.
func (l *Log) readErased() error {
	file, err := l.dir.ReadErased()
	if err == nil && file.Log != l.id {
		err = fmt.Errorf("%w: it belongs to log %d", erased.ErrCorrupt, file.Log)
	}

	switch {
	case err == nil:
		// If the checkpoint shows a later compaction than the record, an older release has run in between.
		l.replica.erased.Store(&file.Record)
		if file.Compacted >= l.ckpt.cleaned {
			return nil
		}
	case errors.Is(err, erased.ErrCorrupt):
		l.e.o.Logger.Warn("cannot read what compaction has removed from a log; a replica that is behind this one will copy it again",
			"log", l.name, "err", err)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	case l.ckpt.cleaned == 0 && !(l.ckpt.compacted && l.opts().Compact):
		// The log needs no record, because compaction has run neither here nor, as far as its gaps tell, on a leader.
		return nil
	}

	worst := ErasedOffsets{Compacted: l.ckpt.cleaned, Producers: l.ckpt.cleaned, Deletes: max(l.ckpt.cleaned, l.replica.ceiling(&l.core))}
	l.e.o.Logger.Debug("assuming that compaction has removed tombstones", "log", l.name, "below", int64(worst.Deletes))
	l.assumeErased(func(was Erased) Erased { return was.Raise(worst) })
	return nil
}

// NeedsInitialSync reports whether BeginInitialSync must be called before the log receives anything from the leader of
// an epoch. Only an empty compacted log needs that.
//
// //
// A replica is in initial sync from its empty start until it first joins the ISR. Its first leader keeps the tombstones
// and transaction markers that the replica still needs (SetReplicatedEnd), but a later leader may have removed them
// before the new replica existed. That leader's Erased record would show it, but a release before format 5 keeps none.
// Checkpoints therefore record the leader epoch in which the initial sync began.
func (l *Log) NeedsInitialSync(epoch batch.Epoch) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.opts().Compact && l.core.Start == l.core.Next && l.ckpt.initialSync != commit.InitialSyncTag(epoch)
}

// BeginInitialSync checkpoints that an empty log starts its initial sync under the leader of an epoch. The same
// checkpoint allows offset gaps, which saves Receive from waiting for another. Errors: ErrFull, ErrResourceExhausted,
// ErrFailed, ErrClosed.
func (l *Log) BeginInitialSync(epoch batch.Epoch) error {
	if err := l.ensureErased(); err != nil {
		return err
	}

	// The same checkpoint allows offset gaps, which saves prepareGap from waiting for another.
	l.mu.Lock()
	l.ckpt.initialSync = commit.InitialSyncTag(epoch)
	l.ckpt.compacted = true
	l.mu.Unlock()
	err := l.e.checkpoints.await()

	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		// NeedsInitialSync then makes the caller try again.
		l.ckpt.initialSync = 0
		return err
	}
	l.ckpt.gaps = true
	return nil
}

// InitialSync reports whether the log is in initial sync, and whether that began in this epoch.
func (l *Log) InitialSync(epoch batch.Epoch) (syncing, sameEpoch bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ckpt.initialSync != 0, l.ckpt.initialSync == commit.InitialSyncTag(epoch)
}

// CompleteInitialSync ends the initial sync. It does not wait for the checkpoint that records this, so after a crash
// the replica may repeat the sync needlessly.
func (l *Log) CompleteInitialSync() {
	l.mu.Lock()
	was := l.ckpt.initialSync
	l.ckpt.initialSync = 0
	l.mu.Unlock()
	if was != 0 {
		l.e.checkpoints.due.Store(true)
	}
}

// MarkDiverged durably records that a log, which must not be open, may have other records than its other replicas at the
// same offsets and leader epochs. The mark lasts until ConfirmComplete, or until the log is set aside. An empty log
// loses it when it is opened. Errors: ErrFull, ErrResourceExhausted, ErrFailed.
func (e *Engine) MarkDiverged(name string) error {
	if err := logdir.CheckName(name); err != nil {
		return err
	}
	e.names.Lock(name)
	defer e.names.Unlock(name)
	return e.vol.Classify(logdir.In(e.o.FS, e.o.Dir, name).Mark(logdir.DivergedFile))
}

// Diverged reports whether the log has the mark of Engine.MarkDiverged. It takes no lock.
func (l *Log) Diverged() bool { return l.replica.diverged.Load() }

// loadDiverged reads the mark of a log that is being opened. A log that ends at offset 0 has nothing that could differ,
// and loses the mark. Errors: I/O errors.
func (l *Log) loadDiverged() error {
	marked, err := l.dir.Marked(logdir.DivergedFile)
	l.replica.diverged.Store(marked)
	if l.EndOffset() == 0 {
		l.clearDiverged()
	}
	return err
}

// clearDiverged removes the mark. If that fails, the next start at worst causes a needless copy.
func (l *Log) clearDiverged() {
	if !l.replica.diverged.Swap(false) || !l.locks.lock(core.SnapshotLock) {
		return
	}
	defer l.locks.unlock(core.SnapshotLock)
	_ = l.e.vol.Classify(l.dir.Unmark(logdir.DivergedFile)) // The volume reports a failed disk.
}

// ConfirmComplete records that the log has all committed records, as a member of the ISR does. It is then no longer suspect,
// LostHeld, diverged, in its initial sync or Erased.Short. If it was short, each PendingCopy that it replaces becomes a KeptCopy. It does
// I/O only in the first call after a replacement, Engine.MarkDiverged or an unclean election.
func (l *Log) ConfirmComplete() {
	l.ClearSuspect()
	l.e.watermarks.lostHeld.clear(l.id)
	l.CompleteInitialSync()
	l.clearDiverged()
	l.e.reservations.ReplacementComplete(l.name)

	was, ok := l.Erased()
	end := l.EndOffset()
	if !ok || was.Complete(end) == was {
		return
	}

	// The copies change before the record does. After a crash in between, the record still shows that the log is short.
	if was.Short(end) && len(l.e.copies.Pending(l.name)) > 0 {
		l.e.o.Logger.Warn("keeping the old copy of a log, because its replacement may lack its records; delete it when you no longer need it",
			"log", l.name, "dir", l.e.copies.Path())
	}
	l.e.copies.ReplacementComplete(l.name, was.Short(end))
	l.assumeErased(func(was Erased) Erased { return was.Complete(end) })
}
