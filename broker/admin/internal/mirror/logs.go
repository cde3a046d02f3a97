package mirror

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/streambus/streambus/engine/batch"
)

var (
	errOldFormat  = permanentf("its records have a message format from before Kafka 0.11; use MirrorMaker for this topic")
	errNoFailback = permanentf("cannot fail back at the same offsets")
)

// lastCommonOffset returns the highest offset that both logs hold, if there is one.
func lastCommonOffset(source, target *partitionLog) (offset int64, ok bool) {
	offset = min(source.end, target.end) - 1
	return offset, offset >= max(source.start, target.start)
}

// tail is what both clusters return for a fetch at their last common offset. A batch is nil if nothing was returned.
type tail struct {
	offset         int64
	source, target batch.Batch
	err            error
}

// inconclusive reports whether a batch is missing that a log without compaction must have. That is no evidence of
// divergence: a broker with tiered storage returns nothing when a remote read is slow.
func (t tail) inconclusive() bool {
	return t.target == nil || t.source == nil && !t.target.IsPlaceholder()
}

// matches reports whether both batches stem from the same write. Truncation and re-creation replace a suffix of the log,
// so a match vouches for the earlier batches too. Producer IDs and leader epochs differ by design.
func (t tail) matches(compacted bool) bool {
	holds := func(b batch.Batch) bool { return b != nil && int64(b.BaseOffset()) <= t.offset && b.Count() > 0 }
	a, b := t.source, t.target
	switch {
	case holds(a) && b != nil && b.IsPlaceholder() && int64(b.BaseOffset()) == t.offset:
		return false // the mirror found no record at this offset, and now there is one
	case !holds(a) || !holds(b):
		return compacted || holds(a) == holds(b)
	case a.BaseOffset() != b.BaseOffset() || a.LastOffset() != b.LastOffset() || a.Control() != b.Control():
		return false
	case rewritten(a) || rewritten(b) || a.Codec() != b.Codec():
		return true // compaction and recompression preserve only the offsets of a batch
	}
	return a.BaseTimestamp() == b.BaseTimestamp() && bytes.Equal(a.Records(), b.Records())
}

// bothAbort reports whether each cluster has aborted a transaction that was open at the cutover: the target at once, and
// the source when it timed out.
func (t tail) bothAbort() bool {
	aborts := func(b batch.Batch) bool {
		if b == nil || int64(b.BaseOffset()) != t.offset {
			return false
		}
		kind, _, ok := b.ControlType()
		return ok && kind == batch.Abort
	}
	return aborts(t.source) && aborts(t.target)
}

// rewritten reports whether compaction has changed the records of a batch.
func rewritten(b batch.Batch) bool { return b.DeleteHorizon() || !complete(b) }

// complete reports whether a batch has a record for each of its offsets.
func complete(b batch.Batch) bool { return b.Count() == b.LastOffsetDelta()+1 }

// fingerprint identifies the records of a batch for the verification table.
func fingerprint(b batch.Batch) string {
	if b == nil {
		return "-"
	}
	sum := crc32.ChecksumIEEE(binary.BigEndian.AppendUint64(nil, uint64(b.BaseTimestamp()))) // markers differ only in this
	return fmt.Sprintf("%08x", crc32.Update(sum, crc32.IEEETable, b.Records()))
}

// chunk is consecutive whole batches of one partition.
type chunk struct {
	batches    []byte
	base, next int64 // base offset of the first batch, and the offset after the last
	records    int64
	gaps       bool // some offsets from the fetch offset up to next have no record
}

// cutChunk takes the whole batches from the response to a fetch at an offset. Brokers may truncate the last batch.
func cutChunk(fetched []byte, offset int64) (chunk, error) {
	c, size := chunk{base: offset, next: offset}, 0
	for size < len(fetched) {
		_, err := batch.SizeOf(fetched[size:]) // recognizes an old format in fewer bytes than a header has
		var b batch.Batch
		if err == nil {
			b, err = batch.First(fetched[size:])
		}
		switch {
		case errors.Is(err, batch.ErrShort):
			c.batches = fetched[:size]
			return c, nil
		case errors.Is(err, batch.ErrMagic):
			return chunk{}, errOldFormat
		case err != nil:
			return chunk{}, permanentError{err}
		}
		if size == 0 {
			c.base = int64(b.BaseOffset())
		}
		size += len(b)
		if next := int64(b.NextOffset()); next > c.next {
			c.gaps = c.gaps || int64(b.BaseOffset()) > c.next || !complete(b)
			c.next, c.records = next, c.records+int64(b.Count())
		}
	}
	c.batches = fetched
	return c, nil
}

// preamble returns what precedes a chunk, fetched at an offset, on its way to a target log that should end at targetEnd.
func preamble(c chunk, offset, targetEnd int64) batch.Batch {
	switch {
	case targetEnd > 0:
		// The broker accepts gaps, so without this it would not notice that it has lost acknowledged batches.
		return batch.Precondition(batch.Offset(targetEnd))
	case c.base > offset:
		// Compaction has removed the first records. An empty log would start at the first batch, and committed offsets
		// below that would be out of range.
		return batch.Placeholder(batch.Offset(offset))
	}
	return nil
}

// checkFailback returns an error unless the records of source can continue the log of target.
func checkFailback(source, target partitionLog) error {
	switch {
	case source.err != nil || target.err != nil:
		return nil
	case target.end > source.end:
		return fmt.Errorf("%w: %s ends at %d on the original cluster and at %d on StreamBus: a producer has written there",
			errNoFailback, source.partitionID, target.end, source.end)
	case target.end < source.start:
		return fmt.Errorf("%w: %s ends at %d on the original cluster, and StreamBus has deleted the records before %d",
			errNoFailback, source.partitionID, target.end, source.start)
	}
	return nil
}
