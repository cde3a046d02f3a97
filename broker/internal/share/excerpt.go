package share

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/share/window"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Workers that take a few records at a time would each receive, verify and decompress a whole batch. So a share
// partition caches the batch that they are working through, and sends each of them an excerpt: the batch without the
// other records, as compaction would leave it. All other fetches send the log's bytes without a copy.
const (
	minCachedBatch = 4 << 10  // stored bytes
	maxCachedBatch = 4 << 20  // decompressed bytes
	maxCachedBytes = 64 << 20 // of one broker
	excerptRatio   = 4        // an excerpt has at most this fraction of the batch's records and stored bytes
)

// cachedBatch is a decompressed batch without offset gaps. It is immutable.
type cachedBatch struct {
	window.Batch
	readAt    time.Time
	committed bool        // it was read under read_committed
	stored    int         // its size in the log
	plain     batch.Batch // nil if it is too large, which is worth remembering too
	starts    []int32     // the position of each record in plain, and then its end
}

func (b *cachedBatch) bytes() int64 {
	if b == nil {
		return 0
	}
	return int64(cap(b.plain) + 4*cap(b.starts))
}

// wantsExcerpt reports whether the fetch takes a small part of a batch. Only the first batch of a response may be an
// excerpt, because only that one may exceed MaxBytes.
func (f *fetch) wantsExcerpt(b window.Batch) bool {
	return f.claim.Exact && !f.acquired && f.claim.Records <= b.Len()/excerptRatio
}

// cachedFor returns the cached batch if the fetch should get an excerpt of it from an offset on, or else nil.
func (p *sharePartition) cachedFor(f *fetch, at batch.Offset) *cachedBatch {
	b := p.cached.Load()
	if b == nil || b.plain == nil || at < b.First || at >= b.Next || b.committed != f.settings.ReadCommitted ||
		!f.wantsExcerpt(b.Batch) || int64(len(b.plain))*f.claim.Records/b.Len() > int64(b.stored/excerptRatio) {
		return nil
	}
	return b
}

// cache caches the batch that a fetch has read, if the fetch wants an excerpt of it. The caller holds the turn.
func (p *sharePartition) cache(f *fetch, c *chunk) {
	if len(c.batches) != 1 || c.batches[0].Skip || !f.wantsExcerpt(c.batches[0]) ||
		c.Size() < minCachedBatch || c.Size() > maxCachedBatch || p.m.cachedBytes.Load() > maxCachedBytes {
		return
	}
	if old := p.cached.Load(); old != nil && old.First >= c.batches[0].First { // a redelivery must not evict it
		return
	}
	b := &cachedBatch{Batch: c.batches[0], committed: f.settings.ReadCommitted, stored: c.Size(), readAt: time.Now()}
	// An excerpt gets a new CRC, which must not hide corruption. A batch that fails here is sent whole.
	if stored, err := c.AppendTo(nil); err == nil && batch.Batch(stored).Check() == nil {
		_ = p.log.rules.WithPlain(stored, func(plain batch.Batch) error {
			if len(plain) <= maxCachedBatch && int64(plain.Count()) == b.Len() && plain.CheckRecords() == nil {
				b.plain, b.starts = slices.Clone(plain), recordStarts(plain)
			}
			return nil
		})
	}
	if p.setCached(b); p.dropped() { // watch may have ended
		p.setCached(nil)
	}
}

// expireCached evicts a batch after a tick interval, so that an idle share partition holds no memory.
func (p *sharePartition) expireCached(now time.Time) {
	if b := p.cached.Load(); b != nil && now.Sub(b.readAt) >= tickInterval {
		p.setCached(nil)
	}
}

func (p *sharePartition) setCached(b *cachedBatch) {
	p.m.cachedBytes.Add(b.bytes() - p.cached.Swap(b).bytes())
}

// recordStarts returns cachedBatch.starts for a valid batch. Each record begins with its length.
func recordStarts(plain batch.Batch) []int32 {
	starts := make([]int32, 0, plain.Count()+1)
	for at := batch.HeaderSize; at < len(plain); {
		starts = append(starts, int32(at))
		length, n := binary.Varint(plain[at:])
		at += n + int(length)
	}
	return append(starts, int32(len(plain)))
}

// excerpt returns an uncompressed batch with b's header and the records in r.
func (b *cachedBatch) excerpt(r window.Range) engine.Span {
	header := slices.Clone(b.plain[:batch.HeaderSize])
	binary.BigEndian.PutUint32(header[batch.HeaderSize-4:], uint32(r.Len())) // the record count is its last field
	records := b.plain[b.starts[r.First-b.First]:b.starts[r.Next-b.First]]
	return engine.MemorySpan(b.Next, header.Recoded(slices.Concat(header, records), batch.None))
}
