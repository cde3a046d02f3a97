package partition

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

// TestDeposeFailsBlockedAppends checks that Depose rejects an append that a hung disk has blocked on the engine's full
// queue, and that its records never reach the log.
func TestDeposeFailsBlockedAppends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		hangs := false
		e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", CommitFileBytes: 1 << 20, CommitFiles: 2,
			ReserveBytes: -1, QueueBytes: 1, FS: disk.Inject(disk.NewMem(), func(op disk.Op, name string) error {
				if hangs && op == "sync" && strings.Contains(name, "/commit/") {
					<-release
				}
				return nil
			})})
		if err != nil {
			t.Fatal(err)
		}
		p, err := Open(e, "p-0", 3, engine.LogOptions{})
		if err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		hangs = true
		taken, rejected := newWaiter(), make(chan error, 1)
		if _, err := p.Append(records(1), nil, taken); err != nil {
			t.Fatal(err)
		}
		go func() {
			_, err := p.Append(records(1), nil, nil)
			rejected <- err
		}()
		synctest.Wait()
		if len(rejected) > 0 {
			t.Fatalf("the append did not block: %v", <-rejected)
		}
		Leader{p}.Depose()
		synctest.Wait()
		if len(rejected) == 0 {
			t.Error("Depose did not release the blocked append")
		}
		close(release)
		for _, err := range []error{<-rejected, <-taken.done} {
			if !errors.Is(err, ErrNotLeader) {
				t.Errorf("waiter got %v, want ErrNotLeader", err)
			}
		}
		if err := e.Close(); err != nil {
			t.Error(err)
		}
		if end := p.log.EndOffset(); end != 1 {
			t.Errorf("the log ends at %d", end)
		}
	})
}

// TestNewEpochFailsOldWaiters makes a broker leader again as the only ISR member, which commits its whole log at once.
// Waiters of the older epoch must still fail, or a coordinator would conclude that its leadership had continued.
func TestNewEpochFailsOldWaiters(t *testing.T) {
	p := openAs(t, leaderOfThree(5, 0, 1, 2))
	all, flushed := newWaiter(), newWaiter()
	if _, err := p.Append(records(1), nil, all); err != nil {
		t.Fatal(err)
	}
	if _, err := p.AppendLocal(records(1), nil, flushed); err != nil {
		t.Fatal(err)
	}
	if err := flushed.wait(t); err != nil {
		t.Fatal(err)
	}
	again := leaderOfThree(7, 3, 1)
	again.MinISR = 1
	p.step(RoleChanged{Role: again, End: 2, Flushed: 2, Now: noon}, nil)
	if err := all.wait(t); !errors.Is(err, ErrNotLeader) || p.HighWatermark() != 2 {
		t.Errorf("waiter got %v; the high watermark is %d", err, p.HighWatermark())
	}
}
