package share

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Workers that take a few records at a time would each receive, verify and decompress a whole batch. So a share
// partition caches the batches that they are working through, and sends each of them an excerpt: the batch without the
// other records, as compaction would leave it. All other fetches send the log's bytes without a copy.
const (
	minCachedBatch   = 4 << 10  // stored bytes, unless the group is ordered
	maxCachedBatch   = 4 << 20  // decompressed bytes
	maxCachedBatches = 8        // of one share partition; retries and blocked keys trail the newest batch
	maxCachedBytes   = 64 << 20 // of one broker
	excerptRatio     = 4        // an excerpt has at most this fraction of the batch's records and stored bytes
)

// cachedBatch is a decompressed batch. It is immutable.
type cachedBatch struct {
	window.Batch
	readAt    time.Time
	committed bool        // it was read under read_committed
	stored    int         // its size in the log
	plain     batch.Batch // nil if it is too large, which is worth remembering too
	deltas    []int32     // the offset of each record, from First; compaction leaves gaps
	starts    []int32     // the position of each record in plain, and then its end
}

func (b *cachedBatch) bytes() int64 { return int64(cap(b.plain) + 4*cap(b.deltas) + 4*cap(b.starts)) }

// wantsExcerpt reports whether the fetch takes a small part of a batch. An ordered fetch takes scattered records, however
// many it asks for.
func (f *fetch) wantsExcerpt(b window.Batch, stored int) bool {
	if f.settings.Ordered {
		return b.Len() > 1
	}
	return f.claim.Exact && !f.acquired && f.claim.Records <= b.Len()/excerptRatio && stored >= minCachedBatch
}

// takesExcerpt reports whether the fetch should get an excerpt of b, which may be nil. Only the first batch of a response
// may exceed MaxBytes.
func (f *fetch) takesExcerpt(b *cachedBatch) bool {
	switch {
	case b == nil || b.plain == nil || !f.wantsExcerpt(b.Batch, b.stored):
		return false
	case f.settings.Ordered:
		return !f.acquired || len(b.plain) <= f.bytes
	}
	return int64(len(b.plain))*f.claim.Records/b.Len() <= int64(b.stored/excerptRatio)
}

// cache caches and returns the batch that a fetch has read, if the fetch wants an excerpt of it. The caller holds the
// turn.
func (p *sharePartition) cache(f *fetch, c *chunk) *cachedBatch {
	if len(c.batches) != 1 || c.batches[0].Skip || c.batches[0].First > c.First || !f.wantsExcerpt(c.batches[0], c.Size()) ||
		c.Size() > maxCachedBatch || p.m.cachedBytes.Load() > maxCachedBytes {
		return nil
	}
	if b := p.cached.find(c.First, f.settings.ReadCommitted); b != nil {
		return b
	}
	b := &cachedBatch{Batch: c.batches[0], committed: f.settings.ReadCommitted, stored: c.Size(), readAt: time.Now()}
	// An excerpt gets a new CRC, which must not hide corruption. A batch that fails here is sent whole.
	if stored, err := c.AppendTo(nil); err == nil && batch.Batch(stored).Check() == nil {
		_ = p.log.rules.WithPlain(stored, func(plain batch.Batch) error {
			if len(plain) <= maxCachedBatch && plain.CheckRecords() == nil {
				b.index(slices.Clone(plain))
			}
			return nil
		})
	}
	p.cached.add(b)
	return b
}

// index sets the records of b from a valid batch. Each record begins with its length, attributes, timestamp and offset.
func (b *cachedBatch) index(plain batch.Batch) {
	b.plain, b.deltas, b.starts = plain, make([]int32, 0, plain.Count()), make([]int32, 0, plain.Count()+1)
	for at := batch.HeaderSize; at < len(plain); {
		length, n := binary.Varint(plain[at:])
		_, m := binary.Varint(plain[at+n+1:])
		delta, _ := binary.Varint(plain[at+n+1+m:])
		b.deltas, b.starts = append(b.deltas, int32(delta)), append(b.starts, int32(at))
		at += n + int(length)
	}
	b.starts = append(b.starts, int32(len(plain)))
}

// excerpt returns an uncompressed batch with b's header and those of its records that are in the ascending deliveries.
// If compaction has removed them all, it has the first record instead: a client then reports them as gaps, which not
// all do for an empty batch.
func (b *cachedBatch) excerpt(deliveries []window.Delivery) engine.Span {
	position := func(o batch.Offset) int {
		i, _ := slices.BinarySearch(b.deltas, int32(min(max(o, b.First), b.Next)-b.First))
		return i
	}
	parts, count := [][]byte{b.plain[:batch.HeaderSize]}, 0
	for _, d := range deliveries {
		first, next := position(d.First), position(d.Next)
		parts, count = append(parts, b.plain[b.starts[first]:b.starts[next]]), count+next-first
	}
	if count == 0 {
		parts, count = append(parts, b.plain[b.starts[0]:b.starts[1]]), 1
	}
	header := slices.Clone(b.plain[:batch.HeaderSize])
	binary.BigEndian.PutUint32(header[batch.HeaderSize-4:], uint32(count)) // the record count is its last field
	return engine.MemorySpan(b.Next, header.Recoded(slices.Concat(parts...), batch.None))
}

// batchCache holds the cached batches of a share partition. It is safe for concurrent use.
type batchCache struct {
	total *atomic.Int64 // the bytes of all caches

	mu      sync.Mutex
	batches []*cachedBatch // the least recently used first
	closed  bool
}

// find returns the batch that holds an offset, or nil.
func (c *batchCache) find(at batch.Offset, committed bool) *cachedBatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, b := range c.batches {
		if b.First <= at && at < b.Next && b.committed == committed {
			c.batches = append(slices.Delete(c.batches, i, i+1), b)
			return b
		}
	}
	return nil
}

func (c *batchCache) add(b *cachedBatch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.batches = append(c.batches, b)
	c.total.Add(b.bytes())
	oldest, full := c.batches[0], len(c.batches) > maxCachedBatches || c.total.Load() > maxCachedBytes/2 && len(c.batches) > 1
	c.evict(func(b *cachedBatch) bool { return c.closed || full && b == oldest })
}

// expire evicts batches after a tick interval, so that an idle share partition holds no memory.
func (c *batchCache) expire(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.evict(func(b *cachedBatch) bool { return now.Sub(b.readAt) >= tickInterval })
}

// close evicts all batches, including those that a fetch in progress adds later.
func (c *batchCache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	c.evict(func(*cachedBatch) bool { return true })
}

// evict removes the batches that match. The caller holds mu.
func (c *batchCache) evict(match func(*cachedBatch) bool) {
	c.batches = slices.DeleteFunc(c.batches, func(b *cachedBatch) bool {
		if !match(b) {
			return false
		}
		c.total.Add(-b.bytes())
		return true
	})
}
