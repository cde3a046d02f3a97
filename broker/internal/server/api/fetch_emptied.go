package api

import (
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Compaction keeps the headers of some batches whose records are all gone, because replicas derive leader epochs and
// producer sequences from them. Consumers need none of that, and some cannot read it: kafka-go panics at two emptied
// batches in a row, and KafkaJS never gets past a response that has nothing else. So a consumer gets an offset gap
// instead. The exception is the last batch that it may read, which takes its position to the end of the log.

// maxFilteredBytes limits a read that has to be copied, because emptied batches lie between its records.
const maxFilteredBytes = 1 << 20

// mayHaveEmptied reports whether a local log can have emptied batches. A topic keeps them when its cleanup.policy changes.
func mayHaveEmptied(t *topics.Topic, p *partition.Partition) bool {
	_, hasGaps := p.Erased()
	return hasGaps || t.Compacted()
}

// isHidden reports whether a batch is withheld from a consumer that may read up to upper.
func isHidden(h batch.Batch, upper batch.Offset) bool {
	return h.Count() == 0 && h.NextOffset() < upper
}

// visibleBatches is a read for a consumer.
type visibleBatches struct {
	engine.Span
	from   batch.Offset // the fetch offset, or the end of the hidden batches that follow it
	copied int          // bytes of heap that the Span keeps alive because hidden batches were removed from it
}

// readVisible reads like read, but leaves out the hidden batches. The result is empty only if no visible batch follows
// from.
func readVisible(read func(from batch.Offset, maxBytes int) (engine.Span, error), from, upper batch.Offset,
	maxBytes int) (visibleBatches, error) {
	for {
		span, err := read(from, maxBytes)
		if err != nil {
			return visibleBatches{}, err
		}

		hidden, visible := 0, 0
		err = span.Headers(func(h batch.Batch, _ int) bool {
			if !isHidden(h, upper) {
				visible++
				return true
			}
			hidden++
			if visible == 0 {
				from = h.NextOffset()
			}
			return true
		})
		if err == nil && hidden == 0 {
			return visibleBatches{Span: span, from: from}, nil
		}

		// Without a visible batch, the next read continues after the hidden ones.
		var v visibleBatches
		switch {
		case err != nil || visible == 0:
		case span.Size() > maxFilteredBytes:
			maxBytes = maxFilteredBytes
		default:
			v, err = copyVisible(span, from, upper)
		}
		span.Release()
		if err != nil || v.Size() > 0 {
			return v, err
		}
	}
}

// copyVisible copies the visible batches of a span to the heap.
func copyVisible(span engine.Span, from, upper batch.Offset) (visibleBatches, error) {
	rest, err := span.AppendTo(nil)
	if err != nil {
		return visibleBatches{}, err
	}

	kept := rest[:0]
	for len(rest) > 0 {
		b, err := batch.First(rest)
		if err != nil {
			return visibleBatches{}, err
		}
		rest = rest[len(b):]
		if !isHidden(b, upper) {
			kept = append(kept, b...)
		}
	}
	return visibleBatches{Span: engine.MemorySpan(span.Next(), kept), from: from, copied: cap(kept)}, nil
}
