package api

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
)

// fetchWaiter registers a long-polling fetch with its partitions. A connection has one for all its fetches, which its
// writer finishes one at a time. A late wake-up for an earlier fetch only causes an extra read.
type fetchWaiter struct {
	reader  *partition.Reader
	watched []*partition.Partition
	timer   *time.Timer // created on first use; stopped between waits
}

// waker returns the Reader that partitions and tiered storage wake to end a wait.
func (x *fetchWaiter) waker() *partition.Reader {
	if x.reader == nil {
		x.reader = partition.NewReader()
	}
	return x.reader
}

// watch registers for p's high watermark to pass high. It returns false if it already has.
func (x *fetchWaiter) watch(p *partition.Partition, high batch.Offset) bool {
	if !p.Await(x.waker(), high) {
		return false
	}
	x.watched = append(x.watched, p)
	return true
}

// wait waits until a watched partition has new records, or other is signaled. more is false on timeout, shutdown or
// preemption.
func (x *fetchWaiter) wait(ctx context.Context, left time.Duration, other, draining, preempted <-chan struct{}) (more bool, err error) {
	var woken chan struct{} // nil if no partition is watched
	if len(x.watched) > 0 {
		woken = x.reader.C
	}
	if x.timer == nil {
		x.timer = time.NewTimer(left)
	} else {
		x.timer.Reset(left)
	}
	defer x.timer.Stop()

	select {
	case <-woken:
		return true, nil
	case <-other:
		return true, nil
	case <-x.timer.C:
		return false, nil
	case <-draining:
		return false, nil
	case <-preempted:
		return false, nil
	case <-ctx.Done():
		return false, fmt.Errorf("fetch: %w", context.Cause(ctx))
	}
}

// unwatchAll cancels all registrations.
func (x *fetchWaiter) unwatchAll() {
	for _, p := range x.watched {
		p.CancelAwait(x.reader)
	}
	clear(x.watched)
	x.watched = x.watched[:0]
	if cap(x.watched) > maxPooled {
		x.watched = nil
	}
}
