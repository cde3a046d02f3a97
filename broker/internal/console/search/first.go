package search

import (
	"errors"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// FirstRecord returns the first offset in [from, end) that a read_committed consumer would not skip, or else end. Its
// timestamp is that of its batch, from the header. It reuses *buffer. With an error, the offset is how far it got.
func FirstRecord(log Log, from, end batch.Offset, buffer *[]byte) (_ batch.Offset, ms int64, err error) {
	const maxReads = 16
	for reads, size := 0, 1; from < end; reads, size = reads+1, 64<<10 { // the first batch usually is the one
		if reads == maxReads {
			return from, 0, errors.New("too many aborted records to skip")
		}
		span, err := log.Read(from, end, size)
		if err != nil {
			return from, 0, err
		}
		next, aborted := span.Next(), span.Aborted()
		*buffer, err = span.AppendTo((*buffer)[:0])
		span.Release()
		if err != nil {
			return from, 0, err
		}
		for rest := *buffer; len(rest) > 0; {
			b, err := batch.First(rest)
			if err != nil {
				return from, 0, err
			}
			if !hidden(b, aborted) {
				return max(from, b.BaseOffset()), firstTimestamp(b), nil
			}
			rest = rest[len(b):]
		}
		from = max(from, next)
	}
	return end, 0, nil
}

// hidden reports whether a batch has no records for a read_committed consumer.
func hidden(b batch.Batch, aborted []engine.AbortedTxn) bool {
	return b.Control() || b.Count() == 0 || isAborted(b, aborted)
}

func firstTimestamp(b batch.Batch) int64 {
	if b.LogAppendTime() || b.DeleteHorizon() { // the base timestamp is not a record's
		return b.MaxTimestamp()
	}
	return b.BaseTimestamp()
}
