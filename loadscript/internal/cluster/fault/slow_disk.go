package fault

import (
	"context"
	"slices"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// slowDisks delays the targets' writes and flushes, or pauses their disks in turn.
func (s *activeFault) slowDisks(ctx context.Context) error {
	addrs := s.targets.addrs()
	return failpoint{
		set: func(ctx context.Context, c Control, addr string, f *plan.Fault) (heal, error) {
			if f.Pause == 0 {
				return c.Disk(ctx, addr, f.Delay, false)
			}
			offset := f.Period / time.Duration(len(addrs)) * time.Duration(slices.Index(addrs, addr))
			return startPauses(ctx, c, addr, f, offset), nil
		},
		effect:   "%s writes and flushes were slow",
		noEffect: "nothing was written during the fault",
	}.apply(s, ctx)
}

// startPauses pauses a broker's disk after offset, and then once in each period, until it is healed.
func startPauses(ctx context.Context, c Control, addr string, f *plan.Fault, offset time.Duration) heal {
	// Only healing ends the pauses, so that no cancellation leaves the disk paused.
	ctx = context.WithoutCancel(ctx)
	stop, stopped := make(chan struct{}), make(chan struct{})
	wait := func(d time.Duration) bool {
		select {
		case <-time.After(d):
			return true
		case <-stop:
			return false
		}
	}

	var affected int64
	var exited bool
	var err error
	go func() {
		defer close(stopped)
		for next := time.Now().Add(offset); err == nil && wait(time.Until(next)); {
			var n int64
			n, err = pauseDisk(ctx, c, addr, func() { wait(f.Pause) })
			affected, exited = affected+max(n, 0), exited || n < 0
			// A broker that was slow to respond skips the pauses that it has missed.
			next = next.Add(time.Since(next).Truncate(f.Period) + f.Period)
		}
	}()
	return func(context.Context) (int64, error) {
		close(stop)
		<-stopped
		if exited && affected == 0 {
			return -1, err
		}
		return affected, err
	}
}

// pauseDisk holds a broker's writes and flushes while wait runs. It returns their number, or -1 if the broker is down. A
// pause is the longest delay, because healing a delay releases the operations that wait for it.
func pauseDisk(ctx context.Context, c Control, addr string, wait func()) (affected int64, err error) {
	resume, err := c.Disk(ctx, addr, plan.MaxDiskDelay, false)
	if err != nil && c.Down(addr) {
		return -1, nil
	} else if err != nil {
		return 0, err
	}
	wait()
	return resume(ctx)
}
