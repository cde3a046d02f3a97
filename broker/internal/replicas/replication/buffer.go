package replication

import (
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/base/memory"
)

var (
	mappings memory.Buffers
	buffers  = sync.Pool{New: func() any { return new(buffer) }}
)

// buffer holds one fetch response outside Go's heap. The engine borrows batches from it, so it is reference counted and
// returns to the pool when the last batch is released. A nil buffer stands for a response on the heap.
type buffer struct {
	memory *memory.Buffer
	budget *memory.Budget
	refs   atomic.Int32
}

// newBuffer returns a buffer of at least size bytes with one reference, or nil if the budget is exhausted. It does not
// wait, because a leader that stalls in the middle of a response must not block replication from the other leaders.
func newBuffer(budget *memory.Budget, size int) *buffer {
	if !budget.TryAcquire(int64(memory.SizeFor(size))) {
		return nil
	}
	b := buffers.Get().(*buffer)
	b.memory, b.budget = mappings.Get(size, true), budget
	b.refs.Store(1)
	mappings.Shrink(budget.Free())
	return b
}

// Retain implements partition.Buffer.
func (b *buffer) Retain() {
	if b != nil {
		b.refs.Add(1)
	}
}

// Release implements partition.Buffer.
func (b *buffer) Release() {
	if b == nil {
		return
	}
	switch refs := b.refs.Add(-1); {
	case refs < 0:
		panic("replication: buffer released more often than retained")
	case refs == 0:
		size := int64(len(b.memory.B))
		mappings.Put(b.memory, b.budget.Free()+size)
		b.budget.Release(size)
		b.memory, b.budget = nil, nil
		buffers.Put(b)
	}
}
