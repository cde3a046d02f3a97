package engine

import (
	"bytes"
	"slices"
	"sort"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/tail"
)

// This file serves the batches that a replicated log has accepted but not flushed. A leader sends them to its followers, so
// that no replica's flush waits for another's. Consumers read those that the other replicas' flushes have committed. The
// batches are in memory only, and a crash or a failed flush loses them.

// unflushed lists those batches, from their append until the committer reports their flush. The log's lock guards it.
type unflushed []unflushedBatch

type unflushedBatch struct {
	b        batch.Batch // the committer's, which stays valid while the batch is listed
	next     batch.Offset
	accepted time.Duration // by Volume.Elapsed

	// ref names the batch in a cache. A batch that is borrowed from the caller gets there with its first read, because a slow
	// reader must not hold the producer's memory. If the cache is full, that read makes heapCopy instead.
	ref      tail.Ref
	heapCopy []byte
}

// listsUnflushed reports whether the log's batches are readable before their flush. Those of an unlogged log never wait
// for the disk.
func (l *Log) listsUnflushed() bool { return l.replica.replicated && l.opts().Durability == Fsync }

// add lists a batch that own holds.
func (u *unflushed) add(b batch.Batch, next batch.Offset, own Owner, now time.Duration) {
	x := unflushedBatch{b: b, next: next, accepted: now}
	if chunk := chunkOf(own); chunk != nil {
		x.ref = chunk.Ref(b)
	}
	*u = append(*u, x)
}

// above returns the index of the first batch that ends above an offset.
func (u unflushed) above(offset batch.Offset) int {
	return sort.Search(len(u), func(i int) bool { return u[i].next > offset })
}

// remove drops the batches up to end, before their memory is released. An idle log keeps no long list from a burst.
func (u *unflushed) remove(end batch.Offset) {
	const keptEntries = 64
	*u = slices.Delete(*u, 0, u.above(end))
	if len(*u) == 0 && cap(*u) > keptEntries {
		*u = nil
	}
}

// ReadableEnd returns the offset after the last record that ReadAppended returns. It falls back to FlushedEnd if the disk fails.
func (l *Log) ReadableEnd() batch.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.readableEnd()
}

// readableEnd is ReadableEnd for a caller that holds mu.
func (l *Log) readableEnd() batch.Offset {
	if n := len(l.unflushed); n > 0 {
		return l.unflushed[n-1].next
	}
	return l.core.Flushed
}

// ReadAppended is Read, but in an Fsync log with LogOptions.Replicated it continues beyond the flushed end. A Span holds either
// flushed batches or unflushed ones, so it may end at FlushedEnd although more is readable.
func (l *Log) ReadAppended(from, end batch.Offset, maxBytes int) (Span, error) {
	if l.replica.replicated {
		if s := l.readUnflushed(from, end, maxBytes); s.size > 0 {
			l.e.count.cachedReads.Add(1)
			return s, nil
		}
	}
	return l.Read(from, end, maxBytes)
}

// readUnflushed returns an empty Span unless the read starts in an unflushed batch.
func (l *Log) readUnflushed(from, end batch.Offset, maxBytes int) (s Span) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if from < l.core.Flushed || l.core.Closed() {
		return s
	}

	for i := l.unflushed.above(from); i < len(l.unflushed); i++ {
		x := &l.unflushed[i]
		if x.next > end || (s.size > 0 && s.size+len(x.b) > maxBytes) {
			break
		}
		if s.hot == nil {
			s.hot = hots.Get().(*tail.Pinned)
		}
		x.addTo(s.hot, l.e.large)
		s.size, s.next = s.size+len(x.b), x.next
	}
	return s
}

// addTo adds the batch to a read, in memory that outlasts the flush. It copies a borrowed batch to the cache.
func (x *unflushedBatch) addTo(read *tail.Pinned, cache *tail.Cache) {
	if read.Pin(x.ref) {
		return
	}
	if x.heapCopy == nil {
		if held, chunk, ok := cache.Hold(x.b); ok {
			x.ref = chunk.Ref(held)
			pinned := read.Pin(x.ref)
			chunk.Release()
			if pinned {
				return
			}
		}
		x.heapCopy = bytes.Clone(x.b)
	}
	read.Bufs = append(read.Bufs, x.heapCopy)
}

// UnflushedBelow returns the size of the unflushed batches below a high watermark, and how long the oldest has waited.
func (l *Log) UnflushedBelow(high batch.Offset) (size int64, age time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	committed := l.unflushed[:l.unflushed.above(high)]
	if len(committed) == 0 {
		return 0, 0
	}

	for i := range committed {
		size += int64(len(committed[i].b))
	}
	return size, l.e.vol.Elapsed() - committed[0].accepted
}
