package commit

import (
	"errors"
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
		synctest.Wait()
		if !admitted.Load() {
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

func TestAnUnloggedQueueHoldsFewLargeBatches(t *testing.T) {
	c, full := &Committer{o: Options{QueueBytes: 64 << 20}}, errors.New("it would wait")
	admit := func(n int) error { return c.Admit(n, func() error { return full }) }
	if err := admit(2 * unloggedLargeBytes); err != nil {
		t.Fatalf("a lone batch above the limit: %v", err)
	}
	if large, small := admit(LargeBatch), admit(LargeBatch-1); large != full || small != nil {
		t.Errorf("behind it, a large batch gets %v and a smaller one %v", large, small)
	}
	c.Release(2 * unloggedLargeBytes)
	if err := admit(LargeBatch); err != nil {
		t.Errorf("after its release: %v", err)
	}
}
