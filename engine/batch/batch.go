package batch

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// Offset is a record's position in a partition, counted from 0. NoOffset means none.
type Offset int64

// Epoch is a leader epoch. NoEpoch means unknown.
type Epoch int32

// ProducerID identifies an idempotent producer, and ProducerEpoch fences its older incarnations. Sequence numbers its
// records in one partition, from 0 to 2^31-1 with wraparound.
type (
	ProducerID    int64
	ProducerEpoch int16
	Sequence      int32
)

// The values of unset fields.
const (
	NoOffset     Offset     = -1
	NoEpoch      Epoch      = -1
	NoProducerID ProducerID = -1
	NoSequence   Sequence   = -1
)

// HeaderSize is the size in bytes of a batch without records. Overhead is the part that batchLength does not count.
// PrefixSize is the part that the batch's CRC does not cover.
const (
	HeaderSize = 61
	Overhead   = 12
	PrefixSize = atAttributes
)

// Byte positions of the header's fields, fixed by the disk and wire format.
const (
	atBaseOffset      = 0
	atLength          = 8
	atLeaderEpoch     = 12
	atMagic           = 16
	atCRC             = 17
	atAttributes      = 21
	atLastOffsetDelta = 23
	atBaseTimestamp   = 27
	atMaxTimestamp    = 35
	atProducerID      = 43
	atProducerEpoch   = 51
	atBaseSequence    = 53
	atCount           = 57
)

// Attribute bits.
const (
	codecMask        = 0x07
	logAppendTimeBit = 0x08
	transactionalBit = 0x10
	controlBit       = 0x20
	horizonBit       = 0x40
)

// Codec is how the records of a batch are compressed.
type Codec uint8

