// Package fault defines the errors that several engine packages share. Package engine re-exports and documents them.
package fault

import "errors"

// All other errors wrap the I/O error of the failed operation.
var (
	ErrFailed            = errors.New("disk has failed")
	ErrFull              = errors.New("disk is full")
	ErrResourceExhausted = errors.New("out of file descriptors or memory")
	ErrClosed            = errors.New("log is closed")
	ErrCorrupt           = errors.New("corrupt data")

	ErrOutOfOrderSequence  = errors.New("producer sequence is out of order")
	ErrFencedProducer      = errors.New("producer epoch is fenced")
	ErrFencedCoordinator   = errors.New("stale transaction marker")
	ErrInvalidTxnState     = errors.New("producer is in a transaction")
	ErrTooManyTransactions = errors.New("too many open transactions")

	// ErrStopped ends background work when the engine closes. It is never returned to users.
	ErrStopped = errors.New("the engine is closing")
)

// Transient reports whether err is resource exhaustion, which may pass, rather than a disk failure.
func Transient(err error) bool {
	return errors.Is(err, ErrFull) || errors.Is(err, ErrResourceExhausted)
}
