package api

import (
	"errors"
	"math"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// readRemote is the rest of readPartition for an offset below the local log. It does not wait for the bucket.
func (f *pendingFetch) readRemote(t *topics.Topic, p *partition.Partition, from, upper batch.Offset, fits int,
	out *wire.FetchResponsePartition) (engine.Span, *partition.Partition, error) {
	if f.heap.held >= maxHeapBytes {
		return engine.Span{}, nil, nil
	}

	// Only the response's first batch may exceed the limit (KIP-74).
	log := f.s.Tier.Log(t.Name, t.ID, out.PartitionIndex, p)
	maxBatch := math.MaxInt
	if f.spans.bytes > 0 {
		maxBatch = fits
	}

	// Any object may have emptied batches, because the local log cannot tell whether an earlier leader compacted it.
	var last tier.Records
	got, err := readVisible(func(from batch.Offset, maxBytes int) (_ engine.Span, err error) {
		last, err = log.TryReadWithin(from, upper, maxBytes, maxBatch, f.session.waiter.waker())
		return last.Span, err
	}, from, upper, min(fits, maxHeapBytes/4))
	if errors.Is(err, tier.ErrPending) {
		f.downloading = true
		return engine.Span{}, nil, nil
	}
	if err != nil {
		return engine.Span{}, nil, err
	}

	needed := max(last.Held, got.copied) + len(last.Aborted)*abortedBytes
	if got.Size() > maxBatch || !f.reserveHeap(needed) {
		got.Release()
		return engine.Span{}, nil, nil
	}

	if f.req.IsolationLevel == readCommitted {
		listAborted(last.Aborted, out)
	}
	out.RecordsSize = got.Size()
	return got.Span, p, nil
}
