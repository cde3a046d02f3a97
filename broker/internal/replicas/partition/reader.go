package partition

import (
	"sync"

	"github.com/streambus/streambus/engine/batch"
)

// Reader waits for new records in any number of partitions. C is signaled when one of them has some.
type Reader struct {
	C chan struct{}

	lists bool // see NewListingReader
	mu    sync.Mutex
	ready []*Partition // only for a follower's Reader, and a listing one
}

// NewReader returns a Reader that is not registered with any partition.
func NewReader() *Reader { return &Reader{C: make(chan struct{}, 1)} }

// NewListingReader returns a Reader whose TakeReady also tells which partitions have ended a Partition.Await.
func NewListingReader() *Reader { return &Reader{C: make(chan struct{}, 1), lists: true} }

// Wake signals C without blocking.
func (r *Reader) Wake() {
	select {
	case r.C <- struct{}{}:
	default:
	}
}

// markReady queues a partition that has records to send, and wakes the Reader.
func (r *Reader) markReady(p *Partition) {
	r.mu.Lock()
	r.ready = append(r.ready, p)
	r.mu.Unlock()
	r.Wake()
}

// TakeReady dequeues up to n partitions that have woken the Reader, oldest first.
func (r *Reader) TakeReady(n int) []*Partition {
	r.mu.Lock()
	defer r.mu.Unlock()
	n = min(n, len(r.ready))
	out := r.ready[:n:n]
	r.ready = r.ready[n:]
	return out
}

// readers maps each waiting Reader to the offset that it wants to read.
type readers map[*Reader]batch.Offset

// take removes and returns the readers that wait for an offset below end.
func (rs readers) take(end batch.Offset) []*Reader {
	var out []*Reader
	for r, from := range rs {
		if from < end {
			out = append(out, r)
			delete(rs, r)
		}
	}
	return out
}

// maxOffset is above every offset that a Reader can wait for.
const maxOffset batch.Offset = 1 << 62

// RoleChangeOnly is the offset for a Reader that waits only for a role change, a failure or Close.
const RoleChangeOnly = maxOffset - 1
