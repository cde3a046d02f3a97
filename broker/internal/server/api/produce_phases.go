package api

import (
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/server/metrics"
)

// producePhases times a produce request. Its last batch ends each phase, so the number of clock reads does not depend on
// the number of batches.
//
//	began ── queue ──▶ dequeued ── flush ──▶ flushed ── replication ──▶ committed ── response ──▶ sent
type producePhases struct {
	began     time.Time
	unflushed atomic.Int32 // batches

	dequeued, flushed, committed time.Duration // since began
}

var _ partition.FlushWaiter = (*ack)(nil)

// Flushed implements partition.FlushWaiter. The committer calls it, so the group commit in progress is that of the batch.
// If the flush overtakes the append, only the split between the first two phases is inexact.
func (a *ack) Flushed() {
	if t := &a.p.phases; t.unflushed.Add(-1) == 0 {
		t.flushed = time.Since(t.began)
		t.dequeued = max(t.flushed-a.p.s.Topics.Flushing(), 0)
	}
}

// observe records the phases of a successful request whose response has just been sent.
func (t *producePhases) observe(to *metrics.ProducePhases) {
	if t.unflushed.Load() > 0 {
		// The followers' flushes have committed a batch before this broker's.
		t.dequeued, t.flushed = 0, 0
	}
	to.Queue.Observe(t.dequeued)
	to.Flush.Observe(t.flushed - t.dequeued)
	to.Replication.Observe(t.committed - t.flushed)
	to.Response.Observe(time.Since(t.began) - t.committed)
}
