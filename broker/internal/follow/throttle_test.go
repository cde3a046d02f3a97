package follow

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

func TestThrottle(t *testing.T) {
	var th throttle
	now := time.Now()
	if rest := th.paid(now, 50, 1000); rest != 0 {
		t.Errorf("50 bytes of 1000 a second: %v", rest)
	}
	if rest := th.paid(now, 1050, 1000); rest != time.Second {
		t.Errorf("1100 bytes: %v", rest)
	}
	if rest := th.paid(now.Add(time.Hour), 10, 1000); rest != 0 {
		t.Errorf("what was not copied in an hour is still owed: %v", rest)
	}
	if rest := th.paid(now.Add(time.Hour), 1_000_000, 1); rest < time.Hour {
		t.Errorf("a million bytes of one a second: %v", rest)
	}
	if rest := th.paid(now.Add(time.Hour), 0, 1_000_000); rest > time.Second {
		t.Errorf("what is owed is paid at an older rate: %v", rest)
	}
}

// TestANewRateHoldsAtOnce: the rate that somebody has set may have been far too low, and partitions rest for days by it.
func TestANewRateHoldsAtOnce(t *testing.T) {
	for name, next := range map[string]int64{"none": -1, "a higher one": 1 << 30} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFollower(t, disk.NewMem())
				rate := int64(1)
				f.all.o.Node, f.all.o.Rate = 1, func(control.Partition) int64 { return rate }
				role := f.role
				role.PartitionEpoch, role.ISR = 1, []int32{2}
				f.of[1].SetRole(role)
				asked := func() (all []int32) {
					synctest.Wait() // who waits for a flush is told after it
					f.s.flushed()
					f.s.rested()
					for _, topic := range f.s.request().Topics {
						for _, p := range topic.Partitions {
							all = append(all, p.PartitionIndex)
						}
					}
					return all
				}
				asked()
				f.take(told(1, 5, 0, batchAt(0, 5)))
				if time.Sleep(2 * rateLook); asked() != nil {
					t.Error("it does not rest")
				}
				rate = next
				if time.Sleep(rateLook); !slices.Equal(asked(), []int32{1}) {
					t.Error("it rests by a rate that does not hold any more")
				}
				for at := range batch.Offset(3) {
					if f.take(told(1, 5, 0, batchAt(1+at, 5))); !slices.Equal(asked(), []int32{1}) {
						t.Error("it rests though nothing is owed")
					}
				}
			})
		})
	}
}

// TestThrottledCopiesAskForLittle: thousands of partitions that begin to be copied at once must not all get as much as one does that may.
func TestThrottledCopiesAskForLittle(t *testing.T) {
	f := newFollower(t, disk.NewMem())
	f.all.o.Partition, f.all.o.Node = 1<<20, 1
	f.all.o.Rate = func(control.Partition) int64 { return 1000 }
	next := f.role
	next.PartitionEpoch, next.ISR = 1, []int32{2}
	f.of[1].SetRole(next)
	for _, p := range f.s.request().Topics[0].Partitions {
		if want := []int32{1 << 20, slowBytes}[p.PartitionIndex]; p.PartitionMaxBytes != want {
			t.Errorf("of partition %d %d bytes are asked for, want %d", p.PartitionIndex, p.PartitionMaxBytes, want)
		}
	}
}
