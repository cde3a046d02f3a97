package api

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Produce validation errors, in addition to the engine's.
var (
	errNotOneBatch   = errors.New("a produce request must hold exactly one record batch for each partition")
	errCRC           = errors.New("record batch is corrupt")
	errRecords       = errors.New("record batch is invalid")
	errZstd          = errors.New("zstd needs Produce 7 or later")
	errTransactional = errors.New("a transactional batch requires a transactional ID in the request")
	errInternal      = errors.New("cannot produce to an internal topic")
	errAcks          = errors.New("acks must be -1, 0 or 1")
	errTopicID       = errors.New("unknown topic ID")
)

// Errors for records that were appended but not replicated in time.
var (
	errTimedOut  = errors.New("timed out waiting for in-sync replicas; the records may still be committed")
	errISRShrank = errors.New("the ISR shrank below min.insync.replicas after the append; the records may still be committed")
)

// refuseBatch turns a response partition into an error.
func refuseBatch(s *Server, part *wire.ProduceResponsePartition, err error) {
	part.BaseOffset, part.LogAppendTimeMs = -1, -1
	part.ErrorCode, part.ErrorMessage = produceCode(s, err), message(err)

	// After these two errors, a producer needs the log start offset to tell retention from a loss of its records.
	if part.ErrorCode != wire.CodeOutOfOrderSequenceNumber && part.ErrorCode != wire.CodeUnknownProducerID {
		part.LogStartOffset = -1
	}

	if bad := (*admit.Rejection)(nil); errors.As(err, &bad) {
		part.RecordErrors = make([]wire.ProduceResponseRecordError, 0, len(bad.Records))
		for _, f := range bad.Records {
			part.RecordErrors = append(part.RecordErrors,
				wire.ProduceResponseRecordError{BatchIndex: f.Index, BatchIndexErrorMessage: &f.Reason})
		}
	}
}

// refuseBatch sets a partition's error, and omits the message if there is no memory for it.
func (r *request) refuseBatch(part *wire.ProduceResponsePartition, err error) {
	refuseBatch(r.s, part, err)
	if !r.memory.tryResize(r.memory.bytes + 2*len(*part.ErrorMessage) + len(part.RecordErrors)*elementBytes/2) {
		part.ErrorMessage, part.RecordErrors = nil, nil
	}
}

// refuseAll sets err in every partition.
func (p *pendingProduce) refuseAll(r *request, err error) {
	for i := range p.resp.Topics {
		for j := range p.resp.Topics[i].Partitions {
			r.refuseBatch(&p.resp.Topics[i].Partitions[j], err)
		}
	}
}

// produceCode returns the error code for a refused batch.
func produceCode(s *Server, err error) wire.ErrorCode {
	if code, ok := errors.AsType[predecessorError](err); ok {
		return wire.ErrorCode(code)
	}

	switch {
	case errors.Is(err, errNotOneBatch), errors.Is(err, errRecords), errors.Is(err, batch.ErrMagic):
		return wire.CodeInvalidRecord
	case errors.Is(err, errCRC):
		return wire.CodeCorruptMessage
	case errors.Is(err, errZstd):
		return wire.CodeUnsupportedCompressionType
	case errors.Is(err, errTransactional):
		return wire.CodeTransactionalIDAuthorizationFailed
	case errors.Is(err, errInternal):
		return wire.CodeInvalidTopicException
	case errors.Is(err, errAcks):
		return wire.CodeInvalidRequiredAcks
	case errors.Is(err, errTimedOut):
		return wire.CodeRequestTimedOut
	case errors.Is(err, errNoRegistry):
		// Clients retry this error without refreshing their metadata.
		return wire.CodeNotEnoughReplicas
	case errors.Is(err, errISRShrank):
		return wire.CodeNotEnoughReplicasAfterAppend
	case errors.Is(err, admit.ErrTimestamp):
		return wire.CodeInvalidTimestamp
	case errors.Is(err, admit.ErrRecord):
		return wire.CodeInvalidRecord
	case errors.Is(err, admit.ErrDecompressedSize):
		return wire.CodeMessageTooLarge
	}
	return s.codeOf(err)
}
