package engine

import (
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
)

// Half a copy is one that began with nothing and was not in sync since. The leader that it began with keeps what it has yet to get of tombstones and markers
// of transactions (Replica.Whole). Other replicas may have let them go before there was a copy to wait for, so with another leader it would lack them for
// ever. Therefore checkpoints say which epoch it began in.

// Begins says whether Begin must come before the log receives anything from the leader of an epoch. One that is not compacted has all that it was sent.
func (r Replica) Begins(epoch batch.Epoch) bool {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.opts().Compact && l.core.Start == l.core.Next && l.account.half != commit.InitialSyncTag(epoch)
}

// Begin has a checkpoint say that an empty log is half a copy, and begins with the leader of an epoch. The same one says that offsets may be missing, for
// which Receive would wait soon. Errors: ErrFull, ErrScarce, ErrFailed, ErrClosed.
func (r Replica) Begin(epoch batch.Epoch) error {
	l := r.l
	l.mu.Lock()
	l.account.half, l.account.compacted = commit.InitialSyncTag(epoch), true
	l.mu.Unlock()
	err := l.e.checkpoints.say()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.account.half = 0 // it is to be said again
		return err
	}
	l.account.gaps = true
	return nil
}

// Half says whether the log is half a copy; with: it began with the leader of this epoch.
func (r Replica) Half(epoch batch.Epoch) (half, with bool) {
	l := r.l
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.account.half != 0, l.account.half == commit.InitialSyncTag(epoch)
}

// Complete says that the log is in sync, and half a copy no more. The next checkpoint says so, which nobody waits for: after a crash before it the copy may
// begin anew for nothing.
func (r Replica) Complete() {
	l := r.l
	l.mu.Lock()
	was := l.account.half
	l.account.half = 0
	l.mu.Unlock()
	if was != 0 {
		l.e.checkpoints.due.Store(true)
	}
}
