package api

import (
	"context"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// Until its followers have fetched, a new leader's high watermark may be below acknowledged records, and a consumer would
// take it for the end of the partition. So a fetch waits for them. If they stay away, the leader responds with the high
// watermark that it has, as Kafka does at once.

// settleTime is how long after its election a leader delays fetches, and also the longest delay of one fetch.
const settleTime = 2 * time.Second

// noteUnsettled makes the fetch wait and read again if a partition's high watermark may be stale. It must precede reading that.
func (f *pendingFetch) noteUnsettled(p *partition.Partition) {
	if f.settleWait(p) > 0 {
		f.unsettled = append(f.unsettled, p)
	}
}

// settleWait returns how much longer the fetch may wait for a partition's high watermark.
func (f *pendingFetch) settleWait(p *partition.Partition) time.Duration {
	since, stale := partition.Leader{Partition: p}.UnsettledSince()
	if !stale {
		return 0
	}
	return settleTime - max(time.Since(since), f.settleWaited)
}

// awaitSettled waits for the partitions that noteUnsettled has found. Error: the context's.
func (f *pendingFetch) awaitSettled(ctx context.Context) error {
	f.spans.drop()
	f.pause()
	defer f.resume()
	for _, p := range f.unsettled {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, f.settleWait(p))
		_ = partition.Leader{Partition: p}.AwaitSettled(limited) // the next read reports a failure
		cancel()
		f.settleWaited += time.Since(began)
	}
	f.noWait = false
	return context.Cause(ctx)
}
