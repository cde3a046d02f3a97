package engine

import (
	"errors"

	"github.com/streambus/streambus/engine/internal/fault"
)

// The errors that callers distinguish. All others are wrapped I/O errors.
var (
	// ErrFailed means that a write or flush failed, which fails the disk until a restart recovers it (E4).
	ErrFailed = fault.ErrFailed
	// ErrFull means that the disk has no space for the batch outside the reserve. Nothing was appended, and a retry may
	// succeed.
	ErrFull = fault.ErrFull
	// ErrResourceExhausted means that the process is out of file descriptors or the machine is out of memory. Nothing was
	// appended, the disk is healthy, and a retry may succeed.
	ErrResourceExhausted = fault.ErrResourceExhausted
	// ErrClosed means that the engine or the log is closed or dropped.
	ErrClosed = fault.ErrClosed
	// ErrNoLog means that the log to drop does not exist.
	ErrNoLog = errors.New("no such log")
	// ErrNoRoomForCopy means that the disk cannot hold a log's replacement beside it (Engine.RemoveLog). The log stays open,
	// and a retry may succeed.
	ErrNoRoomForCopy = errors.New("the disk has no room for a second copy")
	// ErrLocked means that another process uses the data directory.
	ErrLocked = errors.New("data directory is in use by another process")
	// ErrCorrupt means that stored bytes differ from what was written, are unreadable or are missing. The error names the
	// file and position. Corruption is never repaired silently.
	ErrCorrupt = fault.ErrCorrupt
	// ErrNoIntactCopy means that no source had the batches of a corrupt range as they were written (Log.Repair).
	ErrNoIntactCopy = errors.New("no intact copy of the records was found")
	// ErrOffsetOutOfRange means that the offset is below the log's start or above its flushed end.
	ErrOffsetOutOfRange = errors.New("offset out of range")
	// ErrUnknownSequence means that a batch does not begin its producer's sequence, and that the log does not know its predecessor.
	ErrUnknownSequence = errors.New("the partition does not know the producer's previous batch; retry from the oldest unacknowledged one")
	// ErrFencedLeader means that the append comes from a replaced leader (Log.Fence). Nothing was appended.
	ErrFencedLeader = errors.New("the leader has been replaced")
	// ErrTooLarge means that the batch exceeds the log's size limit.
	ErrTooLarge = errors.New("record batch is too large")
	// ErrOutOfOrderSequence means that an idempotent producer skipped or repeated sequence numbers (Kafka:
	// OUT_OF_ORDER_SEQUENCE_NUMBER).
	ErrOutOfOrderSequence = fault.ErrOutOfOrderSequence
	// ErrFencedProducer means that a newer epoch of this producer ID has written to the log (Kafka:
	// INVALID_PRODUCER_EPOCH).
	ErrFencedProducer = fault.ErrFencedProducer
	// ErrFencedCoordinator means that a marker is stale (Kafka: TRANSACTION_COORDINATOR_FENCED). Either a newer
	// coordinator has ended one of this producer's transactions in the log, or a newer marker has ended the transaction
	// and the producer has begun the next (batch.NumberedMarker). Nothing was appended.
	ErrFencedCoordinator = fault.ErrFencedCoordinator
	// ErrInvalidTxnState means that a producer with an open transaction sent a batch outside it (Kafka:
	// INVALID_TXN_STATE).
	ErrInvalidTxnState = fault.ErrInvalidTxnState
	// ErrTooManyTransactions means that the batch would exceed the log's limit of open transactions. Nothing was
	// appended, and a retry succeeds once others have ended.
	ErrTooManyTransactions = fault.ErrTooManyTransactions
	// ErrTooManyProducers means that a new producer would displace one that may still retry (ProducerPool). Nothing was
	// appended, and a retry succeeds once others have been idle for MinProducerExpiration.
	ErrTooManyProducers = errors.New("too many producers")
)
