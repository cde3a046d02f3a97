package engine

import (
	"github.com/streambus/streambus/engine/internal/core"
	"github.com/streambus/streambus/engine/internal/logdir"
)

// MarkDiverged durably records that a log, which must not be open, may have other records than its other replicas at the
// same offsets and leader epochs. The mark lasts until Replica.ConfirmComplete, or until the log is set aside. An empty log
// loses it when it is opened. Errors: ErrFull, ErrResourceExhausted, ErrFailed.
func (e *Engine) MarkDiverged(name string) error {
	if err := logdir.CheckName(name); err != nil {
		return err
	}
	e.names.lock(name)
	defer e.names.unlock(name)
	return e.vol.Classify(logdir.In(e.o.FS, e.o.Dir, name).Mark(logdir.DivergedFile))
}

// Diverged implements replicalog.Log.
func (r replicaControl) Diverged() bool { return r.l.replica.diverged.Load() }

// loadDiverged reads the mark of a log that is being opened. Errors: I/O errors.
func (l *Log) loadDiverged() error {
	marked, err := l.dir.Marked(logdir.DivergedFile)
	if l.replica.diverged.Store(marked); l.EndOffset() == 0 {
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
	_ = l.e.vol.Classify(l.dir.Unmark(logdir.DivergedFile)) // the volume reports a failed disk
}
