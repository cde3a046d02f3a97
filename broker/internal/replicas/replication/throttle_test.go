package replication

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

func TestThrottle(t *testing.T) {
	var th Throttle
	now := time.Now()
	if wait := th.Charge(now, 50, 1000); wait != 0 {
		t.Errorf("50 bytes at 1000 B/s: %v", wait)
	}
	if wait := th.Charge(now, 1050, 1000); wait != time.Second {
		t.Errorf("1100 bytes: %v", wait)
	}
	if wait := th.Charge(now.Add(time.Hour), 10, 1000); wait != 0 {
		t.Errorf("debt remains after an idle hour: %v", wait)
	}
	if wait := th.Charge(now.Add(time.Hour), 1_000_000, 1); wait < time.Hour {
		t.Errorf("a million bytes at 1 B/s: %v", wait)
	}
	if wait := th.Charge(now.Add(time.Hour), 0, 1_000_000); wait > time.Second {
		t.Errorf("the debt is still charged at the old rate: %v", wait)
	}
}

// TestNewRateAppliesImmediately raises a rate that was so low that it delayed partitions by days.
func TestNewRateAppliesImmediately(t *testing.T) {
	for name, next := range map[string]int64{"none": -1, "a higher one": 1 << 30} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t, disk.NewMem())
				rate := int64(1)
				f.manager.shared.Node, f.manager.shared.Rate = 1, func(decisions.Partition) int64 { return rate }
				role := f.role
				role.PartitionEpoch, role.ISR = 1, []int32{2}
				f.partitions[1].SetRole(role)
				fetched := func() (all []int32) {
					synctest.Wait() // the notification follows shortly after the flush
					f.fetcher.acknowledgeFlushed()
					f.releaseDelayed()
					for _, topic := range f.fetcher.request().Topics {
						for _, p := range topic.Partitions {
							all = append(all, p.PartitionIndex)
						}
					}
					return all
				}
				fetched()
				f.apply(response(1, 5, 0, batchAt(0, 5)))
				time.Sleep(2 * rateCheckInterval)
				if fetched() != nil {
					t.Error("the replica is not throttled")
				}
				rate = next
				time.Sleep(rateCheckInterval)
				if !slices.Equal(fetched(), []int32{1}) {
					t.Error("the replica is still throttled at the old rate")
				}
				for at := range batch.Offset(3) {
					f.apply(response(1, 5, 0, batchAt(1+at, 5)))
					if !slices.Equal(fetched(), []int32{1}) {
						t.Error("the replica is throttled without a debt")
					}
				}
			})
		})
	}
}

// TestThrottledFetchesAreSmall checks the limit that keeps thousands of throttled partitions from each starting with a
// full response.
func TestThrottledFetchesAreSmall(t *testing.T) {
	f := newFollower(t, disk.NewMem())
	f.manager.shared.PartitionBytes, f.manager.shared.Node = 1<<20, 1
	f.manager.shared.Rate = func(decisions.Partition) int64 { return 1000 }
	next := f.role
	next.PartitionEpoch, next.ISR = 1, []int32{2}
	f.partitions[1].SetRole(next)
	for _, p := range f.fetcher.request().Topics[0].Partitions {
		if want := []int32{1 << 20, throttledBytes}[p.PartitionIndex]; p.PartitionMaxBytes != want {
			t.Errorf("partition %d has a limit of %d bytes, want %d", p.PartitionIndex, p.PartitionMaxBytes, want)
		}
	}
}

// A partition that grows faster than MoveRate must still catch up.
func TestMoveRateSparesNewRecords(t *testing.T) {
	f := newFollower(t, disk.NewMem())
	f.manager.shared.Node, f.manager.shared.MoveRate = 1, func(decisions.Partition) int64 { return 1 << 30 }
	f.manager.shared.Rate = func(decisions.Partition) int64 { return -1 }
	role := f.role
	role.PartitionEpoch, role.ISR = 1, []int32{2}
	f.partitions[1].SetRole(role)
	f.fetcher.request()
	core := f.fetcher.core
	r := core.replicas[decisions.Partition{Topic: topic, Index: 1}]
	f.apply(response(1, 5, 2, batchAt(0, 5)))
	if core.rate(r) < 0 {
		t.Error("the backlog is not throttled")
	}
	f.apply(response(1, 5, 100, batchAt(1, 5)))
	if core.rate(r) >= 0 {
		t.Error("records that arrived during the copy are throttled")
	}
}
