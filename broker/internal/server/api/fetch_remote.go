package api

import (
	"context"
	"errors"
	"math"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// remoteReads is a fetch's state for records that are only in tiered storage. The response keeps their chunks in
// memory, so it reserves that like any other response, and a client that does not read it is disconnected.
type remoteReads struct {
	pending  bool // a download will wake the fetch
	held     int  // bytes in this response
	reserved int  // bytes in the fetch's reservation
	lacking  int  // bytes that a read needed and could not reserve
}

// maxRemoteBytes limits the remote records in one response.
const maxRemoteBytes = 32 << 20

// readRemote is the rest of readPartition for an offset below the local log. It does not wait for the bucket.
func (f *pendingFetch) readRemote(t *topics.Topic, p *partition.Partition, from, upper batch.Offset, fits int,
	out *wire.FetchResponsePartition) (engine.Span, *partition.Partition, error) {
	x := &f.remote
	if x.held >= maxRemoteBytes {
		return engine.Span{}, nil, nil
	}

	// Only the response's first batch may exceed the limit (KIP-74).
	log := f.s.Tier.Log(t.Name, t.ID, out.PartitionIndex, p)
	maxBatch := math.MaxInt
	if f.spans.bytes > 0 {
		maxBatch = fits
	}
	got, err := log.TryReadWithin(from, upper, min(fits, maxRemoteBytes/4), maxBatch, f.session.waiter.waker())
	if errors.Is(err, tier.ErrPending) {
		x.pending = true
		return engine.Span{}, nil, nil
	}
	if err != nil {
		return engine.Span{}, nil, err
	}

	needed := got.Held + len(got.Aborted)*abortedBytes
	if got.Size() > maxBatch || !f.reserveRemote(needed) {
		got.Release()
		return engine.Span{}, nil, nil
	}

	if f.req.IsolationLevel == readCommitted {
		listAborted(got.Aborted, out)
	}
	out.RecordsSize = got.Size()
	return got.Span, p, nil
}

// reserveRemote reserves memory for further remote records without waiting. If that fails, it notes how much is lacking.
func (f *pendingFetch) reserveRemote(bytes int) bool {
	x := &f.remote
	if more := x.held + bytes - x.reserved; more > 0 {
		if !f.memory.tryResize(f.memory.bytes + more) {
			x.lacking = more
			return false
		}
		x.reserved += more
		f.memory.stallsAfter(memory.StallTime)
	}
	x.held += bytes
	return true
}

// awaitRemoteMemory waits for the memory that a remote read lacked.
func (f *pendingFetch) awaitRemoteMemory(ctx context.Context) error {
	if err := f.grow(ctx, f.remote.lacking); err != nil {
		return err
	}
	f.remote.reserved += f.remote.lacking
	return nil
}
