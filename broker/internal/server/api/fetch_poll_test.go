package api

import (
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// The first row of pollState's table that applies to a read gives the next state.
func TestStateAfterRead(t *testing.T) {
	f := &pendingFetch{maxBytes: 100}
	f.req.MinBytes = 10
	left := time.Second

	// Each step changes the fetch that the step before it has left, so the later conditions must take precedence.
	for _, step := range []struct {
		name   string
		change func()
		want   pollState
	}{
		{"no records", func() {}, pollAwaitRecords},
		{"too few bytes", func() { f.spans.bytes = 9 }, pollAwaitRecords},
		{"unread bytes reach MinBytes", func() { f.unread = 1 }, pollDone},
		{"MinBytes exceeds the response's limit", func() { f.unread, f.maxBytes = 0, 9 }, pollDone},
		{"remote records, and no download", func() { f.maxBytes, f.heap.held = 100, 9 }, pollDone},
		{"remote records, and a download", func() { f.downloading = true }, pollAwaitRecords},
		{"some records, but no memory for more", func() { f.heap.lacking = 1 }, pollAwaitRecords},
		{"the time is up", func() { left = 0 }, pollDone},
		{"a new error", func() { left, f.noWait = time.Second, true }, pollDone},
		{"no records, and no memory", func() { f.spans.bytes, left = 0, 0 }, pollAwaitMemory},
		{"an offset out of range", func() { f.outOfRange = make([]leadership, 1) }, pollConfirmLeadership},
		{"a stale high watermark", func() { f.staleHighWatermarks = make([]*partition.Partition, 1) }, pollAwaitHighWatermark},
		{"stale metadata", func() { f.leadershipWait = leadershipWaitDue }, pollAwaitLeadership},
		{"the wait for leadership is over", func() { f.leadershipWait = leadershipWaitOver }, pollAwaitHighWatermark},
	} {
		step.change()
		if got := f.stateAfterRead(left); got != step.want {
			t.Errorf("%s: state %d, want %d", step.name, got, step.want)
		}
	}
}
