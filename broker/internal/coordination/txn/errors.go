package txn

import "errors"

// Errors returned to clients. Package api maps each to the Kafka error code shown, after ErrorForVersion has replaced
// those that the request's version does not understand.
var (
	// CONCURRENT_TRANSACTIONS 51
	ErrConcurrent = errors.New("another operation on the transactional ID is in progress; retry")
	// PRODUCER_FENCED 90
	ErrFenced = errors.New("producer fenced by a newer producer with the same transactional ID")
	// INVALID_PRODUCER_EPOCH 47
	ErrInvalidEpoch = errors.New("producer epoch is not current")
	// INVALID_TXN_STATE 48
	ErrInvalidState = errors.New("operation is invalid in the current transaction state")
	// INVALID_PRODUCER_ID_MAPPING 49
	ErrInvalidMapping = errors.New("producer ID is not assigned to the transactional ID")
	// INVALID_TRANSACTION_TIMEOUT 50
	ErrInvalidTimeout = errors.New("invalid transaction timeout")
	// INVALID_REQUEST 42
	ErrInvalidRequest = errors.New("invalid transaction request")
	// TRANSACTION_ABORTABLE 120
	ErrAbortable = errors.New("partition was not added to the transaction; abort the transaction")
	// TRANSACTIONAL_ID_NOT_FOUND 105
	ErrNotFound = errors.New("transactional ID not found")
	// INVALID_REGULAR_EXPRESSION 128
	ErrPattern = errors.New("invalid regular expression")
	// COORDINATOR_NOT_AVAILABLE 15
	ErrNotAvailable = errors.New("transaction coordinator is not available")
	// NOT_ENOUGH_REPLICAS 19
	ErrTryAgain = errors.New("cannot verify the transactional append yet; retry")
	// UNKNOWN_SERVER_ERROR -1, as in Kafka
	ErrTooManyPartitions = errors.New("transaction has too many partitions for one state record")
	// UNSUPPORTED_VERSION 35
	ErrUnsupported = errors.New("request requires transaction.version 2")
)

// ErrMarkerFenced is a Sink's result when the log already has a marker of a newer epoch. No retry is needed.
var ErrMarkerFenced = errors.New("transaction marker fenced by a newer epoch")

// errRecord is wrapped by all errors about malformed stored records.
var errRecord = errors.New("malformed record in __transaction_state")
