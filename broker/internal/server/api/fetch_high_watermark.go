package api

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// Until its followers have fetched, a new leader's high watermark may be below acknowledged records, and a consumer would
// take it for the end of the partition. So a fetch waits for them. If they stay away, the leader responds with the high
// watermark that it has, as Kafka does at once.

// highWatermarkWait is how long after its election a leader delays fetches, and also the longest delay of one fetch.
const highWatermarkWait = 2 * time.Second

// noteStaleHighWatermark makes the fetch wait and read again if a partition's high watermark may be stale. The caller
// must read the high watermark afterwards. Otherwise it could catch up in between, and the stale value would be sent.
func (f *pendingFetch) noteStaleHighWatermark(p *partition.Partition) {
	if f.highWatermarkWaitLeft(p) > 0 {
		f.staleHighWatermarks = append(f.staleHighWatermarks, p)
	}
}

// highWatermarkWaitLeft returns how much longer the fetch may wait for a partition's high watermark.
func (f *pendingFetch) highWatermarkWaitLeft(p *partition.Partition) time.Duration {
	since, stale := partition.Leader{Partition: p}.UnsettledSince()
	if !stale {
		return 0
	}
	return highWatermarkWait - max(time.Since(since), f.highWatermarkWaited)
}

// awaitHighWatermarks waits for the partitions that noteStaleHighWatermark has found. It fails only if ctx ends.
func (f *pendingFetch) awaitHighWatermarks(ctx context.Context) error {
	f.spans.drop()
	f.pause()
	defer f.resume()

	for _, p := range f.staleHighWatermarks {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, f.highWatermarkWaitLeft(p))
		// If the partition fails or loses its leadership meanwhile, the next read reports that.
		_ = partition.Leader{Partition: p}.AwaitSettled(limited)
		cancel()
		f.highWatermarkWaited += time.Since(began)
	}
	return context.Cause(ctx)
}