// The codecs of the format.
const (
	None Codec = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

// ErrCorrupt wraps every defect found in a batch: a wrong CRC, invalid lengths or wrong counts.
var ErrCorrupt = errors.New("corrupt record batch")

// ErrShort means that the data ends before the batch does. More data may complete it.
var ErrShort = errors.New("record batch is truncated")

// ErrMagic means that the batch's format is not v2.
var ErrMagic = errors.New("record batch format is not v2")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Batch is a view of one whole batch. It aliases the bytes that it was parsed from.
type Batch []byte

// First returns the first batch in b. It checks only the length and magic; Check verifies the rest. Errors: ErrShort,
// ErrCorrupt for an invalid length, ErrMagic.
func First(b []byte) (Batch, error) {
	if len(b) < HeaderSize {
		return nil, fmt.Errorf("%w: %d bytes, a header has %d", ErrShort, len(b), HeaderSize)
	}
	if m := b[atMagic]; m != 2 {
		return nil, fmt.Errorf("%w: magic %d", ErrMagic, m)
	}
	n := int64(int32(binary.BigEndian.Uint32(b[atLength:]))) + Overhead
	if n < HeaderSize {
		return nil, fmt.Errorf("%w: batchLength %d is below %d", ErrCorrupt, n-Overhead, HeaderSize-Overhead)
	}
	if n > int64(len(b)) {
		return nil, fmt.Errorf("%w: needs %d bytes, has %d", ErrShort, n, len(b))
	}
	return Batch(b[:n:n]), nil
}

// SizeOf returns the size in bytes of the batch whose first Overhead+5 bytes are in b. Errors: as for First, except
// that the rest of the batch may be missing.
func SizeOf(b []byte) (int64, error) {
	if len(b) < atMagic+1 {
		return 0, fmt.Errorf("%w: %d bytes do not hold a length and magic", ErrShort, len(b))
	}
	if m := b[atMagic]; m != 2 {
		return 0, fmt.Errorf("%w: magic %d", ErrMagic, m)
	}
	n := int64(int32(binary.BigEndian.Uint32(b[atLength:]))) + Overhead
	if n < HeaderSize {
		return 0, fmt.Errorf("%w: batchLength %d is below %d", ErrCorrupt, n-Overhead, HeaderSize-Overhead)
	}
	return n, nil
}

// BaseOffset is the offset of the first record.
func (b Batch) BaseOffset() Offset { return Offset(binary.BigEndian.Uint64(b[atBaseOffset:])) }

// LastOffset is the offset of the last record.
func (b Batch) LastOffset() Offset { return b.BaseOffset() + Offset(b.LastOffsetDelta()) }

// NextOffset is the offset after the last record: the batch covers [BaseOffset, NextOffset).
func (b Batch) NextOffset() Offset { return b.LastOffset() + 1 }

// LeaderEpoch is the epoch of the leader that appended the batch.
func (b Batch) LeaderEpoch() Epoch { return Epoch(binary.BigEndian.Uint32(b[atLeaderEpoch:])) }

// CRC is the checksum that the header claims.
func (b Batch) CRC() uint32 { return binary.BigEndian.Uint32(b[atCRC:]) }

// Attributes are the raw attribute bits.
func (b Batch) Attributes() int16 { return int16(binary.BigEndian.Uint16(b[atAttributes:])) }

// Codec is the compression of the records.
func (b Batch) Codec() Codec { return Codec(b.Attributes() & codecMask) }

// Control reports whether the batch holds a transaction marker rather than user records.
func (b Batch) Control() bool { return b.Attributes()&controlBit != 0 }

// DeleteHorizon reports whether the base timestamp is the time from which tombstones may be removed (KIP-534).
func (b Batch) DeleteHorizon() bool { return b.Attributes()&horizonBit != 0 }

// Transactional reports whether the batch belongs to a transaction.
func (b Batch) Transactional() bool { return b.Attributes()&transactionalBit != 0 }

// LastOffsetDelta is the distance from the first to the last record's offset.
func (b Batch) LastOffsetDelta() int32 { return int32(binary.BigEndian.Uint32(b[atLastOffsetDelta:])) }

// BaseTimestamp is the first record's timestamp in milliseconds.
func (b Batch) BaseTimestamp() int64 { return int64(binary.BigEndian.Uint64(b[atBaseTimestamp:])) }

// MaxTimestamp is the largest timestamp in milliseconds. It is unverified in a batch from a producer, and exact in a
// stored one (SetMaxTimestamp).
func (b Batch) MaxTimestamp() int64 { return int64(binary.BigEndian.Uint64(b[atMaxTimestamp:])) }

// ProducerID is the idempotent producer, or NoProducerID.
func (b Batch) ProducerID() ProducerID { return ProducerID(binary.BigEndian.Uint64(b[atProducerID:])) }

// ProducerEpoch is the producer's epoch.
func (b Batch) ProducerEpoch() ProducerEpoch {
	return ProducerEpoch(binary.BigEndian.Uint16(b[atProducerEpoch:]))
}

// BaseSequence is the sequence of the first record, or NoSequence.
func (b Batch) BaseSequence() Sequence { return Sequence(binary.BigEndian.Uint32(b[atBaseSequence:])) }

// LastSequence is the sequence of the last record; sequences wrap from 2^31-1 to 0.
func (b Batch) LastSequence() Sequence { return b.BaseSequence().Add(b.LastOffsetDelta()) }

// Count is the number of records.
func (b Batch) Count() int32 { return int32(binary.BigEndian.Uint32(b[atCount:])) }

// Plain appends to dst an uncompressed form of the batch, given its decompressed records. The result is only for
// reading, because its CRC is invalid.
func (b Batch) Plain(dst, records []byte) Batch {
	at := len(dst)
	dst = append(append(dst, b[:HeaderSize]...), records...)
	out := Batch(dst[at:])
	binary.BigEndian.PutUint32(out[atLength:], uint32(len(out)-Overhead))
	binary.BigEndian.PutUint16(out[atAttributes:], uint16(b.Attributes()&^codecMask))
	return out
}

// Records are the bytes after the header.
func (b Batch) Records() []byte { return b[HeaderSize:] }

// Add advances a sequence by n records, wrapping as Kafka's clients do.
func (s Sequence) Add(n int32) Sequence {
	return Sequence((int64(s) + int64(n)) & 0x7fffffff)
}

// Stamp writes the base offset and leader epoch in place (B3).
func (b Batch) Stamp(base Offset, epoch Epoch) {
	binary.BigEndian.PutUint64(b[atBaseOffset:], uint64(base))
	binary.BigEndian.PutUint32(b[atLeaderEpoch:], uint32(epoch))
}

// foreignBit marks the producer IDs of another cluster. Local IDs never get this high, so the two cannot collide.
const foreignBit ProducerID = 1 << 62

// Foreign reports whether the ID belongs to a producer of another cluster.
func (id ProducerID) Foreign() bool { return id >= 0 && id&foreignBit != 0 }

// Original returns the ID by which the producer knows itself: the one that Adopt has marked as foreign.
func (id ProducerID) Original() ProducerID {
	if id.Foreign() {
		return id &^ foreignBit
	}
	return id
}

// Adopt converts a batch from another cluster in place: it sets the leader epoch and marks the producer ID as foreign.
func (b Batch) Adopt(epoch Epoch) {
	b.Stamp(b.BaseOffset(), epoch)
	if id := b.ProducerID(); id >= 0 && !id.Foreign() {
		binary.BigEndian.PutUint64(b[atProducerID:], uint64(id|foreignBit))
		binary.BigEndian.PutUint32(b[atCRC:], b.ComputeCRC())
	}
}

// Renumber resets a stored batch to the form in which the given producer would send it. For a non-idempotent producer,
// pass NoProducerID, -1 and NoSequence. The batch must not be Transactional.
func (b Batch) Renumber(id ProducerID, epoch ProducerEpoch, first Sequence) {
	b.Stamp(0, NoEpoch)
	// Only a broker may set LogAppendTime.
	binary.BigEndian.PutUint16(b[atAttributes:], uint16(b.Attributes())&^logAppendTimeBit)
	binary.BigEndian.PutUint64(b[atProducerID:], uint64(id))
	binary.BigEndian.PutUint16(b[atProducerEpoch:], uint16(epoch))
	binary.BigEndian.PutUint32(b[atBaseSequence:], uint32(first))
	binary.BigEndian.PutUint32(b[atCRC:], b.ComputeCRC())
}

// ComputeCRC is the CRC-32C that the header should hold.
func (b Batch) ComputeCRC() uint32 { return crc32.Checksum(b[atAttributes:], castagnoli) }

// PrefixSum extends a running CRC-32C with the first PrefixSize bytes of b; sum is 0 for the first batch. Together with
// the batches' own CRCs it covers every bit of a sequence of batches. b needs only its header.
func (b Batch) PrefixSum(sum uint32) uint32 { return crc32.Update(sum, castagnoli, b[:PrefixSize]) }

// Check verifies that the batch may be stored (B2). It allocates only on error. Error: ErrCorrupt, wrapped with the
// reason.
func (b Batch) Check() error {
	if err := b.checkHeader(); err != nil || b.Codec() != None {
		return err
	}
	return b.checkRecords()
}

func (b Batch) checkHeader() error {
	if got, want := b.ComputeCRC(), b.CRC(); got != want {
		return fmt.Errorf("%w: CRC is %08x, header says %08x", ErrCorrupt, got, want)
	}
	if b.Codec() > Zstd {
		return fmt.Errorf("%w: unknown codec %d", ErrCorrupt, b.Codec())
	}
	if b.LastOffsetDelta() < 0 || b.Count() < 0 {
		return fmt.Errorf("%w: lastOffsetDelta %d, %d records", ErrCorrupt, b.LastOffsetDelta(), b.Count())
	}
	if id := b.ProducerID(); id < NoProducerID ||
		(id != NoProducerID && (b.ProducerEpoch() < 0 || b.BaseSequence() < 0 && !b.unnumbered()) && !b.Control()) {
		return fmt.Errorf("%w: producer id %d with epoch %d and sequence %d", ErrCorrupt, id, b.ProducerEpoch(), b.BaseSequence())
	}
	return nil
}

// unnumbered reports whether this is a transactional batch without a sequence, as the group coordinator writes on a
// producer's behalf for its offsets.
func (b Batch) unnumbered() bool { return b.Transactional() && b.BaseSequence() == NoSequence }

// CheckFresh is Check for a batch from a producer. It also requires at least one record, no offset gaps, and a sequence
// if there is a producer ID.
func (b Batch) CheckFresh() error {
	if err := b.CheckFreshHeader(); err != nil || b.Codec() != None {
		return err
	}
	return b.checkRecords()
}

// CheckFreshHeader is CheckFresh without the records, for callers that Scan them anyway.
func (b Batch) CheckFreshHeader() error {
	if b.ProducerID() != NoProducerID && b.unnumbered() && !b.Control() {
		return fmt.Errorf("%w: producer id %d without a sequence", ErrCorrupt, b.ProducerID())
	}
	if n := b.Count(); n < 1 || n != b.LastOffsetDelta()+1 {
		return fmt.Errorf("%w: %d records for offset deltas 0..%d", ErrCorrupt, n, b.LastOffsetDelta())
	}
	return b.checkHeader()
}
