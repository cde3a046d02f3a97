// Package state defines the persistent state of a share partition, and the Store through which a partition leader
// loads and saves it. The group's coordinator keeps each state as one compacted record in __consumer_offsets.
//
// A leader that opens a share partition receives a random token, which fences every earlier leader. The coordinator
// also replaces the token when an operator resets the offsets, so a leader learns of a reset from its next Save.
package state

import (
	"context"
	"errors"
)

var (
	// ErrFenced reports that another leader has opened the share partition, or that its offsets were reset.
	ErrFenced = errors.New("the share partition's state is fenced")
	// ErrNotFound reports that the group has no state for the partition: no member was ever assigned it, or the
	// offsets, the group or the topic were deleted.
	ErrNotFound = errors.New("the share group has no state for the partition")
)

// Key identifies a share partition: one partition as one share group consumes it.
type Key struct {
	Group     string
	Topic     [16]byte // the topic ID
	Partition int32
}

// NoEpoch is the LogEpoch of a start offset that no leader chose: that of a reset, or 0 for a partition that was added
// to a subscribed topic. Such an offset may lie outside the log.
const NoEpoch int32 = -1

// State is the delivery state of a share partition.
type State struct {
	LogEpoch int32  // the leader epoch in which Start was resolved or the state last saved, or NoEpoch
	Start    int64  // all offsets below it are finished
	Finished int64  // the number of finished offsets above Start, which do not count as lag
	Lost     int64  // the number of offsets that were deleted before they were finished, since the last reset
	Runs     []byte // the offsets from Start on, as package window encodes them; immutable; empty if there are none

	DeadLetters, Dropped, LastDropped int64 // window.Failures, since the last reset
}

// Token identifies one Open.
type Token uint64

// Open asks for a share partition's state.
type Open struct {
	Key
	LeaderEpoch int32
	Start       int64 // becomes the start offset if the group has none yet (share.auto.offset.reset)
}

// Opened is the result of an Open. The token and the start offset are durable.
type Opened struct {
	Token Token
	State
}

// Save replaces a share partition's state.
type Save struct {
	Key
	Token    Token
	Sequence int64 // counts the Saves under Token from 1; a duplicate or an older one succeeds without effect
	State
}

// Store reaches a group's coordinator, on this broker or another. It is safe for concurrent use, and batches
// concurrent Saves to the same coordinator.
//
// Both methods block until the result is durable. They retry through coordinator failovers until ctx ends, so their
// only errors are ErrFenced, ErrNotFound and the context's. After the context's error the outcome is unknown, and the
// call may be repeated.
type Store interface {
	// Open fences all earlier tokens. It returns ErrFenced if the share partition was opened in a higher leader epoch.
	Open(ctx context.Context, o Open) (Opened, error)
	// Save returns ErrFenced if the token is not the latest.
	Save(ctx context.Context, s Save) error
}
