package txn

import (
	"errors"
	"fmt"
)

// Operation is a request type whose errors depend on its version.
type Operation uint8

// The operations that ErrorForVersion supports.
const (
	OpInitProducerID Operation = iota
	OpAddPartitions
	OpAddOffsets
	OpEndTxn
	OpProduce
	OpTxnOffsetCommit
)

// ErrorForVersion replaces err with an error that clients of that request version handle correctly. The table gives the
// first version that understands each error:
//
//	                   PRODUCER_FENCED           TRANSACTION_ABORTABLE     CONCURRENT_TRANSACTIONS
//	InitProducerId     4, else ErrInvalidEpoch
//	AddPartitions      2, else ErrInvalidEpoch   5, else ErrInvalidState
//	AddOffsets         2, else ErrInvalidEpoch
//	EndTxn             2, else ErrInvalidEpoch
//	Produce            ErrInvalidEpoch           11, else ErrInvalidState  12, else ErrTryAgain
//	TxnOffsetCommit    ErrInvalidEpoch           4, else ErrInvalidState   5, else ErrNotAvailable
//
// For Produce, ErrNotAvailable always becomes ErrTryAgain. ErrTooManyPartitions becomes ErrAbortable where that is
// understood. Sources: KIP-588 (fencing) and KIP-890.
func ErrorForVersion(op Operation, version int16, err error) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, ErrFenced) && version < minFencedVersion(op) {
		return reclassify(ErrInvalidEpoch, err)
	}
	if errors.Is(err, ErrAbortable) && version < minAbortableVersion(op) {
		return reclassify(ErrInvalidState, err)
	}
	if errors.Is(err, ErrTooManyPartitions) && version >= minAbortableVersion(op) {
		return reclassify(ErrAbortable, err)
	}
	switch op {
	case OpProduce:
		if errors.Is(err, ErrConcurrent) && version < 12 || errors.Is(err, ErrNotAvailable) {
			return reclassify(ErrTryAgain, err)
		}
	case OpTxnOffsetCommit:
		if errors.Is(err, ErrConcurrent) && version < 5 {
			return reclassify(ErrNotAvailable, err)
		}
	}
	return err
}

// reclassify returns an error that matches only known but keeps the text of err.
func reclassify(known, err error) error { return fmt.Errorf("%w (%v)", known, err) }

const never = 1<<15 - 1

// minFencedVersion returns the first version that understands PRODUCER_FENCED.
func minFencedVersion(op Operation) int16 {
	switch op {
	case OpInitProducerID:
		return 4
	case OpAddPartitions, OpAddOffsets, OpEndTxn:
		return 2
	case OpProduce, OpTxnOffsetCommit:
		return never
	}
	panic(fmt.Sprintf("txn: operation %d", op))
}

// minAbortableVersion returns the first version that understands TRANSACTION_ABORTABLE.
func minAbortableVersion(op Operation) int16 {
	switch op {
	case OpProduce:
		return 11
	case OpTxnOffsetCommit:
		return 4
	case OpAddPartitions:
		return 5
	}
	return never // the other operations never return it
}
