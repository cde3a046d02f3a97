package runner

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// topicState is one topic of a running scenario.
type topicState struct {
	plan        plan.Topic
	partitions  int32
	created     bool // created by this run
	begin       []int64
	ledger      *ledger.Topic
	stalls      []measure.StallTracker // by partition
	counters    []measure.Partition
	ends        logEnds
	settings    workload.Settings // on the cluster
	replication int
	logStart    []int64        // log start offsets at verification; nil if retention cannot have applied
	skipped     ledger.Verdict // the most losses that the violationWatcher confirmed
	base        atomic.Int64   // offset base in the ledger; above 0 once the topic was re-created
	deleted     bool           // the topic no longer existed at verification
	grown       atomic.Bool    // partitions were added during the run

	// Kinds do not import each other. They meet in the fields below, which they set when they open.

	Writers []topicWriter
	Readers []topicReader
	// Probed is set if every partition gets a probe record. A probe obeys its key, so a flow with few keys does not
	// reach them all. The consumers of other topics start at fixed offsets instead.
	Probed bool
	// Requests is nil unless the topic's records expect replies.
	Requests requestTracker
	// OnDeadLetter receives each record of a dead-letter topic when that is read back.
	OnDeadLetter []func(*kgo.Record)
}

// logEnds holds the last polled end offsets of a topic's partitions.
type logEnds struct{ high, stable []atomic.Int64 } // high watermarks and last stable offsets

func newLogEnds(partitions int32) logEnds {
	return logEnds{make([]atomic.Int64, partitions), make([]atomic.Int64, partitions)}
}

// recordLag records a consumer's lag in a partition for the current sample.
func (t *topicState) recordLag(partition int32, lag int64) {
	p := &t.counters[partition]
	p.Lag = max(p.Lag, lag)
}

// raiseBase records the offset base of the newest incarnation that any client has seen.
func (f *topicState) raiseBase(base int64) {
	for {
		have := f.base.Load()
		if base <= have || f.base.CompareAndSwap(have, base) {
			return
		}
	}
}

// ledgerOffset converts an offset in a topic's incarnation to the ledger's offset space. -1 (unknown) is unchanged.
func ledgerOffset(offset, base int64) int64 {
	if offset < 0 {
		return offset
	}
	return offset + base
}

// topicWriter is a producer of a topic.
type topicWriter struct {
	Plan    *plan.Produce
	Streams []*ledger.Stream
}

// topicReader is a flow that consumes a topic.
type topicReader struct {
	// Ledger is nil if the flow's deliveries say nothing about what the log holds.
	Ledger        *ledger.Reader
	ReadCommitted bool
}

// requestTracker follows the records that producers send to a topic. It is safe for concurrent use.
type requestTracker interface {
	// Probe tracks a probe record.
	Probe(r *kgo.Record)
	// Track tracks a record that is about to be sent, and appends its requests to list. The times are on the load clock.
	Track(list []*reply.Tracked, r *kgo.Record, slot int, intended, now time.Duration) []*reply.Tracked
	// Cancel takes the result of Track, for a record that was rejected or aborted.
	Cancel(list []*reply.Tracked, aborted bool)
}
