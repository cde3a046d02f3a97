// Package engine stores logs of record batches on one disk so that what was acknowledged survives a crash of the process or
// a loss of power. It knows disks, files, offsets and batches; it knows no socket, topic, user, message or broker.
//
// It does not compress or decompress, does not decide who may write (the caller passes the leader epoch) and gives no promise for a disk that
// lies about a flush. It does not replicate either, but has what that needs of a log (below).
//
//	e, err := engine.Open(ctx, engine.Options{Dir: "/var/lib/streambus"})
//	l, err := e.OpenLog("orders-0", engine.LogOptions{Observer: partition})
//	at, err := l.Append(b, epoch, frame) // offsets are stamped; not yet durable
//	// … partition.Flushed(end): everything below end is durable and may be acknowledged and read
//	span, err := l.Read(0, highWatermark, 1<<20)
//
// # Life of an append
//
//	caller's goroutine            committing goroutine            segment goroutine
//	 Append: a small batch is
//	  copied to the cache;
//	  sequence, room, stamp
//	  offset, queue         ───▶   take a group, write large
//	                                shares to their segments,
//	                                write one frame, sync all
//	                               make readable in memory,
//	                                Observer.Flushed       ───▶   when there is much of a log, or much in all, or a second has
//	                                      …                        passed: write all of it to its segment (page cache)
//	checkpoint goroutine: write what is behind, fdatasync the segments written since the last time, write the checkpoint, recycle
//	 commit-log files
//	caretaker: seal segments that were rolled, compact logs that are due; retention; the scrubber
//
// A log's large share of a group is placed (place.go): written once, straight to its segment, by direct I/O where that is available. The frame
// holds only its batch headers. Every other batch is in the frame.
//
// Between the flush and the write to its segment such a batch is behind (behind.go): the commit log has it, and memory. Who needs it in
// the file (a reader of much, a checkpoint, Trim, Cut) has it written first. Only logs with something behind cost anything.
//
// That is an Fsync log. One that is Interval or PageCache goes past the commit log: its batches are written to their segments by
// a goroutine of their own and reported then. Recovery takes of it what the page cache saved, up to the first batch that is not whole.
//
// The newest batches are kept in memory (internal/tail): small ones so that reading at the end of a log needs no system call, and those
// that bypassed the page cache so that it needs no disk read. Group commits, cold reads and checkpoints use io_uring where it is granted
// (Options.IO); nothing depends on it.
//
// What a data directory holds stands in FORMAT.md.
//
// # Replicas
//
// Replica is a log as the brokers of a cluster use it, of which each has a copy:
//
//	Fence      appends of older leaders are refused from now on
//	Read       a follower reads what the leader is flushing, from memory (sendable.go)
//	Receive    a follower takes batches as its leader has them. Offsets may be missing, which were compacted away there
//	Log.Cut    what the new leader does not have goes
//	Restart    the log is emptied and begins at an offset: where the leader's does, if that is above its end. RestartWith
//	           also takes over the leader's ProducerSnapshot
//	Committed  all below is on the replicas, and will never be cut off. Retention, compaction and recaps go no further. It is
//	           checkpointed, and HighWatermark is a lower bound after a restart (watermarks.go)
//	Leads      only a leader lets records go by its own clock; a follower lets go what its leader has (Trim)
//	Begin      a copy has nothing yet. With another leader than that which it began with it may lack tombstones for ever (half.go)
//
// # Invariants
//
//	E1  Observer.Flushed(end) is called only when the frame of every batch below end, and every batch that such a frame places, is flushed;
//	    in a log that is not Fsync, when the batch is written to its segment. A segment of an Fsync log holds nothing unflushed, except
//	    one group's share after the commit log has announced that the log places batches.
//	E2  Offsets are given without gaps, in the order of the commit log. (A copy has those that it was given.)
//	E3  Log.Read never returns anything at or above the flushed end. Only Replica.Read does.
//	E4  The first failed write or sync is final: nothing is flushed, acknowledged or retried after it, until Open recovers.
//	    Reads of what was flushed go on.
//	E5  A full disk is not a failure: room is reserved before a batch is taken, so it is refused whole (ErrFull). Nor is a lack of
//	    descriptors or memory (ErrScarce): what waits for some is refused whole, or tried again until it is done (internal/volume).
//	E6  After Open, each Fsync log holds at least every batch for which Flushed was called, and no log anything that was not appended
//	    or has a gap that compaction did not make, here or in the log that it is a copy of. (After the end of the process alone, the
//	    others hold them too.)
//	E7  Damage below the checkpoint is found before it is served (segment.Sums says what escapes), reported (ErrCorrupt), and never cut
//	    off. Above it the commit log is the truth. A placed batch has no second copy there, so its damage is found and not repaired.
//	    A log without its folder is damaged as a whole (internal/recovery): known, with its end, and never taken for an empty one.
//	E8  What Trim, Cut and compaction take away stays away, and what they leave is as it was, whenever the power goes.
//	E9  What Log.Stable and Log.Aborted say together shows a consumer of committed records all of them and no other (transactions.go),
//	    also after a start that knows nothing but the segments.
//
// # Who waits for whom
//
// A mutex is held for a moment, never across I/O, and at most two at once: a log's, or the catalog's and a log's; under a log's one leaf (the
// commit queue's, behind's, an agenda's, the volume's). Under the race detector a third one panics (internal/lock). Who works on a log for
// longer has a lane (internal/core, lanes.go), and waits for others only to the right:
//
//	OpenLog, Drop ─▶ Care ─▶ Turn ─▶ the committer ─▶ a checkpoint ─▶ Pen ─▶ the disk
//
// An Append that finds room has no lane. Who wants a log alone (Cut, Drop, a change of the committer) calls off whoever has Care, and so does Close.
package engine
