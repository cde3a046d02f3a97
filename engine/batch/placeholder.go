package batch

import "encoding/binary"

// preconditionEpoch, in place of a leader epoch, turns a placeholder into a precondition.
const preconditionEpoch Epoch = -2

// Placeholder returns a batch that takes up one offset and has no records, like one that compaction has emptied. A mirror
// writes it to move an end of a log to an offset at which the source has no record.
func Placeholder(at Offset) Batch {
	const none = ^uint64(0)
	b := make(Batch, HeaderSize)
	binary.BigEndian.PutUint32(b[atLength:], HeaderSize-Overhead)
	b[atMagic] = 2
	binary.BigEndian.PutUint64(b[atBaseTimestamp:], none)
	binary.BigEndian.PutUint64(b[atMaxTimestamp:], none)
	b.Renumber(NoProducerID, -1, NoSequence)
	b.Stamp(at, NoEpoch)
	return b
}

// IsPlaceholder reports whether b is a Placeholder.
func (b Batch) IsPlaceholder() bool {
	return b.Count() == 0 && b.LastOffsetDelta() == 0 && b.MaxTimestamp() == -1 && b.ProducerID() == NoProducerID
}

// Precondition returns a batch that is never stored. It tells the broker to refuse the mirrored batches that follow it
// unless the log reaches end, which must be positive. An older broker skips it as a batch that it already has.
func Precondition(end Offset) Batch {
	b := Placeholder(end - 1)
	b.Stamp(end-1, preconditionEpoch)
	return b
}

// IsPrecondition reports whether b is a Precondition.
func (b Batch) IsPrecondition() bool {
	return b.LeaderEpoch() == preconditionEpoch && b.IsPlaceholder()
}
