package engine

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/engine/timing"
)

// Engine.Stats collects the statistics of all components. The smaller methods after it return single values more cheaply.

// Stats holds counters since Open, which only grow, and current sizes.
type Stats struct {
	Logged, Unlogged Committed // Fsync logs; the others
	QueueLimitBytes  int64     // for each committer; Append waits beyond it

	BehindBytes, BehindLimitBytes int64 // acknowledged but not yet in segments; commits wait beyond the limit
	ReplayBytes                   int64 // commit-log bytes since the last checkpoint, which crash recovery would read
	CommitRoomBytes               int64 // free commit-log bytes; without any, commits wait for a checkpoint

	BehindBusy time.Duration // time that the one write-behind goroutine has spent writing

	// These parts of Logged.Bytes were written only to the segments, by direct I/O and through the page cache respectively.
	DirectBytes, BufferedOnceBytes int64

	Decisions  Decisions
	Disk       DiskStatus
	Background []Background // one for each kind of background I/O

	SmallCacheUsed, LargeCacheUsed int64 // bytes of memory that the tail caches hold
	CachedReads, FileReads         int64 // nonempty results of Log.Read, from those caches and from segments

	Logs, Segments, Sealed int
	SegmentBytes           int64 // in the segments of open logs, excluding indexes and preallocated space

	ClockJump time.Duration // how far the wall clock is ahead of the time that retention has accepted; negative if behind

	// SetAsideBytes is the size of all copies in set-aside/. LastCopies counts those in the state LastCopy.
	SetAsideBytes int64
	LastCopies    int

	Checkpoints    int64
	LastCheckpoint time.Time // zero if none since Open

	Compactions                int64         // compaction rounds, each of one log
	CompactedIn, CompactedOut  int64         // bytes read and kept
	CompactedRecords           int64         // records removed
	CompactionBacklogBytes     int64         // dirty bytes of the logs whose compaction is due or running
	CompactionBacklogAge       time.Duration // the longest that one of them has been due
	Scrubs, ScrubbedBytes      int64         // complete passes, and bytes read
	Damaged                    int           // known corrupt ranges, which are not served
	Repaired                   int64         // corrupt ranges that Log.Repair has restored
	FullRefusals               int64         // appends rejected with ErrFull
	ScarceRefusals             int64         // appends rejected with ErrResourceExhausted
	FreeBytes, ReserveBytes    int64         // free space of the file system, or -1 if unknown; Options.ReserveBytes
	CacheBytes, ScrubPerSecond int64         // Options.CacheBytes and Options.ScrubBytesPerSecond
	Failed                     bool          // whether the disk has failed (E4)
}

// Committed holds one committer's totals since Open, and its queue size.
type Committed struct {
	Groups, Batches, Bytes uint64
	// Flush holds the times to write and sync a group, or to write an unlogged group to the page cache.
	Flush       timing.Snapshot
	QueuedBytes int64
	Busy        time.Duration // time to flush and publish all groups, one at a time
}

func committed(c commit.Counts) Committed {
	return Committed{Groups: c.Groups, Batches: c.Entries, Bytes: c.Bytes, Flush: c.Flush, QueuedBytes: c.Queued, Busy: c.Busy}
}

// Decisions holds what the adaptive rules of the write path have decided.
type Decisions struct {
	GroupLimitBytes int64  // the size of a full group commit
	CommitFileBytes int64  // the size of the smallest commit-log file
	WriteOnceBytes  int64  // the smallest portion that the last group would have placed
	DelayedGroups   uint64 // group commits that waited for more batches, since Open
	WriteTwiceLimit int64  // the load in bytes per second that the disk can write twice; 0: none is known
	LinkedSyncs     bool   // each direct write is followed by its own sync; otherwise a group's syncs start together
}

// Background holds the totals of one kind of background I/O since Open.
type Background struct {
	Task  string
	Bytes int64
	// UrgentBytes is the part of Bytes that was not paced, because a resource was short or a caller waited.
	UrgentBytes int64
	// Delayed is how long the pacer has made the task wait.
	Delayed time.Duration
}

