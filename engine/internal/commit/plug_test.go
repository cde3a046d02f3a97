package commit

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

// plugged runs a test of plugs. add queues a batch. flushed waits until the committer blocks, and checks its totals.
func plugged(t *testing.T, test func(c *Committer, add func(size int), flushed func(entries, groups uint64))) {
	synctest.Test(t, func(t *testing.T) {
		c, err := Start(Options{FS: newDisk(t), Dir: testDir, FileBytes: 2 * HeavyGroup, Files: 2, GroupBytes: minBudget,
			QueueBytes: minBudget, Target: newRecorder()}, 0)
		if err != nil {
			t.Fatal(err)
		}
		var next batch.Offset
		test(c, func(size int) {
			put(t, c, appendEntry(uint64(next), next, size))
			next++
		}, func(entries, groups uint64) {
			t.Helper()
			synctest.Wait()
			if n := c.Counts(); n.Entries != entries || n.Groups != groups {
				t.Errorf("%d entries in %d groups are flushed, want %d in %d", n.Entries, n.Groups, entries, groups)
			}
		})
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestBatchesOfARequestShareAFlush(t *testing.T) {
	plugged(t, func(c *Committer, add func(int), flushed func(entries, groups uint64)) {
		for request := range uint64(3) {
			p := c.Plug()
			for range 12 {
				add(100)
				flushed(12*request, request)
			}
			p.Unplug()
			flushed(12*(request+1), request+1)
		}
	})
}

func TestOverlappingRequestsDoNotStarveAGroup(t *testing.T) {
	plugged(t, func(c *Committer, add func(int), flushed func(entries, groups uint64)) {
		first, second := c.Plug(), c.Plug()
		add(100)
		flushed(0, 0)
		later := c.Plug()
		first.Unplug()
		flushed(0, 0)
		second.Unplug()
		flushed(1, 1)
		add(100)
		flushed(1, 1)
		later.Unplug()
		flushed(2, 2)
	})
}

func TestBlockedRequestDelaysOneGroup(t *testing.T) {
	plugged(t, func(c *Committer, add func(int), flushed func(entries, groups uint64)) {
		blocked := c.Plug()
		add(100)
		flushed(0, 0)
		time.Sleep(maxPlugTime)
		flushed(1, 1)
		add(100)
		flushed(2, 2)

		p := c.Plug()
		add(100)
		flushed(2, 2)
		blocked.Unplug() // must not count as p's
		flushed(2, 2)
		p.Unplug()
		flushed(3, 3)
	})
}

func TestHeavyGroupIgnoresPlugs(t *testing.T) {
	plugged(t, func(c *Committer, add func(int), flushed func(entries, groups uint64)) {
		defer c.Plug().Unplug()
		add(HeavyGroup)
		flushed(1, 1)
	})
}
