package setaside

import (
	"time"

	"github.com/streambus/streambus/engine/batch"
)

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
	// space for both. The new one is Erased.Short until it has reached what Log.MarkStale required, or after
	// Engine.MarkDiverged until Log.ConfirmComplete.
	Replaced bool
}