// Stats returns current statistics, at the cost of a lock for each log and one system call. Any goroutine may call it,
// even during Close.
func (e *Engine) Stats() Stats {
	logged := e.committer.Counts()
	s := Stats{
		Logged: committed(logged), Unlogged: committed(e.unlogged.Counts()), QueueLimitBytes: e.o.QueueBytes,
		BufferedOnceBytes: e.count.buffered.Load(), DirectBytes: e.count.direct.Load(),
		BehindLimitBytes: e.writeBehind.hard, ReplayBytes: logged.Uncovered, CommitRoomBytes: logged.Remaining,
		BehindBusy:  time.Duration(e.writeBehind.busy.Load()),
		Checkpoints: e.count.checkpoints.Load(), Compactions: e.count.compactions.Load(),
		CompactedIn: e.count.cleanedIn.Load(), CompactedOut: e.count.cleanedOut.Load(), CompactedRecords: e.count.recordsCleaned.Load(),
		Scrubs: e.count.scrubs.Load(), ScrubbedBytes: e.count.scrubbed.Load(), Repaired: e.count.repaired.Load(),
		FullRefusals: e.count.refusedFull.Load(), ScarceRefusals: e.count.refusedExhausted.Load(),
		ReserveBytes: e.o.ReserveBytes, CacheBytes: max(e.o.CacheBytes, 0), ScrubPerSecond: e.o.ScrubBytesPerSecond,
		Failed: e.Err() != nil, SmallCacheUsed: e.cache.Used(), LargeCacheUsed: e.large.Used(),
		CachedReads: e.count.cachedReads.Load(), FileReads: e.count.fileReads.Load(),
		Disk: e.DiskStatus(),
		Decisions: Decisions{
			GroupLimitBytes: logged.GroupLimit, CommitFileBytes: logged.FileBytes, WriteOnceBytes: max(e.count.placedFrom.Load(), 0),
			DelayedGroups: logged.Delayed, WriteTwiceLimit: e.committer.Disk().TwiceLimit(), LinkedSyncs: logged.LinkedSyncs,
		},
	}

	s.ClockJump = e.Clock().Jump()
	for _, c := range e.Copies() {
		s.SetAsideBytes += c.Bytes
		if c.State == LastCopy {
			s.LastCopies++
		}
	}
	for t, x := range e.pacer.Totals() {
		s.Background = append(s.Background, Background{pace.Task(t).String(), x.Bytes, x.Urgent, x.Delayed})
	}
	if at := e.count.lastCheckpoint.Load(); at != 0 {
		s.LastCheckpoint = time.Unix(0, at)
	}

	e.writeBehind.mu.Lock()
	s.BehindBytes = e.writeBehind.bytes
	e.writeBehind.mu.Unlock()
	for _, l := range e.catalog.open() {
		s.Logs++
		l.segments.count(&s)
	}

	// An error only makes the free space unknown here. Handling a failed disk is left to the write path.
	var err error
	s.FreeBytes, err = e.o.FS.Free(e.o.Dir)
	if err != nil || s.FreeBytes == disk.Unlimited {
		s.FreeBytes = -1
	}
	return s
}

// count adds the log's segments and its compaction backlog to s.
func (x *segmentList) count(s *Stats) {
	l := x.l
	l.mu.Lock()
	defer l.mu.Unlock()
	if b := l.tasks.backlog; b.bytes > 0 {
		s.CompactionBacklogBytes += b.bytes
		s.CompactionBacklogAge = max(s.CompactionBacklogAge, l.e.vol.Elapsed()-b.since)
	}
	for _, p := range x.list {
		s.Segments++
		s.SegmentBytes += p.seg.Size()
		s.Damaged += len(p.outstanding())
		if p.seg.Sealed() {
			s.Sealed++
		}
	}
}

// Flushing returns how long the oldest disk operation that appends wait for has been running, or 0. It does no I/O.
func (e *Engine) Flushing() time.Duration { return max(e.committer.Busy(), e.allocWaits.Oldest()) }

// Commits returns Stats.Logged.Flush, and the bytes of both committers. Unlike Stats, it is cheap and never waits for a log
// or the disk.
func (e *Engine) Commits() (flushes timing.Snapshot, bytes uint64) {
	logged := e.committer.Counts()
	return logged.Flush, logged.Bytes + e.unlogged.Counts().Bytes
}

// Opened returns the number of open logs and the number of all logs.
func (e *Engine) Opened() (open, exist int) {
	e.catalog.mu.Lock()
	defer e.catalog.mu.Unlock()
	return len(e.catalog.logs), len(e.catalog.known)
}

// CorruptRanges returns the approximate number of known corrupt ranges. Deleted ranges count until the next retention
// check. It takes no lock.
func (e *Engine) CorruptRanges() int { return int(e.count.corrupt.Load()) }

// recountCorruption updates the count of corrupt ranges, and logs when the last one was deleted or dropped.
func (x *housekeeper) recountCorruption() {
	e := x.e
	var s Stats
	was := e.count.corrupt.Load()
	for _, l := range e.catalog.open() {
		l.segments.count(&s)
	}

	// If the count has changed meanwhile, this pass may have missed that change, so leave the count to the next one.
	updated := e.count.corrupt.CompareAndSwap(was, int64(s.Damaged))
	if updated && was > 0 && s.Damaged == 0 {
		e.o.Logger.Info("no corrupt records remain", "dir", e.o.Dir)
	}
}

// counters holds the values for Stats that no other component tracks.
type counters struct {
	checkpoints, lastCheckpoint        atomic.Int64 // lastCheckpoint is in Unix nanoseconds, or 0
	compactions, cleanedIn, cleanedOut atomic.Int64
	recordsCleaned, scrubs, scrubbed   atomic.Int64
	buffered, direct                   atomic.Int64 // bytes
	placedFrom                         atomic.Int64 // the threshold of the last group
	cachedReads, fileReads             atomic.Int64
	openSegments                       atomic.Int64
	refusedFull, refusedExhausted      atomic.Int64 // appends
	corrupt                            atomic.Int64 // corrupt ranges at the last retention check, plus those found since
	repaired                           atomic.Int64
}

// countRefusal counts an append that was rejected because a resource is exhausted.
func (c *counters) countRefusal(err error) {
	switch {
	case errors.Is(err, ErrFull):
		c.refusedFull.Add(1)
	case errors.Is(err, ErrResourceExhausted):
		c.refusedExhausted.Add(1)
	}
}
