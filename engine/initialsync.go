package engine

import (
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
)

// A replica is in initial sync from its empty start until it first joins the ISR. Its first leader keeps the tombstones
// and transaction markers that the replica still needs (Replica.SetReplicatedEnd). Other replicas may have removed them
// before the new replica existed. A leader tells that by its Erased record, but one of a release before format 5 has none.
// Checkpoints therefore record the leader epoch in which the initial sync began.

// NeedsInitialSync implements replicalog.Log.
func (r replicaControl) NeedsInitialSync(epoch batch.Epoch) bool {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.opts().Compact && l.core.Start == l.core.Next && l.ckpt.initialSync != commit.InitialSyncTag(epoch)
}

// BeginInitialSync implements replicalog.Log.
func (r replicaControl) BeginInitialSync(epoch batch.Epoch) error {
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

// InitialSync implements replicalog.Log.
func (r replicaControl) InitialSync(epoch batch.Epoch) (syncing, sameEpoch bool) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ckpt.initialSync != 0, l.ckpt.initialSync == commit.InitialSyncTag(epoch)
}

// CompleteInitialSync implements replicalog.Log.
func (r replicaControl) CompleteInitialSync() {
	l := r.l
	l.mu.Lock()
	was := l.ckpt.initialSync
	l.ckpt.initialSync = 0
	l.mu.Unlock()
	if was != 0 {
		l.e.checkpoints.due.Store(true)
	}
}
