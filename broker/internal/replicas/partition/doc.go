// Package partition implements one replica of a partition: the high watermark, ISR proposals, and the producers,
// consumers and followers that wait for them.
//
// The engine stores the log, checks producer sequences and assigns offsets, and package api speaks the protocol. This
// package knows neither topic names nor sockets.
//
// # The path of an append
//
//  1. On the leader, Partition.append passes the batch to the engine, which assigns its offsets. It queues the
//     producer's Waiter, and returns without waiting for the disk.
//  2. Followers may read the batch at once. Partition.append wakes their waiting fetches (replication.Session), which
//     call Leader.ReadForFollower.
//  3. Meanwhile the engine flushes the batch, and calls observer.Flushed. That completes an acks=1 waiter.
//  4. Each follower appends the batch (Follower.Receive). Once it has flushed the batch, it fetches from the offset
//     after it. That fetch is its acknowledgement, and the leader passes it to Leader.RecordFetch. A follower whose
//     flushes lag sends a receipt first, which says that it holds the batch in memory.
//  5. After each flush and each fetch, Core.committable computes the high watermark from those ends (P1).
//     Partition.step then completes the acks=all waiters that it has reached, and wakes the consumers.
//
// A new leader does not know which of the records that it inherited were acknowledged. It is "settled" once its high
// watermark has reached the end of those records.
//
// # Files
//
//	core.go          Core: a pure state machine, Step(event) -> effects, without clock, lock or goroutine
//	commit.go        the commit rule; pure
//	demotion.go      which demoted followers the ISR can spare; pure
//	replicated.go    how far every replica has the log, and so which tombstones compaction may remove
//	role.go          Role: the partition's state in the metadata, from this broker's point of view
//	membership.go    since which leader epoch this replica has been in the ISR; pure
//	gap.go           the placeholder batch for a compacted log that ends without a record; pure
//	position.go      divergence checks between a follower's log and the leader's
//	receive.go       which of a leader's batches a follower appends; pure
//	committed.go     which committed records a follower must not truncate, and whether a leader has them; pure
//	partition.go     Partition: the shell, which owns the log, calls Step under its lock and notifies waiters
//	waiters.go       appends that wait for acknowledgement
//	reader.go        fetches that wait for records
//	leader.go        Leader: the operations of a leader, and when its high watermark has settled or stalled; also
//	  progress.go      what was sent to a follower beyond its acknowledgements; pure
//	  transfer.go      leadership transfer
//	  mirror.go        appending another cluster's batches
//	  verification.go  transaction verification (KIP-890)
//	follower.go      Follower: the operations of a follower
//	journal.go       synchronous writes and replay, for internal topics
//	leadership.go    Leadership: a coordinator's log, fenced to one leader epoch
//	tiered.go        the log start offset of a tiered partition, and its check at an election
//	refill.go        Refill: replacing a new leader's compacted log with its copy in tiered storage
//	unflushed.go     the operations that wait for the flush of committed records
//	trim.go          advancing the log start offset
//	traffic.go       client traffic counters
//	key.go           the partition of a group ID or transactional ID
//
// # Invariants
//
//	P1  The high watermark never passes what all in-sync replicas hold, nor what all but one have flushed. That one
//	    counts only with Core.mayHold: the others are then at least two and min ISR, and in two racks if the ISR is. With
//	    one replica the high watermark is the leader's flushed end. It decreases only when the log is truncated or
//	    emptied. After a restart of the broker it resumes from the engine's checkpoint, a lower bound.
//	P2  A waiter for offset o succeeds only when the high watermark has reached o, or with acks=1 the leader's flushed
//	    end. It fails only when the partition has failed or is closed, or this broker no longer leads in its epoch.
//	    Each waiter completes once. Concurrent steps may complete their waiters in any order.
//	P3  Failed fails every queued waiter. After it, the core counts no flush and commits nothing.
//	P4  Consumers see only records below the high watermark, on the leader and on followers.
//	P5  Once a leadership transfer starts, the leader acknowledges nothing above the high watermark, not even with
//	    acks=1, until a later partition epoch confirms that it still leads. So the new leader has every acknowledged
//	    record, however late the controller elects it.
//	P6  Records are acknowledged in the epoch in which they were appended, or not at all.
//	P7  Followers may read what the leader has not flushed, and may acknowledge it first. A leader that loses such records
//	    never leads in that epoch again (decisions, C4). If they are committed, the next leader has them (C11). Otherwise
//	    the divergence check of the next epoch truncates them, unless a follower that has them becomes the leader.
//	P8  A demotion leaves the ISR at least min ISR members, at least two, and two racks if it had them. When it
//	    has fewer, the demoted follower rejoins.
//	P9  Compaction removes a tombstone or marker only with a full ISR, or after every replica has acknowledged it.
//	    Either may be outdated by a replica that was just added,
//	    or has lost what it held, which engine.Erased protects.
//	P10 A replica counts as holding only what engine.Log.HeldEnd has returned, so after a crash it knows that it may lack
//	    committed records. Retention, compaction, snapshots and uploads stop at its flushed end.
//
// # Locks
//
// Partition.mu guards the core and the waiters. Its holder does no I/O, no blocking channel operation, and no call into
// the engine except SetHighWatermark, SetReplicatedEnd and AllowHolding, which only store a value. FlushWaiter.Flushed
// runs under it. Waiter.Done runs after it is released, on the goroutine that delivered the event. That is often an engine
// goroutine, so a Waiter must not block either.
//
// verifications.mu is held across appends of transactional records and markers. It is taken after Partition.mirroring,
// and before all other locks of an append.
package partition
