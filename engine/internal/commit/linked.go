package commit

// SyncEachWrite reports whether Target.Write should make its queued writes durable, instead of returning their syncs.
// Only the commit goroutine may call it.
//
// A group's syncs can start together when all of its writes have completed, so that they share the device's flushes. Or
// each can follow its own write in the kernel. That takes about one more flush, but the disk does not idle while the
// committer waits for a busy CPU, which takes about a millisecond. The disk's fastest flush decides. On a fast disk, linked
// syncs give 16 producers of 64 KB batches a tenth more throughput.
func (c *Committer) SyncEachWrite() bool { return c.out.overlaps() && c.model.Fastest() < CheapFlush }
