// Package logstate holds the state that is derived from a log's batches: producer sequences, open and aborted
// transactions, and leader epochs (engine.E9). The state is built by applying batches in order. A snapshot file saves
// it, so that opening a log reads only the headers of later batches.
//
// The package knows nothing of appends or flushes: the owner of a State guards it and tracks the offset it covers.
// Only the snapshot file, Point.Matches and Walk do I/O.
package logstate

import (
	"errors"
	"fmt"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/epochs"
	"github.com/streambus/streambus/engine/internal/fault"
	"github.com/streambus/streambus/engine/internal/producer"
	"github.com/streambus/streambus/engine/internal/txn"
)

// State is derived from all batches below some offset. The zero value is the state of an empty log. After a State is
// copied, only the copy may be used.
type State struct {
	Producers producer.Table
	Txns      txn.Table
	Epochs    epochs.History

	high batch.Offset // the highest high watermark passed to LastStable
}

// Check validates an incoming batch, like Kafka's ProducerAppendInfo, and changes nothing. If the batch is a duplicate,
// at is the offset of the original. Errors: ErrOutOfOrderSequence, ErrFencedProducer, ErrFencedCoordinator,
// ErrInvalidTxnState, ErrTooManyTransactions.
//
// Below the offset expired, compaction has removed the last batches of producers that had expired. An older batch revives
// such a producer with a stale sequence, so any sequence may follow a batch there, as after the expiry.
func (m *State) Check(b batch.Batch, expired batch.Offset) (at batch.Offset, duplicate bool, err error) {
	at, duplicate, err = m.Producers.Check(b)
	switch {
	case errors.Is(err, producer.ErrOutOfOrder) && m.Producers.IdleSince(b.ProducerID(), expired):
	case err != nil:
		return 0, false, mapProducerError(err)
	case duplicate:
		return at, true, nil
	case b.Control():
		return 0, false, m.checkMarker(b)
	}
	return 0, false, m.checkTransaction(b)
}

// checkMarker rejects a late marker: its transaction has ended and the producer has begun another.
func (m *State) checkMarker(b batch.Batch) error {
	if o, open := m.Txns.Of(b.ProducerID()); open && m.Producers.Ended(b) {
		return fmt.Errorf("%w: marker %d of producer %d arrived during its next transaction, open since offset %d",
			fault.ErrFencedCoordinator, batch.MarkerNumber(b), b.ProducerID(), o.First)
	}
	return nil
}

func mapProducerError(err error) error {
	switch {
	case errors.Is(err, producer.ErrFenced):
		return fmt.Errorf("%w: %w", fault.ErrFencedProducer, err)
	case errors.Is(err, producer.ErrReplaced):
		return fmt.Errorf("%w: %w", fault.ErrFencedCoordinator, err)
	}
	return fmt.Errorf("%w: %w", fault.ErrOutOfOrderSequence, err)
}

func (m *State) checkTransaction(b batch.Batch) error {
	open, id := m.Txns.Len(), b.ProducerID()
	switch {
	case b.Transactional():
		if _, ongoing := m.Txns.Of(id); open >= txn.MaxOpen && !ongoing {
			return fmt.Errorf("%w: %d are open", fault.ErrTooManyTransactions, open)
		}
	case open > 0 && id != batch.NoProducerID:
		if o, inside := m.Txns.Of(id); inside {
			return fmt.Errorf("%w: non-transactional batch from producer %d, whose transaction is open since offset %d",
				fault.ErrInvalidTxnState, id, o.First)
		}
	}
	return nil
}

// Apply applies the next batch, whose offsets are assigned. The caller adds its leader epoch
// (Epochs.Add). For an abort marker, Apply returns the entry for the transaction index of the marker's segment.
func (m *State) Apply(b batch.Batch) (a txn.Aborted, aborted bool) {
	m.updateProducer(b)
	return m.Txns.Update(b)
}

// updateProducer applies a batch to the producer state, before Txns gets it. A marker that begins an epoch and ends an open
// transaction has bumped that epoch, so sequence 0 follows. Without an open transaction, the producer may have begun the
// epoch itself, in batches that compaction removed after it had expired.
func (m *State) updateProducer(b batch.Batch) {
	if b.ProducerID() == batch.NoProducerID {
		return
	}
	m.Producers.EvictIfFull(b.ProducerID(), m.inTransaction)
	if !b.Control() {
		m.Producers.Update(b)
		return
	}
	id := b.ProducerID()
	epoch, _ := m.Producers.Epoch(id)
	m.Producers.Update(b)
	if _, open := m.Txns.Of(id); !open && b.ProducerEpoch() != epoch {
		m.Producers.ForgetSequence(id)
	}
}

// LastStable returns the last stable offset for a high watermark. If the watermark has moved back, transactions decided
// below the earlier one stay decided. They are still retained (txn.MaxDecided), because the watermark may be anywhere
// after Rollback.
func (m *State) LastStable(high batch.Offset) batch.Offset {
	m.high = max(m.high, high)
	return min(high, m.Txns.Stable(m.high))
}

// LastStableAbove is LastStable for a high watermark that may be above the flushed end. A crash can remove the markers there,
// so later calls with a lower high watermark do not count their transactions as decided.
func (m *State) LastStableAbove(flushed, high batch.Offset) batch.Offset {
	m.high = max(m.high, min(high, flushed))
	return min(high, m.Txns.Stable(max(m.high, high)))
}

// Trim discards state that matters only below the log start offset.
func (m *State) Trim(start batch.Offset) {
	m.Epochs.TrimTo(start)
	m.Txns.Prune(start)
}

// ExpireProducers removes producers that have been idle for the given time and have no open transaction.
func (m *State) ExpireProducers(after time.Duration) { m.Producers.Expire(after, m.inTransaction) }

// RecentProducers is producer.Table.Recent for the producers that ExpireProducers would keep.
func (m *State) RecentProducers(within time.Duration, enough int) int {
	return m.Producers.Recent(within, enough, m.inTransaction)
}

func (m *State) inTransaction(id batch.ProducerID) bool {
	_, open := m.Txns.Of(id)
	return open
}

// EncodeProducers encodes the producer and transaction state for a snapshot.
func (m *State) EncodeProducers() []byte { return m.Txns.Append(m.Producers.Append(nil)) }

// Rollback undoes the log's last batches, given their headers in order. If it cannot, it changes nothing and returns
// false, and the caller must rebuild the state from the remaining log. Batches older than a producer's last Window are
// not restored: no client has that many in flight, so none is retried.
func (m *State) Rollback(tail []batch.Batch) bool {
	if len(tail) == 0 {
		return true
	}
	for _, h := range tail {
		if h.Control() || h.Transactional() {
			return false
		}
	}
	end := tail[0].BaseOffset()
	if !m.Producers.Rollback(tail, end) {
		return false
	}
	m.Epochs.Truncate(end)
	m.high = 0
	return true
}
