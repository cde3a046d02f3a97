package partition

import (
	"errors"
	"fmt"
)

var (
	// ErrClosed reports that the topic was deleted or the broker is shutting down.
	ErrClosed = errors.New("partition is closed")
	// ErrNotLeader reports that another broker leads, or none does. For a waiting append, the outcome is unknown.
	ErrNotLeader = errors.New("this broker is not the partition's leader")
	// ErrDeposed reports that this broker gave up leadership because its disk hangs, and does not know the new leader.
	ErrDeposed = fmt.Errorf("%w: it resigned because its disk is unresponsive", ErrNotLeader)
	// ErrTxnsHeld reports that a new leader takes no transactional batch or marker yet. Nothing was appended.
	ErrTxnsHeld = fmt.Errorf("%w: not for transactions, until it has read their markers from tiered storage", ErrNotLeader)
	// ErrNotEnoughReplicas reports that the ISR is smaller than min.insync.replicas. Nothing was appended.
	ErrNotEnoughReplicas = errors.New("not enough in-sync replicas")
	// ErrFencedEpoch reports that the client has an older leader epoch and must refresh its metadata.
	ErrFencedEpoch = errors.New("leader epoch is fenced")
	// ErrUnknownEpoch reports that the client has a newer leader epoch than this broker.
	ErrUnknownEpoch = errors.New("unknown leader epoch")
)
