package txn

import "errors"

// Errors returned to clients. Package api maps each to the Kafka error code shown, after ErrorForVersion has replaced
// those that the request's version does not understand.
var (
	ErrConcurrent        = errors.New("another operation on the transactional ID is in progress; retry")    // CONCURRENT_TRANSACTIONS 51
	ErrFenced            = errors.New("producer fenced by a newer producer with the same transactional ID") // PRODUCER_FENCED 90
	ErrInvalidEpoch      = errors.New("producer epoch is not current")                                      // INVALID_PRODUCER_EPOCH 47
	ErrInvalidState      = errors.New("operation is invalid in the current transaction state")              // INVALID_TXN_STATE 48
	ErrInvalidMapping    = errors.New("producer ID is not assigned to the transactional ID")                // INVALID_PRODUCER_ID_MAPPING 49
	ErrInvalidTimeout    = errors.New("invalid transaction timeout")                                        // INVALID_TRANSACTION_TIMEOUT 50
	ErrInvalidRequest    = errors.New("invalid transaction request")                                        // INVALID_REQUEST 42
	ErrAbortable         = errors.New("partition was not added to the transaction; abort the transaction")  // TRANSACTION_ABORTABLE 120
	ErrNotFound          = errors.New("transactional ID not found")                                         // TRANSACTIONAL_ID_NOT_FOUND 105
	ErrPattern           = errors.New("invalid regular expression")                                         // INVALID_REGULAR_EXPRESSION 128
	ErrNotAvailable      = errors.New("transaction coordinator is not available")                           // COORDINATOR_NOT_AVAILABLE 15
	ErrTryAgain          = errors.New("cannot verify the transactional append yet; retry")                  // NOT_ENOUGH_REPLICAS 19
	ErrTooManyPartitions = errors.New("transaction has too many partitions for one state record")           // UNKNOWN_SERVER_ERROR -1, as in Kafka
	ErrUnsupported       = errors.New("request requires transaction.version 2")                             // UNSUPPORTED_VERSION 35
)

// ErrMarkerFenced is a Sink's result when the log already has a marker of a newer epoch. No retry is needed.
var ErrMarkerFenced = errors.New("transaction marker fenced by a newer epoch")

// errRecord is wrapped by all errors about malformed stored records.
var errRecord = errors.New("malformed record in __transaction_state")
