package batch

import (
	"encoding/binary"
	"fmt"
	"time"
)

// ControlType is the type of a control batch. Kafka defines more types for its metadata log, which readers skip.
type ControlType int16

// The transaction markers.
const (
	Abort  ControlType = 0
	Commit ControlType = 1
)

// NoCoordinatorEpoch is the coordinator epoch of a control batch that does not end a transaction.
const NoCoordinatorEpoch int32 = -1

// The key and value of a control batch's only record, big-endian:
//
//	key    0  2  version           int16   0; later versions only append fields
//	       2  2  type              int16   0 abort, 1 commit
//	value  0  2  version           int16   0; later versions only append fields
//	       2  4  coordinatorEpoch  int32   of the transaction coordinator that decided
//	       6  8  number            int64   only in a NumberedMarker; not in Kafka's markers
const (
	controlKey    = 4
	controlValue  = 6
	numberedValue = 14
)

// ControlType parses the first record of a control batch; the rest may be missing. coordinatorEpoch is
// NoCoordinatorEpoch for types other than Abort and Commit. ok is false if the batch is not a control batch, is empty
// (Kafka's cleaner empties markers), is compressed, which is invalid, or does not parse.
func (b Batch) ControlType() (t ControlType, coordinatorEpoch int32, ok bool) {
	if !b.Control() || b.Codec() != None || b.Count() < 1 {
		return 0, 0, false
	}
	var r Record
	_, _, _, ok = r.parse(b.Records(), binary.MaxVarintLen64)
	if !ok || len(r.Key) < controlKey || int16(binary.BigEndian.Uint16(r.Key)) < 0 {
		return 0, 0, false
	}
	t = ControlType(binary.BigEndian.Uint16(r.Key[2:]))
	if t != Abort && t != Commit {
		return t, NoCoordinatorEpoch, true
	}
	if len(r.Value) < controlValue || int16(binary.BigEndian.Uint16(r.Value)) < 0 {
		return 0, 0, false
	}
	return t, int32(binary.BigEndian.Uint32(r.Value[2:])), true
}

// MarkerNumber is the number of a NumberedMarker, and 0 of any other batch.
func MarkerNumber(b Batch) int64 {
	if t, _, ok := b.ControlType(); !ok || t != Abort && t != Commit {
		return 0
	}
	var r Record
	r.parse(b.Records(), binary.MaxVarintLen64)
	if len(r.Value) != numberedValue || binary.BigEndian.Uint16(r.Value) != 0 { // later versions may append other fields
		return 0
	}
	return int64(binary.BigEndian.Uint64(r.Value[controlValue:]))
}

// EndTxnMarker builds the 78-byte marker that the transaction coordinator writes to each partition to end a
// transaction. The log stamps its offset and leader epoch. It panics for a type other than Abort and Commit.
func EndTxnMarker(t ControlType, id ProducerID, epoch ProducerEpoch, coordinatorEpoch int32, at time.Time) Batch {
	return NumberedMarker(t, id, epoch, coordinatorEpoch, 0, at)
}

// NumberedMarker is EndTxnMarker for a marker sent by another broker. A retry of it may arrive during the producer's
// next transaction, which can have the same epoch. number increases with each marker that a coordinator sends in one
// epoch, so that the log can recognize a stale one; 0 means none. It adds 8 bytes, which other Kafka implementations
// ignore.
func NumberedMarker(t ControlType, id ProducerID, epoch ProducerEpoch, coordinatorEpoch int32, number int64, at time.Time) Batch {
	if t != Abort && t != Commit {
		panic(fmt.Sprintf("control type %d is not a transaction marker", t))
	}
	key := binary.BigEndian.AppendUint16(make([]byte, 2, controlKey), uint16(t))
	value := binary.BigEndian.AppendUint32(make([]byte, 2, numberedValue), uint32(coordinatorEpoch))
	if number != 0 {
		value = binary.BigEndian.AppendUint64(value, uint64(number))
	}
	b := Builder{ProducerID: id, ProducerEpoch: epoch, BaseSequence: NoSequence, Sequenced: true}
	b.Add(at, key, value)
	out := b.Batch()
	binary.BigEndian.PutUint16(out[atAttributes:], transactionalBit|controlBit)
	return seal(out)
}
