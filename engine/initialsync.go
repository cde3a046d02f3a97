package engine

import (
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
)

// A replica is in initial sync from its empty start until it first joins the ISR. Its first leader keeps the tombstones
// and transaction markers that the replica still needs (Replica.SetReplicatedEnd). Other replicas may have removed them
// before the new replica existed. A leader tells that by its Erased record, but one of a release before format 5 has none.
// Checkpoints therefore record the leader epoch in which the initial sync began.

// NeedsInitialSync reports whether BeginInitialSync must be called before the log receives anything from the leader of
// an epoch. Only an empty compacted log needs that.
func (r Replica) NeedsInitialSync(epoch batch.Epoch) bool {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.opts().Compact && l.core.Start == l.core.Next && l.ckpt.initialSync != commit.InitialSyncTag(epoch)
}

// BeginInitialSync checkpoints that an empty log starts its initial sync under the leader of an epoch. The same
// checkpoint allows offset gaps, which saves Receive from waiting for another. Errors: ErrFull, ErrResourceExhausted,
// ErrFailed, ErrClosed.
func (r Replica) BeginInitialSync(epoch batch.Epoch) error {
	l := r.l
	if err := l.raiseErased(ErasedOffsets{}); err != nil { // as in skip
		return err
	}
	l.mu.Lock()
	l.ckpt.initialSync, l.ckpt.compacted = commit.InitialSyncTag(epoch), true
	l.mu.Unlock()
	err := l.e.checkpoints.await()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.ckpt.initialSync = 0 // BeginInitialSync must be called again
		return err
	}
	l.ckpt.gaps = true
	return nil
}

// InitialSync reports whether the log is in initial sync, and whether that began in this epoch.
func (r Replica) InitialSync(epoch batch.Epoch) (syncing, sameEpoch bool) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ckpt.initialSync != 0, l.ckpt.initialSync == commit.InitialSyncTag(epoch)
}

// CompleteInitialSync ends the initial sync. It does not wait for the checkpoint that records this, so after a crash
// the replica may repeat the sync needlessly.
func (r Replica) CompleteInitialSync() {
	l := r.l
	l.mu.Lock()
	was := l.ckpt.initialSync
	l.ckpt.initialSync = 0
	l.mu.Unlock()
	if was != 0 {
		l.e.checkpoints.due.Store(true)
	}
}
