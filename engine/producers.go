package engine

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/producer"
)

// ProducerState is what a log remembers of a producer.
type ProducerState struct {
	ID           batch.ProducerID
	Epoch        batch.ProducerEpoch
	LastSequence batch.Sequence // NoSequence: nothing but a marker in this epoch
	Last         batch.Offset   // where its newest batch begins, or the marker that began its epoch
	TxnStart     batch.Offset   // of its open transaction; NoOffset when there is none
	Coordinator  int32          // epoch of the transaction coordinator that ended its last one; NoCoordinatorEpoch: none is known
}

// Producers lists the producers that the log remembers, by id. It does no I/O.
func (l *Log) Producers() []ProducerState {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make([]ProducerState, 0, l.memory.Producers.Len())
	l.memory.Producers.Each(func(id batch.ProducerID, epoch batch.ProducerEpoch, last batch.Sequence, at batch.Offset) {
		p := ProducerState{ID: id, Epoch: epoch, LastSequence: last, Last: at, TxnStart: batch.NoOffset, Coordinator: l.memory.Producers.Coordinator(id)}
		if o, open := l.memory.Txns.Of(id); open {
			p.TxnStart = o.First
		}
		out = append(out, p)
	})
	slices.SortFunc(out, func(a, b ProducerState) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// OpenTxn says whether a producer has a transaction open, and gives the epoch in which it wrote last. It does no I/O.
func (l *Log) OpenTxn(id batch.ProducerID) (epoch batch.ProducerEpoch, open bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, open = l.memory.Txns.Of(id); !open {
		return 0, false
	}
	return l.memory.Producers.Epoch(id)
}

// Numbered says whether the log knows which sequence a producer goes on with, and refuses any other. It does no I/O.
func (r Replica) Numbered(id batch.ProducerID) bool {
	r.l.mu.Lock()
	defer r.l.mu.Unlock()
	return r.l.memory.Producers.HasSequence(id)
}

// ProducerSnapshot encodes what the log knows of the batches that producers wrote below an offset, for a replica that
// starts there (RestartWith). It returns nil if there is nothing. It does no I/O.
func (r Replica) ProducerSnapshot(below batch.Offset) []byte {
	r.l.mu.Lock()
	producers := r.l.memory.Producers.Below(below)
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

// Over all logs at most Options.maxProducers are remembered, which takes 140 MiB when each wrote once, and 300 MiB when each goes on. When there are
// more, they are forgotten earlier, but not before clients have given up sending again: after two minutes by default (delivery.timeout.ms).
const leastMemory = 5 * time.Minute

// All are looked through every ten minutes, as in Kafka, or after a part of the time that they are remembered.
const (
	forgetPause   = 10 * time.Minute
	forgetDivisor = 16
)

// RememberProducers says how long each log remembers an idempotent producer that writes to it no more, so that it knows what is sent again. One
// that has a transaction open is remembered until that ends, and so long.
func (e *Engine) RememberProducers(d time.Duration) { e.tidier.remember.Store(int64(d)) }

// forgetProducers tells all logs the time, and has them forget now and then. The time is that of the start and what has passed since, so that a
// jump of the wall clock makes no producer older.
func (x *tidier) forgetProducers(elapsed time.Duration) {
	e := x.e
	logs, known, after := e.catalog.open(), 0, time.Duration(e.tidier.remember.Load())
	for _, l := range logs {
		l.mu.Lock()
		l.memory.Producers.SetTime(e.vol.WallTime(elapsed))
		known += l.memory.Producers.Len()
		l.mu.Unlock()
	}
	if known <= e.o.maxProducers && elapsed-x.forgot < min(after/forgetDivisor, forgetPause) {
		return
	}
	x.forgot = elapsed
	for asked := after; ; after = max(after/2, leastMemory) {
		known = 0
		for _, l := range logs {
			l.mu.Lock()
			l.memory.ExpireProducers(after)
			known += l.memory.Producers.Len()
			l.mu.Unlock()
		}
		if known > e.o.maxProducers && after > leastMemory {
			continue
		}
		if after < asked {
			e.o.Logger.Warn("so many producers have written that they are forgotten earlier than they should be; let clients keep theirs, or lower producer.id.expiration.ms",
				"remembered", known, "after", after)
		}
		return
	}
}
