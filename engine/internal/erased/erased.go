// Package erased records what compaction has removed from a replica of a log, and holds the rule by which one
// replica continues from another. The batches that survive reveal neither. The package does no I/O.
//
//	           Deletes                     Compacted
//	leader  ├─────┼───────────────────────────┼──────────────┤
//	        ├──┤        starts over: it may hold what a removed tombstone or marker deletes
//	        ├────────┤  continues, and inherits the offsets above its end
//
// # Invariants
//
//	X1  A record is durable before the removal that it describes, and before a batch that follows such a removal is
//	    received. It may therefore overstate what is missing, but never understates it.
//	X2  A replica with records passes no missing offset of a leader whose Deletes is above its end, unless it has
//	    received all its records from that leader, and the leader has removed no tombstone or marker since.
//	X3  All offsets were committed, so a log that ends below one of them lacks committed records.
//
// Leader epochs need no record, because the cleaner keeps the header of each epoch's first batch (compact.K9).
package erased

import "github.com/streambus/streambus/engine/batch"

// Offsets bound what compaction has removed from a log, or from the logs that it was copied from. Each is exclusive, and
// 0 if nothing was removed.
type Offsets struct {
	Compacted batch.Offset // a record below it may have replaced older ones
	Deletes   batch.Offset // tombstones and transaction markers below it may be gone
	Producers batch.Offset // the last batches of expired producers below it may be gone, so older ones have stale sequences
}

// Source identifies the contents of a leader's log, as far as tombstones and markers are concerned.
type Source struct {
	Epoch    batch.Epoch // leader epoch
	Removals int64       // the leader's Record.Removals
}

// Record is one replica's record. The zero value is that of a log that was never compacted.
type Record struct {
	Offsets
	// Removals counts how often this replica has lost tombstones or markers. Deletes alone cannot show that, because
	// a later round may remove some below it.
	Removals int64
	// Source is the leader's state from which the replica has last inherited.
	Source Source

	Stale    bool         // the replica must be replaced
	Required batch.Offset // the end that its replacement must reach
}

// Raise returns the record after more was removed.
func (r Record) Raise(o Offsets) Record {
	if o.Deletes > 0 {
		r.Removals++
	}
	r.Offsets = Offsets{max(r.Compacted, o.Compacted), max(r.Deletes, o.Deletes), max(r.Producers, o.Producers)}
	return r
}

// Inherit returns the record of a replica that continues from a log with the given offsets.
func (r Record) Inherit(o Offsets, from Source) Record {
	r = r.Raise(o)
	r.Source = from
	return r
}

// MarkStale returns the record of a replica that must be replaced by one that reaches required.
func (r Record) MarkStale(required batch.Offset) Record {
	r.Stale, r.Required = true, max(r.Required, required)
	return r
}

// Complete returns the record of a replica that is known to have all committed records, and ends at end. It lowers
// the offsets to end. They exceed it only after an unclean election, and the offsets in between are then assigned
// again.
func (r Record) Complete(end batch.Offset) Record {
	r.Offsets = Offsets{min(r.Compacted, end), min(r.Deletes, end), min(r.Producers, end)}
	r.Stale, r.Required = false, 0
	return r
}

// Short reports whether a log that ends at end is known to lack committed records (X3).
func (r Record) Short(end batch.Offset) bool { return end < max(r.Compacted, r.Deletes, r.Required) }

// MayRemove reports whether the tombstones or the marker of a batch that ends at next may be removed, if every
// replica has reached the offset replicated. While a replica is still below Deletes, any removal would make it start
// over (X2).
func (r Record) MayRemove(next, replicated batch.Offset) bool {
	return max(next, r.Deletes) <= replicated
}

// Step is what a replica must do before it receives its leader's next batches.
type Step uint8

// The steps.
const (
	Continue  Step = iota
	Inherit        // it must first store Record.Inherit
	StartOver      // it must be replaced by an empty log
)

// Resume returns the Step of a replica with the offsets [start, end). The leader must have read its record after the
// batches.
func (r Record) Resume(leader Offsets, from Source, start, end batch.Offset) Step {
	missed := leader.Deletes > end && r.Source != from
	switch {
	case r.Stale, missed && start < end: // X2
		return StartOver
	case missed, leader.Compacted > max(end, r.Compacted), leader.Deletes > max(end, r.Deletes), leader.Producers > max(end, r.Producers):
		return Inherit
	}
	return Continue
}
