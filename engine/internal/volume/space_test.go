package volume

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
)

// gauge is a file system that only has free space.
type gauge struct {
	disk.FS
	free atomic.Int64
}

func (g *gauge) Free(string) (int64, error) { return g.free.Load(), nil }

func withFree(free int64) (*Volume, *gauge) {
	g := &gauge{}
	g.free.Store(free)
	return New(Options{FS: g, Reserve: 1600, Now: time.Now, Logger: slog.New(slog.DiscardHandler)}), g
}

func TestEachUseLeavesItsPartOfTheReserve(t *testing.T) {
	for use, floor := range map[Use]int64{Records: 1600, Internal: 800, Reclaim: 400, Settings: 200, Metadata: 100} {
		v, _ := withFree(2000)
		if err := v.CheckSpace(2000-floor, use); err != nil {
			t.Errorf("use %d, down to %d: %v", use, floor, err)
		}
		if _, ok := v.TryClaim(2001-floor, use); ok || v.Full() {
			t.Errorf("use %d, optionally below %d: granted is %v, and full is %v", use, floor, ok, v.Full())
		}
		if err := v.CheckSpace(2001-floor, use); !errors.Is(err, fault.ErrFull) || !v.Full() {
			t.Errorf("use %d, below %d: %v, and full is %v", use, floor, err, v.Full())
		}
	}
	if v, _ := withFree(0); v.CheckSpace(1, Checkpoint) != nil {
		t.Error("a checkpoint was refused")
	}
}

// A claim that may not fit beside an allocation in progress waits for its outcome.
func TestClaimsSeeEachOther(t *testing.T) {
	for _, allocated := range []int64{0, 300} {
		synctest.Test(t, func(t *testing.T) {
			v, g := withFree(2000)
			release, err := v.Claim(300, Records)
			if err == nil {
				err = v.CheckSpace(100, Records)
			}
			if err != nil {
				t.Fatal(err)
			}
			second := make(chan error, 1)
			go func() { second <- v.CheckSpace(300, Records) }()
			synctest.Wait()
			if len(second) > 0 {
				t.Fatalf("the second claim has not waited: %v", <-second)
			}
			g.free.Add(-allocated)
			release()
			if err := <-second; errors.Is(err, fault.ErrFull) != (allocated > 0) {
				t.Errorf("after the first claim has taken %d bytes: %v", allocated, err)
			}
		})
	}
}
