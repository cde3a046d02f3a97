// Package enginectl declares what only the broker needs from the storage engine. It and its subpackages are not part of
// the promised Go API, and any release may change them.
//
// Add such methods and types here instead of exporting them from package engine, to whose names the comments below refer.
package enginectl

import (
	"errors"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/steady"
)

// Engine is the result of engine.Engine.Control.
type Engine interface {
	// UnflushedAtCrash returns the names of the logs that acknowledged without a flush when an earlier run crashed.
	// A kill of the process does not count, because the page cache survives it. Every start reports them again,
	// until ForgetUnflushed.
	UnflushedAtCrash() []string

	// ForgetUnflushed says that the caller has durably recorded the result of UnflushedAtCrash, and waits for a checkpoint.
	// Later starts still report a log for as long as it is suspect, because its election may be yet to come.
	ForgetUnflushed()

	// KnownCommitted returns the records that a replicated log knows to be committed: those below its high watermark, or below
	// where its leader had compacted. A log that is not open has only its checkpointed high watermark. The epochs of a log with
	// the mark of MarkDiverged identify nothing, so no other log has its Prefix.
	KnownCommitted(name string) Prefix

	// MarkUnconfirmed treats the records that the replicated logs have now like those that a log has when it is opened: a replica
	// may know less about them than the producers do, and its next leader may run on a disk that has lost them. Until the high
	// watermark passes them, Log.Truncate and Replica.Restart keep a copy of them, and Prefix names them.
	MarkUnconfirmed()

	// ReserveCopy reserves the disk space for a log's replacement beside the log, and beside what other replacements have yet to
	// receive. RemoveLog does the same, so this is for a caller that must know before it gives up something else. The reservation
	// lapses after a minute, unless the log is removed. Errors: ErrNoRoomForCopy.
	ReserveCopy(name string) error

	// RemoveLog is Drop, but leaves the log's earlier copies alone. Unless the Removal says NoCopy, it moves the files to
	// set-aside/, and returns their directory. After a crash they are either there or still the log's. Errors: those of Drop,
	// ErrNoRoomForCopy.
	RemoveLog(name string, how Removal) (dir string, err error)

	// CopyLog durably copies the segments of an open log to set-aside/, for a caller that is going to empty the log and cannot close
	// it. A crash leaves the whole copy or none. Errors: ErrNoLog, ErrNoRoomForCopy, those of Log.Truncate.
	CopyLog(name string, state CopyState) (dir string, err error)

	CopyReader

	// Copies lists set-aside/, with the copies of a log from the oldest to the newest. It does no I/O, and notices within
	// Options.WatermarkInterval that an operator has deleted one.
	Copies() (all []Copy)

	// ResolveCopy changes the state of an Unresolved copy, and does nothing to any other. NoCopy deletes it, in the background and
	// under the pacer. If the change cannot be stored, the copy is pending again after a restart.
	ResolveCopy(dir string, to CopyState)

	// DeleteCopy deletes a copy in any state, on an operator's request. It returns once that decision is durable, and frees the
	// space in the background. Errors: fs.ErrNotExist, a file in the directory that the engine has not written, I/O errors.
	DeleteCopy(dir string) error

	// CopyContents reads the batch headers of a copy. The engine remembers the result. Errors: fs.ErrNotExist, I/O errors.
	CopyContents(dir string) (Contents, error)

	// SegmentsScarce reports whether nine tenths of the limit of SetNewLogLimit are open. A log with four segments or more
	// then rolls only at 128 MiB or after an hour, if its options ask for less, so that it cannot take the rest.
	SegmentsScarce() bool

	// ProducerPool returns the pool of all logs. Logs that were opened or dropped count from the next retention check.
	ProducerPool() ProducerPool

	// RecentProducers counts the producers that ReclaimProducers would spare. It visits all of them.
	RecentProducers() int64

	// ReclaimProducers expires the longest idle producers in the background, until at most keep remain, which must be
	// positive. It spares those that may still retry or have an open transaction.
	ReclaimProducers(keep int64)

	// ObserveClocks calls steady.Clock.Observe on the engine's clock.
	ObserveClocks(others []steady.Peer, brokers int) steady.Observation

	// MajorityTime returns steady.Clock.Agreed.
	MajorityTime() time.Time

	// SteadyTime is the engine's own method. With it, an Engine is a member's lifecycle.ExpiryClock.
	SteadyTime() time.Time
}

// DiskLayers is an Options.FS that injects faults into the real file system. The engine still chooses its backend by
// Options.IO, and puts that between the two layers.
type DiskLayers interface {
	// Below returns the file system for the backend's system calls. io_uring bypasses it for the operations of a disk.Queue.
	Below() disk.FS
	// Above wraps the backend.
	Above(backend disk.FS) disk.FS
}

