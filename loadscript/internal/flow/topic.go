package flow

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

// Topic is one topic of a running scenario.
type Topic struct {
	Plan        plan.Topic
	Partitions  int32
	Created     bool // created by this run
	Begin       []int64
	Ledger      *ledger.Topic
	Stalls      []measure.StallTracker // by partition
	Counters    []measure.Partition
	Ends        logEnds
	Settings    workload.Settings // on the cluster
	Replication int
	LogStart    []int64        // log start offsets at verification; nil if retention cannot have applied
	Skipped     ledger.Verdict // the most losses that the violationWatcher confirmed
	Base        atomic.Int64   // offset base in the ledger; above 0 once the topic was re-created
	Deleted     bool           // the topic no longer existed at verification
	Grown       atomic.Bool    // partitions were added during the run

	// Kinds do not import each other. They meet in the fields below, which they set when they open.

	Writers []Writer
	Readers []Reader
	// Probed is set if every partition gets a probe record. A probe obeys its key, so a flow with few keys does not
	// reach them all. The consumers of other topics start at fixed offsets instead.
	Probed bool
	// Requests is nil unless the topic's records expect replies.
	Requests Tracker
	// OnDeadLetter receives each record of a dead-letter topic when that is read back.
	OnDeadLetter []func(*kgo.Record)
}

// logEnds holds the last polled end offsets of a topic's partitions.
type logEnds struct{ High, Stable []atomic.Int64 } // high watermarks and last stable offsets

func NewLogEnds(partitions int32) logEnds {
	return logEnds{make([]atomic.Int64, partitions), make([]atomic.Int64, partitions)}
}

// RecordLag records a consumer's lag in a partition for the current sample.
func (t *Topic) RecordLag(partition int32, lag int64) {
	p := &t.Counters[partition]
	p.Lag = max(p.Lag, lag)
}

// RaiseBase records the offset base of the newest incarnation that any client has seen.
func (f *Topic) RaiseBase(base int64) {
	for {
		have := f.Base.Load()
		if base <= have || f.Base.CompareAndSwap(have, base) {
			return
		}
	}
}

// LedgerOffset converts an offset in a topic's incarnation to the ledger's offset space. -1 (unknown) is unchanged.
func LedgerOffset(offset, base int64) int64 {
	if offset < 0 {
		return offset
	}
	return offset + base
}

// Writer is a producer of a topic.
type Writer struct {
	Plan    *plan.Produce
	Streams []*ledger.Stream
}

// Reader is a flow that consumes a topic.
type Reader struct {
	// Ledger is nil if the flow's deliveries say nothing about what the log holds.
	Ledger        *ledger.Reader
	ReadCommitted bool
}

// Tracker follows the records that producers send to a topic. It is safe for concurrent use.
type Tracker interface {
	// Probe tracks a probe record.
	Probe(r *kgo.Record)
	// Track tracks a record that is about to be sent, and appends its requests to list. The times are on the load clock.
	Track(list []*reply.Tracked, r *kgo.Record, slot int, intended, now time.Duration) []*reply.Tracked
	// Cancel takes the result of Track, for a record that was rejected or aborted.
	Cancel(list []*reply.Tracked, aborted bool)
}
