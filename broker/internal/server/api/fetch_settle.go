package api

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// Until its followers have fetched, a new leader's high watermark may be below acknowledged records, and a consumer would
// take it for the end of the partition. So a fetch waits for the high watermark, and then gets an error. If the followers
// stay away, the leader serves the records that it knows to be committed, but never says that a consumer has read them all.

// errFetchUnsettled is NOT_LEADER_OR_FOLLOWER, because Sarama and kafka-python report OFFSET_NOT_AVAILABLE to the application.
var errFetchUnsettled = fmt.Errorf("%w: the new leader does not know the high watermark yet", partition.ErrNotLeader)

// settleTime is how long a new leader withholds all records while its high watermark is stale.
const settleTime = 2 * time.Second

// checkSettled reports whether a partition's high watermark may be stale. It must precede reading that. Error:
// errFetchUnsettled, if the fetch should wait.
func (f *pendingFetch) checkSettled(p *partition.Partition) (stale bool, err error) {
	if f.acceptsStale {
		return false, nil
	}
	since, stale := partition.Leader{Partition: p}.UnsettledSince()
	if !stale || time.Since(since) >= settleTime {
		return stale, nil
	}
	if !f.awaitedSettle {
		f.unsettled = append(f.unsettled, p)
	}
	return true, errFetchUnsettled
}

// awaitSettled waits briefly for the partitions that checkSettled has found.
func (f *pendingFetch) awaitSettled(ctx context.Context) {
	f.pause()
	defer f.resume()
	ctx, cancel := context.WithTimeout(ctx, leaderWait)
	defer cancel()
	for _, p := range f.unsettled {
		_ = partition.Leader{Partition: p}.Settle(ctx) // the next read reports a failure
	}
	f.awaitedSettle, f.noWait = true, false
}
