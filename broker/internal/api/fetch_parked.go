package api

import (
	"context"
	"fmt"
	"time"

	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine/batch"
)

// parked is a fetch that waits for records, on the partitions that will tell its reader of them. A connection has one for all its
// fetches, which its writer finishes one at a time. A late wake-up for an earlier fetch only makes this one read again.
type parked struct {
	reader *partition.Reader
	at     []*partition.Partition
	timer  *time.Timer // stopped between waits; nil: never needed
}

// on has a partition tell of what it has above a high watermark; false: it has more already.
func (x *parked) on(p *partition.Partition, high batch.Offset) bool {
	if x.reader == nil {
		x.reader = partition.NewReader()
	}
	if !p.Await(x.reader, high) {
		return false
	}
	x.at = append(x.at, p)
	return true
}

// wait waits until one of the partitions has more. more is false when time is up or the broker goes down.
func (x *parked) wait(ctx context.Context, left time.Duration, draining <-chan struct{}) (more bool, err error) {
	var woken chan struct{} // nil if no partition was waited on
	if len(x.at) > 0 {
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
	case <-x.timer.C:
		return false, nil
	case <-draining:
		return false, nil
	case <-ctx.Done():
		return false, fmt.Errorf("fetch: %w", context.Cause(ctx))
	}
}

// leave has no partition tell the reader any more.
func (x *parked) leave() {
	for _, p := range x.at {
		p.CancelAwait(x.reader)
	}
	clear(x.at)
	if x.at = x.at[:0]; cap(x.at) > mostRoom {
		x.at = nil
	}
}
