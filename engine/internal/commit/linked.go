package commit

import (
	"time"

	"github.com/streambus/streambus/engine/disk"
)

// A group's syncs can start together when all of its writes have completed, so that they share the device's flushes. Or
// each can follow its own write in the kernel. That takes about one more flush, but the disk does not idle while the
// committer waits for a busy CPU, which takes about a millisecond. The disk's fastest flush decides.

// SyncEachWrite reports whether Target.Write should make its queued writes durable, instead of returning their syncs.
// Only the commit goroutine may call it.
func (c *Committer) SyncEachWrite() bool { return c.out.overlaps() && c.cheapFlushes.Load() }

func (c *Committer) observeFlush(took time.Duration) {
	if took < CheapFlush && c.out.overlaps() {
		c.cheapFlushes.Store(true)
	}
}

// probeFlush times the flush of an empty page at the first frame's position, because a bulk load has no group that is
// small enough to show the cost of a flush.
func (c *Committer) probeFlush() error {
	for i := 0; i < flushProbes && c.o.Placing && c.out.overlaps() && !c.cheapFlushes.Load(); i++ {
		begin := time.Now()
		if err := c.out.flush(c.cur, [][]byte{zeros[:disk.PageSize]}, c.cur.position(c.at), nil); err != nil {
			return err
		}
		c.observeFlush(time.Since(begin))
	}
	return nil
}
