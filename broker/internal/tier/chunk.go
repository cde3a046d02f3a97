package tier

import (
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/memory"
	"github.com/streambus/streambus/broker/internal/tier/format"
)

// chunk holds the downloaded bytes of a format.Chunk. They do not change until the last reference is released (R12).
type chunk struct {
	bytes  []byte
	refs   atomic.Int32
	buffer *memory.Buffer // nil if bytes is in the Go heap
	pool   *chunkPool
}

// chunkPool reuses the memory of evicted chunks, because the page faults of new memory take more CPU time than a download.
type chunkPool struct {
	buffers memory.Buffers
	spare   atomic.Int64 // the cache's budget less the buffers in use: the limit for the idle ones (R9)
}

// footprint returns the memory that a chunk of a size takes, and whether that is a pooled buffer.
func footprint(size int64) (bytes int64, pooled bool) {
	if size <= memory.SmallestBuffer/2 || size > format.ChunkBytes {
		return size, false
	}
	return int64(memory.SizeFor(int(size))), true
}

// get returns a chunk with arbitrary contents and one reference.
func (p *chunkPool) get(size int64) *chunk {
	c := &chunk{pool: p}
	c.refs.Store(1)
	if bytes, pooled := footprint(size); pooled {
		c.buffer = p.buffers.Get(int(size), true)
		c.bytes = c.buffer.B[:size:size]
		p.buffers.Shrink(max(p.spare.Add(-bytes), 0))
	} else {
		c.bytes = make([]byte, size)
	}
	return c
}

// held returns the memory that a reference keeps alive.
func (c *chunk) held() int64 {
	bytes, _ := footprint(int64(len(c.bytes)))
	return bytes
}

func (c *chunk) release() {
	switch refs := c.refs.Add(-1); {
	case refs < 0:
		panic("tier: a chunk was released twice")
	case refs == 0 && c.buffer != nil:
		c.pool.buffers.Put(c.buffer, max(c.pool.spare.Add(c.held()), 0))
	}
}

// chunks are the references of one engine.Span.
type chunks []*chunk

// Release implements engine.Owner.
func (all chunks) Release() {
	for _, c := range all {
		c.release()
	}
}
