package api

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Isolation levels. read_committed hides aborted and open transactions.
const (
	readUncommitted = 0
	readCommitted   = 1
)

var errIsolation = errors.New("the isolation level must be 0 (read_uncommitted) or 1 (read_committed)")

// abortedBytes is the memory for one aborted transaction in a response: found, listed and encoded.
const abortedBytes = 96

// aborted lists the transactions that the consumer must skip in span. If there is no memory for that list, it shortens
// the span to its first batch. It releases the span on an error.
func (f *pendingFetch) aborted(p *partition.Partition, span engine.Span, from, upper batch.Offset,
	out *wire.FetchResponsePartition) (_ engine.Span, err error) {
	f.abortedTxns, err = p.Log().Aborted(f.abortedTxns[:0], from, span.Next())
	if more := f.listed + len(f.abortedTxns) - f.listable; err == nil && more > 0 {
		if f.memory.tryResize(f.memory.bytes + more*abortedBytes) {
			f.listable += more
			f.memory.stallsAfter(memory.StallTime)
		} else {
			span.Release()
			if span, err = p.Read(from, upper, 1); err != nil {
				return engine.Span{}, err
			}
			f.abortedTxns, err = p.Log().Aborted(nil, from, span.Next())
		}
	}
	if err != nil {
		span.Release()
		return engine.Span{}, err
	}

	f.listed += len(f.abortedTxns)
	listAborted(f.abortedTxns, out)
	return span, nil
}

func listAborted(all []engine.AbortedTxn, out *wire.FetchResponsePartition) {
	// The protocol distinguishes an empty list from a null one, and a read_committed consumer gets the former.
	out.AbortedTransactions = make([]wire.AbortedTransaction, 0, len(all))
	for _, a := range all {
		out.AbortedTransactions = append(out.AbortedTransactions,
			wire.AbortedTransaction{ProducerID: int64(a.ProducerID), FirstOffset: int64(a.First)})
	}
}