// CopyReader reads the records in set-aside/.
type CopyReader interface {
	// CopyExtent returns the first offset in the segments of a Copy, and identifies all its records, committed or not. Errors:
	// ErrCorrupt, I/O errors.
	CopyExtent(dir string) (start batch.Offset, all Prefix, err error)

	// ScanCopy calls f with each batch of a Copy that has offsets in [from, end), after it has checked the CRC. Errors: those of f,
	// ErrCorrupt, I/O errors.
	ScanCopy(dir string, from, end batch.Offset, f func(batch.Batch) error) error
}

// Log is the result of engine.Log.Control.
type Log interface {
	// Replica returns a replicalog.Log, which this package cannot name. Call replicalog.Of.
	Replica() any

	// SetReplicatedEnd sets the offset below which every replica has the log; initially 0. Compaction keeps the tombstones and
	// transaction markers from there on, because a replica that missed them would resurrect a deleted key or never end a
	// transaction. It only stores a number. A decrease may lag by less than LogOptions.DeleteRetention.
	SetReplicatedEnd(end batch.Offset)

	// Segments returns the number of the log's segments.
	Segments() int

	// MaxBatchBytes returns the size of the largest batch that Append accepts.
	MaxBatchBytes() int

	// ProducerPools returns the log's pool and the engine's, if a producer is new to the log. It does no I/O.
	ProducerPools(id batch.ProducerID) (pools [2]ProducerPool, isNew bool)
}

// Prefix identifies the records of a log below End. Two logs that have a record of the same leader epoch at the same offset
// are equal up to there.
type Prefix struct {
	End   batch.Offset
	Epoch batch.Epoch // of the record before End
	// Unconfirmed is where the unconfirmed records end (Engine.MarkUnconfirmed), if that is above End; otherwise 0. They may
	// be committed too.
	Unconfirmed batch.Offset
	LastEpoch   batch.Epoch // of the record before Unconfirmed; Epoch stands in for it if the log is not open
}

// CopyState says what becomes of the files of a removed log. The values are stored.
type CopyState uint8

// The states.
const (
	NoCopy      CopyState = iota // they are deleted
	PendingCopy                  // they are set aside until their records are known to exist elsewhere, or the log is dropped
	KeptCopy                     // they are set aside until an operator deletes them
	LastCopy                     // likewise, and they have committed records that the other replicas lack
	// TieredCopy is like PendingCopy, but only the bucket can show that the records exist elsewhere. A release that does not know
	// this state takes it for KeptCopy.
	TieredCopy
	// UnconfirmedCopy has no record that is known to be committed and exists only there, but some may have been acknowledged.
	// Those are of leader epoch Copy.Committed.Epoch or later, which is UnknownEpoch if nothing tells. A release that does not
	// know this state takes it for KeptCopy.
	UnconfirmedCopy
)

// UnknownEpoch precedes all leader epochs.
const UnknownEpoch batch.Epoch = -1

// Unresolved reports whether a copy waits for the evidence with which the broker deletes it.
func (s CopyState) Unresolved() bool {
	return s == PendingCopy || s == TieredCopy || s == UnconfirmedCopy
}

// Copy is a directory in set-aside/.
type Copy struct {
	Log       string // empty if it is unknown, as for bytes of the commit log
	Dir       string
	State     CopyState
	Replaced  bool   // see Removal
	Committed Prefix // see Engine.KnownCommitted
	Bytes     int64
	Since     time.Time // zero if the directory's name does not tell
}

// Contents summarizes the batches of a Copy, up to the first corrupt header of each segment.
type Contents struct {
	Start, End     batch.Offset
	Records        int64
	Oldest, Newest time.Time // They are zero if no batch has a timestamp.
	Corrupt        bool
}

// Removal says how RemoveLog removes a log.
type Removal struct {
	Copy CopyState
	// Replaced means that a new log of that name is to receive the records again. If the old one is kept, the disk must have
	// space for both. The new one is Erased.Short until it has reached what Replica.MarkStale required, or after
	// Engine.MarkDiverged until Replica.ConfirmComplete.
	Replaced bool
}

// ProducerPool is one limit on producer state. At Limit, state older than MinProducerExpiration gives way. At a quarter
// above it, Append refuses new producers. The caller can share that reserve among its users.
//
// Only a leader refuses, and never a marker: followers and recovery apply whatever it has accepted.
type ProducerPool struct {
	Of          string // for messages
	Used, Limit int64  // producers, once for each log
}

// ErrUnknownSequence means that a batch does not begin its producer's sequence, and that the log does not know its predecessor.
var ErrUnknownSequence = errors.New("the partition does not know the producer's previous batch; retry from the oldest unacknowledged one")
