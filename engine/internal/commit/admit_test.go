package commit

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

// Small batches refill the queue after every flush, so it never has room for the large one.
func TestLargeBatchIsAdmittedUnderSteadyLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const queueBytes, large = 256 << 10, 40 << 10
		r := newRecorder()
		r.gate = make(chan struct{})
		c := StartUnlogged(Options{GroupBytes: 8 << 10, QueueBytes: queueBytes, Target: r})
		refill := func() {
			e := appendEntry(1, 0, 1000)
			for synctest.Wait(); c.Counts().Queued+int64(len(e.Batch)) <= queueBytes; {
				put(t, c, e)
			}
		}
		refill()
		var admitted atomic.Bool
		go func() { admitted.Store(c.Admit(large, keepWaiting) == nil) }()
		for range 20 { // they free four times its size
			refill()
			r.gate <- struct{}{}
			r.gate <- struct{}{}
		}
		if synctest.Wait(); !admitted.Load() {
			t.Error("the large batch is still waiting")
		}
		close(r.gate)
		if err := c.Close(); err != nil {
			t.Fatal(err)
		}
		if got := c.Counts().Queued; admitted.Load() && got != large {
			t.Errorf("%d bytes are queued, want the %d of the admitted batch", got, large)
		}
	})
}
