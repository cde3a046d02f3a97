package api

import (
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/wire"
)

// fetchedSpans holds the records that a fetch has read but not sent.
type fetchedSpans struct {
	all   []engine.Span          // one per partition, in order; may be empty
	from  []*partition.Partition // the source of each span; nil for an empty one
	bytes int
}

func (x *fetchedSpans) add(span engine.Span, from *partition.Partition) {
	x.all = append(x.all, span)
	x.from = append(x.from, from)
	x.bytes += span.Size()
}

// drop releases the spans, and keeps the slices for reuse.
func (x *fetchedSpans) drop() {
	for i := range x.all {
		x.all[i].Release()
	}
	clear(x.from)
	x.all = x.all[:0]
	x.from = x.from[:0]
	x.bytes = 0
}

var _ listen.Lender = engine.Span{}

// splice moves the spans into a response. cuts has a position for each non-empty span.
func (x *fetchedSpans) splice(o *listen.Out, cuts []wire.Cut) {
	n := 0
	for i := range x.all {
		if x.all[i].Size() == 0 {
			continue
		}
		x.from[i].Traffic.Sent(x.all[i].Size())

		// o takes ownership of the span. Its slot is emptied, so that drop does not release it too.
		span := x.all[i]
		o.Splice(cuts[n].At, &span)
		x.all[i] = engine.Span{}
		n++
	}
}
