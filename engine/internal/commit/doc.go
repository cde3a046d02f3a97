// Package commit implements the commit log, the write-ahead log of one disk. With group commit, one contiguous write
// and one flush make the batches of all partitions durable together. The package handles frames, files and groups. It
// leaves the meaning of batches and the durability of segments to the engine, which it calls through Target.
//
// A batch is either stored in its frame or placed. The engine writes a placed batch directly to its segment, the frame
// holds only the batch header, and the segment is synced together with the frame.
//
// Only recovery and the offline tools read the commit log. The engine writes a batch that is stored in a frame to
// its segment later, from memory.
//
// # A group commit
//
// A producer's goroutine calls Admit, which reserves space in the queue and so applies backpressure, and then
// Enqueue. The commit goroutine (Committer.run) repeats these steps:
//
//  1. next waits for entries and for open plugs (plug.go), and grouper.take chooses the group (group.go).
//  2. commit calls Target.Write, which may start to place batches.
//  3. commitFrame rotates to the next file if necessary. It writes the frame and syncs it together with the placed
//     batches (writer.go), and Target.Confirm checks the placed writes. The group is now durable.
//  4. observe passes the flush time to the rules that size groups (group.go), delay them (spacing.go), and share the
//     disk with background writes (burst.go).
//  5. publish calls Target.Flushed, which acknowledges the batches, and frees their space in the queue.
//  6. awaitDelay may wait for a larger next group.
//
// Entries that arrive during these steps form the next group. Meanwhile the supply (supply.go) prepares the next
// file, and recycles the files that a checkpoint (checkpoint.go) covers. Old frames that no new ones overwrite are
// wiped (wipe.go). The thresholds of all rules are in tuning.go.
//
// frame.go describes the format of files, frames and marks.
//
// # Invariants
//
//	C1  At most one flush is in flight. When a frame is written, all earlier frames are durable, and its durable
//	    field says so.
//	C2  An invalid frame that precedes a valid one, or lies below the durable of a later frame or mark, is therefore
//	    corruption. An invalid frame that ends the log is an unacknowledged torn write. The two are never confused.
//	C3  An entry is reported as flushed only after its frame, and every batch that the frame places, is flushed.
//	    An unlogged Committer reports it after Target.Write.
//	C4  The first error is final: after it, no group begins, and nothing is retried or reported as flushed.
//	C5  A file is recycled only after a checkpoint that covers all of it is durable.
//	C6  A mark never becomes false: it is written where this generation has no frame yet (but see C8), after
//	    everything below its durable is flushed, and LSNs only increase while a file is in use.
//	C7  By C1, only the last frame can place batches that are not durable, and only if no mark follows it.
//	C8  A frame is written concurrently with the batches that it places. If one of those writes is refused, the frame
//	    counts as torn, and is overwritten by one that holds these batches, or by the mark that leads to it.
//	C9  Zeros are written only to the prepared file, and are synced before the committer uses it.
//	C10 No file holds a frame for more than a day, if checkpoints succeed.
package commit
