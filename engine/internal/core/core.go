// Package core tracks one log's offsets, its operation locks, and whether it accepts appends. It is pure: no clock, no
// I/O, no mutex. The owner of a State guards it, and waits when a lock cannot be acquired.
//
// The offsets satisfy Start <= Written <= Flushed <= Next, and Notified <= Flushed. Each step in a batch's life
// advances one of them:
//
//	Assign ─▶ the commit log ─▶ Flush ─▶ Notify ─▶ Write
//
// Operation locks cover work that takes too long for the log's mutex. Their holder holds no mutex, and waits only in
// this order:
//
//	MaintenanceLock ─▶ SegmentListLock ─▶ the committer ─▶ a checkpoint ─▶ WriteBehindLock ─▶ the disk
package core

import (
	"fmt"

	"github.com/streambus/streambus/engine/batch"
)

// Locks is a set of operation locks.
type Locks uint8

// The operation locks. Accessing one of the log's files by name requires one of the first three.
const (
	MaintenanceLock Locks = 1 << iota // rolled segments are read, sealed or compacted; yields to a request for exclusive access
	SegmentListLock                   // files are created, extended or deleted, and the segment list changes
	SnapshotLock                      // the state snapshot is written
	WriteBehindLock                   // the write-behind queue is written to its segments

	exclusiveLocks = MaintenanceLock | SegmentListLock
)

// Blocked is the set of reasons why appends are blocked; it is 0 if they are allowed.
type Blocked uint8

// The reasons why appends are blocked.
const (
	Closed          Blocked = 1 << iota // permanently
	Paused                              // briefly, by the holder of SegmentListLock
	NeedsCheckpoint                     // until the next checkpoint: a crash before it would restore truncated records
	Dropped                             // the directory is being removed or handed over, and no more locks are granted
)

// State is the state of one log. Callers read its offsets directly and change them through its methods.
type State struct {
	Start    batch.Offset // the log start offset
	Written  batch.Offset // the segments hold all records below this offset
	Flushed  batch.Offset // readers may see records below this offset (E1, E3)
	Notified batch.Offset // the observer has been notified up to this offset
	Next     batch.Offset // the offset of the next record
	Resets   int          // number of calls to Reset; an offset may refer to a different record after each

	trims     int // trims in flight through the commit log
	exclusive int // callers that wait for or hold exclusive access
	held      Locks
	blocked   Blocked
}

// New returns the state of a log that holds [start, end).
func New(start, end batch.Offset) State {
	return State{Start: start, Written: end, Flushed: end, Notified: end, Next: end}
}

// check runs for every batch, so it must stay small enough to be inlined.
func (s *State) check() {
	if s.Start > s.Written || s.Written > s.Flushed || s.Flushed > s.Next || s.Notified > s.Flushed {
		panicOutOfOrder(s)
	}
}

//go:noinline
func panicOutOfOrder(s *State) { panic(fmt.Sprintf("log offsets are out of order: %+v", *s)) }

// Blocked returns the reasons why appends are blocked.
func (s *State) Blocked() Blocked { return s.blocked }

// Closed reports whether the log is closed.
func (s *State) Closed() bool { return s.blocked&Closed != 0 }

// Close blocks appends permanently. Appends in flight continue.
func (s *State) Close() { s.blocked |= Closed }

// Assign records that all offsets below next have been assigned (E2).
func (s *State) Assign(next batch.Offset) { s.Next = next }

// Flush records that all offsets below end are as durable as the log's settings promise.
func (s *State) Flush(end batch.Offset) {
	s.Flushed = end
	s.check()
}

// Write records that the segments hold all offsets below end.
func (s *State) Write(end batch.Offset) {
	s.Written = end
	s.check()
}

// Notify records that the observer has been notified of all offsets below end.
func (s *State) Notify(end batch.Offset) {
	s.Notified = end
	s.check()
}

// Trim records that a new start offset is in flight through the commit log.
func (s *State) Trim() { s.trims++ }

// Trimmed completes a Trim and advances the start offset to from, unless it is already higher.
func (s *State) Trimmed(from batch.Offset) {
	s.trims--
	s.Start = max(s.Start, from)
	s.check()
}

// Idle reports whether nothing is in flight through a committer.
func (s *State) Idle() bool { return s.Notified == s.Next && s.trims == 0 }

// Reset sets the log's range to [start, end). Appends stay blocked until Checkpointed, because the current checkpoint
// describes the old log.
func (s *State) Reset(start, end batch.Offset) {
	if !s.Idle() || s.held&exclusiveLocks != exclusiveLocks || s.blocked&Paused == 0 {
		panic(fmt.Sprintf("reset to [%d, %d) of a log that is not idle and locked: %+v", start, end, *s))
	}
	s.Start, s.Written, s.Flushed, s.Notified, s.Next = start, end, end, end, end
	s.Resets++
	s.blocked |= NeedsCheckpoint
	s.check()
}

// Checkpointed records that a checkpoint has been written since Reset.
func (s *State) Checkpointed() { s.blocked &^= NeedsCheckpoint }

// Dropped reports whether Drop has been called.
func (s *State) Dropped() bool { return s.blocked&Dropped != 0 }

// Drop makes the caller's exclusive access permanent.
func (s *State) Drop() { s.blocked |= Closed | Dropped }

// TryLock acquires the locks in l. It fails if one is held or conflicts with a request for exclusive access.
func (s *State) TryLock(l Locks) bool {
	if (s.Dropped() && l != WriteBehindLock) || s.held&l != 0 || (l&exclusiveLocks != 0 && s.exclusive > 0) {
		return false
	}
	s.held |= l
	return true
}

// Unlock releases the locks in l.
func (s *State) Unlock(l Locks) {
	if s.held&l != l {
		panic(fmt.Sprintf("unlock of locks %b that are not held: %+v", l, *s))
	}
	s.held &^= l
	if l&SegmentListLock != 0 {
		s.blocked &^= Paused
	}
}

// Held reports whether any lock in l is held.
func (s *State) Held(l Locks) bool { return s.held&l != 0 }

// Pause blocks appends until the caller releases SegmentListLock.
func (s *State) Pause() { s.blocked |= Paused }

// RequestExclusive registers a request for exclusive access. It interrupts maintenance, and has priority for
// MaintenanceLock and SegmentListLock.
func (s *State) RequestExclusive() { s.exclusive++ }

// TryExclusive grants MaintenanceLock and SegmentListLock to a caller of RequestExclusive, and pauses appends. It fails
// while either lock is held.
func (s *State) TryExclusive() bool {
	if s.Dropped() || s.held&exclusiveLocks != 0 {
		return false
	}
	s.held |= exclusiveLocks
	s.blocked |= Paused
	return true
}

// EndExclusive withdraws the request. A caller that was granted access must release its locks first.
func (s *State) EndExclusive() { s.exclusive-- }

// ExclusiveRequested reports whether a caller waits for or holds exclusive access.
func (s *State) ExclusiveRequested() bool { return s.exclusive > 0 }

// Interrupted reports whether the holder of MaintenanceLock must stop.
func (s *State) Interrupted() bool { return s.exclusive > 0 || s.Closed() }
