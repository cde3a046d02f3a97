package engine

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/producer"
)

// ProducerState is a log's state for one producer.
type ProducerState struct {
	ID           batch.ProducerID
	Epoch        batch.ProducerEpoch
	LastSequence batch.Sequence // NoSequence if this epoch has only a marker
	Last         batch.Offset   // base offset of its newest batch, or of the marker that began its epoch
	TxnStart     batch.Offset   // of its open transaction, or NoOffset
	Coordinator  int32          // epoch of the coordinator that ended its last transaction, or NoCoordinatorEpoch
}

// Producers returns the log's producer states, sorted by ID. It does no I/O.
func (l *Log) Producers() []ProducerState {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]ProducerState, 0, l.state.Producers.Len())
	l.state.Producers.Each(func(id batch.ProducerID, epoch batch.ProducerEpoch, last batch.Sequence, at batch.Offset) {
		p := ProducerState{ID: id, Epoch: epoch, LastSequence: last, Last: at, TxnStart: batch.NoOffset,
			Coordinator: l.state.Producers.Coordinator(id)}
		if o, open := l.state.Txns.Of(id); open {
			p.TxnStart = o.First
		}
		out = append(out, p)
	})
	slices.SortFunc(out, func(a, b ProducerState) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// OpenTxn reports whether a producer has an open transaction, and returns the epoch of its last write. It does no I/O.
func (l *Log) OpenTxn(id batch.ProducerID) (epoch batch.ProducerEpoch, open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open = l.state.Txns.Of(id); !open {
		return 0, false
	}
	return l.state.Producers.Epoch(id)
}

// HasSequence implements replicalog.Log.
func (r replicaControl) HasSequence(id batch.ProducerID) bool {
	record, _ := r.Erased()
	r.l.mu.Lock()
	defer r.l.mu.Unlock()
	return r.l.state.Producers.HasSequence(id) && !r.l.state.Producers.IdleSince(id, record.Producers)
}

// ProducerSnapshot implements replicalog.Log.
func (r replicaControl) ProducerSnapshot(below batch.Offset) []byte {
	r.l.mu.Lock()
	producers := r.l.state.Producers.Below(below)
	r.l.mu.Unlock()
	if producers.Len() == 0 {
		return nil
	}
	return producers.Append(nil)
}

// parseProducers decodes a ProducerSnapshot. Error: ErrCorrupt.
func parseProducers(snapshot []byte) (producer.Table, error) {
	if len(snapshot) == 0 {
		return producer.Table{}, nil
	}
	producers, rest, err := producer.Parse(snapshot)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%d bytes follow the producer snapshot", len(rest))
	}
	if err != nil {
		return producer.Table{}, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return producers, nil
}

// Expiration runs every ten minutes, as in Kafka, or after a fraction of the expiration time if that is shorter.
const (
	expiryInterval = 10 * time.Minute
	expiryDivisor  = 16

	crowdedExpiryInterval = 10 * time.Second // while new producers arrive beyond Options.MaxProducers
)

// SetProducerExpiration sets how long each log keeps an idle idempotent producer's state, which it needs to recognize
// retries. For a producer with an open transaction, the time starts when the transaction ends.
func (e *Engine) SetProducerExpiration(d time.Duration) { e.housekeeper.expiration.Store(int64(d)) }

// expireProducers updates every log's producer clock, and periodically expires producers. The clock is the start time
// plus the monotonic time since, so a wall clock jump makes no producer older.
func (x *housekeeper) expireProducers(elapsed time.Duration) {
	e := x.e
	logs, known, now, after := e.catalog.open(), 0, e.producers.setClock(elapsed), time.Duration(x.expiration.Load())
	for _, l := range logs {
		l.mu.Lock()
		l.state.Producers.SetTime(now)
		known += l.state.Producers.Len()
		l.mu.Unlock()
	}
	defer func() { e.producers.known.Store(int64(known)) }()
	most := cmp.Or(int(e.producers.target.Swap(0)), e.o.MaxProducers)
	if known <= most && elapsed-x.lastExpiry < min(after/expiryDivisor, expiryInterval) {
		return
	}
	x.lastExpiry = elapsed
	if lag := now.Sub(e.vol.SteadyTime()); lag > e.o.MaxClockJump { // downtime counts only once it is accepted
		after = max(after, after+lag) // the sum may overflow
	}
	for asked := after; ; after = max(after/2, MinProducerExpiration) {
		known = 0
		for _, l := range logs {
			l.mu.Lock()
			l.state.ExpireProducers(after)
			known += l.state.Producers.Len()
			l.mu.Unlock()
		}
		if known > most && after > MinProducerExpiration {
			continue
		}
		if after < asked {
			e.o.Logger.Warn("too many producer IDs; expiring them early. Reuse producers or lower producer.id.expiration.ms",
				"remembered", known, "after", after)
		}
		return
	}
}
