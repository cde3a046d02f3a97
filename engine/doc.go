// Package engine stores logs of record batches on one disk, so that acknowledged data survives a process crash or a
// power loss. It deals in disks, files, offsets and batches, and knows nothing of sockets, topics, users or brokers.
//
// It does not compress, does not decide who may write (the caller passes the leader epoch), and guarantees nothing on a
// disk that acknowledges flushes falsely. It does not replicate, but provides the operations that replication needs
// (see Replicas).
//
//	e, err := engine.Open(ctx, engine.Options{Dir: "/var/lib/streambus"})
//	l, err := e.OpenLog("orders-0", engine.LogOptions{Observer: partition})
//	at, err := l.Append(b, epoch, owner) // offsets are stamped; not yet durable
//	// … partition.Flushed(end): everything below end is durable and may be acknowledged and read
//	span, err := l.Read(0, highWatermark, 1<<20)
//
// # The write path
//
// All logs share one write-ahead log, the commit log. Each group commit appends one frame to it.
//
//	caller's goroutine            committing goroutine            segment writer
//	 Append: cache or
//	  borrow the batch;
//	  check sequence and space,
//	  stamp offsets, queue  ───▶   take a group, write large
//	                                portions to their segments,
//	                                write one frame, sync all
//	                               make readable in memory,
//	                                Observer.Flushed       ───▶   when one log or all logs have enough
//	                                      …                        pending, or after a second: write it
//	                                                               to the segment (page cache)
//
// A log's batches in a group are its portion. A large portion is normally placed (write_place.go): written once, straight
// to its segment, by direct I/O if available. The frame then holds only its batch headers. Every other batch is in the
// frame, and reaches the disk a second time in two steps:
//
//	write-behind  The engine writes the batch from memory to its segment, in the page cache (write_behind.go). Until
//	              then the batch is pending. An operation that needs it in the file, such as a large read, a Trim or a
//	              Truncate, writes it at once. Logs without pending batches cost nothing.
//	write-back    The engine sends the segment's dirty pages to the disk (checkpoint_writeback.go).
//
// A checkpoint writes the pending batches, syncs the segments written since the last one, records their ends, and
// recycles commit-log files. Other goroutines seal rolled segments, compact logs, apply retention and scrub. One pacer
// (internal/pace) spreads all this background I/O over time.
//
// That describes an Fsync log. Interval and PageCache logs are unlogged: they bypass the commit log, and a second
// committer writes their batches to the segments and then reports them. Recovery keeps what reached the disk, up to the
// first incomplete batch.
//
// # The read path
//
// Log.Read tries an ordered list of sources (read.go).
//
// The newest batches are cached in memory (internal/tail): small ones so that tail reads need no system call, and those
// that bypassed the page cache so that they need no disk read. What no cache has is read into the engine's own memory,
// many ranges at once (read_cold.go, internal/cold). Group commits, cold reads and checkpoints use io_uring if it is
// available (Options.IO), but nothing requires it.
//
// FORMAT.md describes the files in a data directory.
//
// # Replicas
//
// Replication uses these methods of a Log:
//
//	Fence             rejects appends from older leader epochs
//	ReadAppended      also serves the batches that are not flushed yet, from memory (read_unflushed.go)
//	HeldEnd           is how far those may count towards a commit; LostHeld says that a crash may have lost some
//	Receive           appends the leader's batches unchanged; compaction on the leader may have left offset gaps
//	Truncate          removes the batches that the new leader does not have (log_truncate.go)
//	Restart           empties the log and starts it at an offset, such as a leader's start above its end
//	RestartWith       also adopts the leader's ProducerSnapshot
//	SetHighWatermark  bounds retention, compaction and snapshots
//	HighWatermark     is a lower bound of that after a restart (replica_watermark.go)
//	Suspect           says that recovery may have discarded acknowledged records (replica_watermark.go)
//	SetLeader         enables retention, which only a leader applies; a follower copies the leader's start (Trim)
//	SetUploaded       bounds retention and compaction of a tiered log (retention.go)
//	Repair, Salvage   restore corrupt ranges in place from other copies, and supply those (corruption.go)
//	View              yields a digest of the effective contents, for comparison with other replicas (replica_digest.go)
//	Erased            says which tombstones and markers compaction has removed (replica_erased.go)
//	BeginInitialSync  starts the initial sync of an empty replica, which could miss tombstones permanently if
//	                  its leader changed (replica_erased.go)
//
// Records that the broker removes without proof that another replica has them go to set-aside/ first
// (replica_setaside.go, internal/setaside).
//
// # Invariants
//
//	E1  Observer.Flushed(end) is called only after the frame of every batch below end, and every batch that
//	    those frames place, is flushed; in an unlogged log, after the batches are written to their segment.
//	    A segment of an Fsync log holds nothing unflushed, except one group's portion after the commit log
//	    has announced that the log places batches.
//	E2  Offsets are assigned without gaps, in commit-log order. (A follower keeps the leader's offsets.)
//	E3  Log.Read never returns anything at or above the flushed end. Only ReadAppended does.
//	E4  The first failed write or sync is final: no group begins, and nothing is acknowledged or retried, until
//	    Open recovers. Flushed data stays readable.
//	E5  A full disk is not a failure: space is reserved before a batch is accepted, so the whole batch is
//	    rejected (ErrFull). Nor is running out of file descriptors or memory (ErrResourceExhausted): the operation is
//	    rejected whole, or retried until it succeeds (internal/volume).
//	E6  After Open, each Fsync log holds at least every batch for which Flushed was called. (After a process
//	    crash without power loss, so do the other logs.) No log holds anything that was not appended, or has
//	    a gap that compaction did not make, here or on its leader.
//	E7  Wrong, unreadable and missing bytes of a segment are detected before they are served or compacted
//	    (segment.Sums.CheckCold has the exception), reported (ErrCorrupt), quarantined, and never truncated. They
//	    never fail the disk. Above the checkpoint the commit log is authoritative. A placed batch has no copy
//	    there, so recovery detects its corruption but does not repair it. A log whose directory is missing is
//	    corrupt as a whole (internal/recovery): it keeps its end offset and never appears empty.
//	E8  Whenever the power fails, data that Log.Trim, Truncate or compaction removed stays removed, and the rest is
//	    intact. A follower's Trim returns before it is durable, so a power cut may bring those records back.
//	E9  Log.Stable and Log.Aborted together show a read_committed consumer exactly the committed records
//	    (log_producers.go), even after a start from the segments alone.
//	E10 The bytes of a Span below a replica's high watermark never change, even after its Release, because a socket
//	    refers to the pages that sendfile has queued. Deletion leaves them intact, and a truncation below the high
//	    watermark works on a copy of the file. If that copy cannot be made, the truncation logs a warning and proceeds.
//	    Bytes in memory are valid until Release, and afterwards only if Span.Loan has approved them.
//	E11 If a log lacks a record that HeldEnd has covered, and no Truncate or Restart has removed it, the log is
//	    LostHeld or Suspect.
//
// # Lock order
//
// A mutex is held briefly and never across I/O. A goroutine holds at most two: the catalog's and a log's or the
// volume's; a log's staging mutex and that log's or the cache's; or a log's and one leaf (that of the commit queue, the
// write-behind queue, a work queue, a cache, the pacer or the volume). Under the race detector a third one panics
// (internal/lock). Longer work on a log takes an operation lock (internal/core, log_locks.go), and waits only for
// things to its right:
//
//	OpenLog, Drop ─▶ maintenance lock ─▶ segment-list lock ─▶ committer ─▶ checkpoint ─▶ write-behind lock ─▶ disk
//
// An Append that finds space takes no operation lock. Close, and any request for the exclusive lock (Truncate, Drop, a
// change of committer), interrupts the holder of the maintenance lock.
//
// A mutex in place of an operation lock would deadlock where a truncation waits for a checkpoint. The state snapshot
// has its own operation lock. Under the segment-list lock, appends that need space would wait for it.
//
// Types that share a log's mutex stay in package engine. Separate packages would have to export the log's internals to
// each other.
//
// Switching a log's durability moves it between committers, so Log.SetOptions waits until neither holds a batch. It
// first checkpoints that the log bypasses the commit log, which is true in both directions while nothing is in flight.
//
// # Time
//
// The wall clock is used only for timestamps, and for whatever is compared with them. Components take one Clock: Stamp
// dates what they write, and Age decides what they delete. After a jump, Age uses the earlier of the old and the new
// clock until the jump is accepted. Downtime is a jump too, so checkpoint.clock carries that state across restarts.
//
// A jump back may be a fault or a correction, so Stamp follows it. If the jump is undone, the Clock remembers which
// timestamps were too early, for the last eight such jumps. Only delete horizons and producer expiry, which clients do
// not see, count from the later of the two clocks.
//
// Never pass the engine a time with a monotonic reading: Go would compare that reading, and see no jump.
//
// # Pages that sockets refer to
//
// Nothing says when the kernel has released the pages that were handed to a socket (E10). So the cache gives up the
// pages that it has lent with vmsplice. A socket keeps whole huge pages, so a lent chunk also stays pinned until its
// client has acknowledged it and asked for more, and at most half of the chunks are on loan. The kernel zeroes the rest
// of a page that a truncation splits, so a deleted segment shrinks only by whole huge pages.
//
// # Direct writes
//
// The committer submits a group's direct writes and its frame together, to io_uring or else to several threads.
// Acknowledged producers occupy the CPUs at just that time, so each further wait would leave the disk idle.
//
// The aligned buffer of a direct write doubles as the cache, because the page cache does not have those bytes. It
// reaches twice as far back as its slowest recent reader. If slow readers pin all of it, or without O_DIRECT, portions
// go through the page cache.
//
// Only compaction and repairs write with RWF_DONTCACHE, because their writes are whole pages. Batches end anywhere, and
// each such write would wait for its first page.
//
// # Compaction
//
// A compaction normally amends the checkpoint with the state of its own log, because replay must not meet a compacted segment,
// and a whole checkpoint grows with the number of logs.
//
// Logs are compacted in the order in which they became due. An express lane takes small and internal ones meanwhile,
// because interrupting a large round would waste its key map.
//
// A follower's log may have offset gaps that its leader compacted. A checkpoint records that before the first gap is
// accepted. In every other log, a gap is corruption.
package engine
