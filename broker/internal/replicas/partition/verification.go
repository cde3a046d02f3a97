package partition

import (
	"errors"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// ErrTxnEnded reports that a transaction ended on this partition after it was verified with its coordinator.
var ErrTxnEnded = errors.New("the transaction ended before the records were appended")

// verifications keeps a transaction's records from being appended after its end marker, where they would start a
// hanging transaction (KIP-890). The coordinator may be on another broker and cannot wait for the append. So the
// produce path takes a VerificationGuard, verifies the transaction with the coordinator, and then appends. A marker
// that arrives in between invalidates the guard.
type verifications struct {
	mu     sync.Mutex // held while a transactional batch or a marker is appended
	guards map[batch.ProducerID][]*VerificationGuard
	held   atomic.Pointer[batch.Epoch] // the leader epoch of HoldTxns, or nil
}

// VerificationGuard permits appending one producer's transactional records. The caller must Release it.
type VerificationGuard struct {
	p           *Partition
	id          batch.ProducerID
	epoch       batch.ProducerEpoch
	leaderEpoch batch.Epoch // markers replicated from another leader do not invalidate guards
	ongoing     bool        // the transaction is already open on this partition
	ended       bool        // guarded by verifications.mu
}

// StartVerification returns a guard. Call it before verifying the producer's transaction with its coordinator.
func (l Leader) StartVerification(id batch.ProducerID, epoch batch.ProducerEpoch) *VerificationGuard {
	x := &l.verifications
	// Read the leader epoch before the log's state, so that Append notices a leader change after either read.
	guard := &VerificationGuard{p: l.Partition, id: id, epoch: epoch, leaderEpoch: l.Epoch()}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.guards == nil {
		x.guards = map[batch.ProducerID][]*VerificationGuard{}
	}
	x.guards[id] = append(x.guards[id], guard)
	at, open := l.log.OpenTxn(id)
	guard.ongoing = open && at == epoch
	return guard
}

// Ongoing reports that the producer already has an open transaction here in its epoch, so that it needs no
// verification.
func (g *VerificationGuard) Ongoing() bool { return g.ongoing }

// Do calls append with markers locked out. append must write to a Leadership obtained before the guard. Errors: those
// of append, or ErrTxnEnded or ErrTxnsHeld without calling it.
func (g *VerificationGuard) Do(append func() error) error {
	x := &g.p.verifications
	x.mu.Lock()
	defer x.mu.Unlock()
	if g.ended {
		return ErrTxnEnded
	} else if x.held.Load() != nil {
		return ErrTxnsHeld
	}
	return append()
}

// Append is Partition.AppendWith. Errors: its own, and ErrTxnEnded.
func (g *VerificationGuard) Append(b batch.Batch, own engine.Owner, w Waiter, how AppendOptions) (at engine.Appended, err error) {
	err = g.Do(func() (err error) {
		r := g.p.Role()
		if r.Leads() && r.Epoch != g.leaderEpoch {
			return ErrTxnEnded
		}
		at, err = g.p.append(r, b, own, w, how)
		return err
	})
	return at, err
}

// Release unregisters the guard.
func (g *VerificationGuard) Release() {
	x := &g.p.verifications
	x.mu.Lock()
	defer x.mu.Unlock()
	rest := x.guards[g.id][:0]
	for _, other := range x.guards[g.id] {
		if other != g {
			rest = append(rest, other)
		}
	}
	x.guards[g.id] = rest
	if len(rest) == 0 {
		delete(x.guards, g.id)
	}
}

// AppendMarker invalidates the producer's guards and calls append, which appends the producer's end marker. bumped
// means that the marker has a higher producer epoch than its transaction's records. If the producer has already written
// in that epoch, the marker is a duplicate from an earlier transaction, and append is not called.
// Errors: those of append, or ErrTxnsHeld without calling it.
func (l Leader) AppendMarker(id batch.ProducerID, epoch batch.ProducerEpoch, bumped bool, append func() error) (duplicate bool, err error) {
	x := &l.verifications
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.held.Load() != nil {
		return false, ErrTxnsHeld
	}
	if at, open := l.log.OpenTxn(id); bumped && open && at >= epoch {
		return true, nil
	}
	for _, guard := range x.guards[id] {
		// A guard in a bumped marker's own epoch stays valid, because it belongs to the producer's next transaction.
		guard.ended = guard.ended || !bumped || guard.epoch < epoch
	}
	return false, append()
}
