package partition

import (
	"errors"
	"sync"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// ErrTxnEnded reports that a transaction ended on this partition after it was verified with its coordinator.
var ErrUnexpected = errors.New("the transaction ended before the records were appended")

// verifications keeps a transaction's records from being appended after its end marker, where they would start a
// hanging transaction (KIP-890). The coordinator may be on another broker and cannot wait for the append. So the
// produce path takes a VerificationGuard, verifies the transaction with the coordinator, and then appends. A marker
// that arrives in between invalidates the guard.
type expected struct {
	mu     sync.Mutex // held while a transactional batch or a marker is appended
	leaves map[batch.ProducerID][]*Leave
}

// VerificationGuard permits appending one producer's transactional records. The caller must Release it.
type Leave struct {
	p     *Partition
	id    batch.ProducerID
	epoch batch.ProducerEpoch
	term  batch.Epoch // markers replicated from another leader do not invalidate guards
	goes  bool        // the transaction is already open on this partition
	ended bool        // guarded by verifications.mu
}

// StartVerification returns a guard. Call it before verifying the producer's transaction with its coordinator.
func (l Lead) Expect(id batch.ProducerID, epoch batch.ProducerEpoch) *Leave {
	x := &l.expected
	leave := &Leave{p: l.Partition, id: id, epoch: epoch, term: l.Epoch()} // read the epoch before the log's state
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.leaves == nil {
		x.leaves = map[batch.ProducerID][]*Leave{}
	}
	x.leaves[id] = append(x.leaves[id], leave)
	at, open := l.log.OpenTxn(id)
	leave.goes = open && at == epoch
	return leave
}

// Ongoing reports that the producer already has an open transaction here in its epoch, so that it needs no
// verification.
func (l *Leave) GoesOn() bool { return l.goes }

// Do calls append with markers locked out. append must write to a Leadership obtained before the guard. Errors: those
// of append, or ErrTxnEnded without calling it.
func (l *Leave) Within(append func() error) error {
	x := &l.p.expected
	x.mu.Lock()
	defer x.mu.Unlock()
	if l.ended {
		return ErrUnexpected
	}
	return append()
}

// Append is Partition.Append if all is set, otherwise AppendLocal. Errors: theirs, and ErrTxnEnded.
func (l *Leave) Append(b batch.Batch, own engine.Owner, w Waiter, all bool) (at engine.Appended, err error) {
	err = l.Within(func() (err error) {
		r := l.p.Role()
		if r.Leads() && r.Epoch != l.term {
			return ErrUnexpected
		}
		at, err = l.p.append(r, b, own, w, all)
		return err
	})
	return at, err
}

// Release unregisters the guard.
func (l *Leave) Done() {
	x := &l.p.expected
	x.mu.Lock()
	defer x.mu.Unlock()
	rest := x.leaves[l.id][:0]
	for _, other := range x.leaves[l.id] {
		if other != l {
			rest = append(rest, other)
		}
	}
	if x.leaves[l.id] = rest; len(rest) == 0 {
		delete(x.leaves, l.id)
	}
}

// AppendMarker invalidates the producer's guards and calls append, which appends the producer's end marker. bumped
// means that the marker has a higher producer epoch than its transaction's records. If the producer has already written
// in that epoch, the marker is a duplicate from an earlier transaction, and append is not called.
func (l Lead) Mark(id batch.ProducerID, epoch batch.ProducerEpoch, raised bool, append func() error) (again bool, err error) {
	x := &l.expected
	x.mu.Lock()
	defer x.mu.Unlock()
	if at, open := l.log.OpenTxn(id); raised && open && at >= epoch {
		return true, nil
	}
	for _, leave := range x.leaves[id] {
		// the next transaction may already be starting in a bumped marker's epoch
		leave.ended = leave.ended || !raised || leave.epoch < epoch
	}
	return false, append()
}
