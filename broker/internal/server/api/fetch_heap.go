package api

import (
	"context"

	"github.com/streambus/streambus/broker/internal/base/memory"
)

// heapRecords accounts for the records that a response keeps in the heap: chunks from tiered storage, and copies without
// emptied batches. The fetch reserves them like any other response, so a client that does not read it is disconnected.
type heapRecords struct {
	held     int // bytes in this response
	reserved int // bytes in the fetch's reservation
	lacking  int // bytes that a read needed and could not reserve
}

// maxHeapBytes limits such records in one response.
const maxHeapBytes = 32 << 20

// reserveHeap reserves memory for further records without waiting. If that fails, it notes how much is lacking.
func (f *pendingFetch) reserveHeap(bytes int) bool {
	x := &f.heap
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

// awaitHeap waits for the memory that a read lacked.
func (f *pendingFetch) awaitHeap(ctx context.Context) error {
	if err := f.grow(ctx, f.heap.lacking); err != nil {
		return err
	}
	f.heap.reserved += f.heap.lacking
	return nil
}
