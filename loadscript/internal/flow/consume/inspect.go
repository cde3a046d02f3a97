package consume

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// inspector judges the records of a consume flow without the ledger, so it also works on those of other producers. It
// checks their content, and measures their latency from their timestamps. The flow's members share it.
type inspector struct {
	flow    *consumeFlow
	expect  reply.Conditions
	decoder gen.Decoder // nil without a schema

	skip  sync.Once
	first []int64 // by partition, the first offset whose latency counts; final before the members poll

	mu    sync.Mutex
	found evaluate.Inspection
}

// newInspector returns nil if the flow needs none.
func newInspector(f *consumeFlow) (*inspector, error) {
	if !f.plan.ByTimestamp && !f.plan.ChecksContent() {
		return nil, nil
	}
	decoder, err := gen.NewDecoder(f.plan.Schema)
	return &inspector{flow: f, expect: reply.Compile(f.plan.Expect), decoder: decoder, first: f.topic.Begin}, err
}

// skipWaiting excludes the records that arrived before the members were allowed to read, because their latency would
// be that of the run's preparation.
func (in *inspector) skipWaiting(ctx context.Context) {
	in.skip.Do(func() {
		f := in.flow
		ends, err := kclient.EndOffsets(ctx, f.run.Admin, f.topic.Plan.Name, f.topic.Partitions)
		if err != nil {
			f.run.CountError(err)
			return
		}
		in.first = ends
	})
}

// inspect judges a record that was delivered at nowNs.
func (in *inspector) inspect(r *kgo.Record, offset int64, stamp stamps.Stamp, nowNs int64, e2e *hist.Recorder) {
	f := in.flow
	if f.plan.ByTimestamp && stamp.RunID != f.run.RunID && offset >= in.first[r.Partition] {
		in.measure(r.Timestamp, nowNs, e2e)
	}
	if !f.plan.ChecksContent() {
		return
	}
	if why := in.violation(r); why != "" {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.found.Add(evaluate.Inspection{Wrong: 1, Examples: []string{fmt.Sprintf("%s/%d at offset %d: %s", r.Topic, r.Partition, r.Offset, why)}})
	}
}

// measure records a latency in the stage of its delivery, because a timestamp can lie before the run.
func (in *inspector) measure(timestamp time.Time, nowNs int64, e2e *hist.Recorder) {
	f := in.flow
	zero := f.run.Clocks.ZeroNs.Load()
	readsBacklog := f.run.Plan.CatchesUp(f.plan) && f.catchUp.took.Load() == 0
	if zero == 0 || readsBacklog || timestamp.UnixMilli() < 0 { // -1 means that the record has no timestamp
		return
	}
	latency := time.Unix(0, nowNs).Sub(timestamp)
	e2e.Record(f.run.Schedule.Slot(time.Duration(nowNs-zero)), max(latency, 0))
	if latency < -time.Millisecond {
		in.mu.Lock()
		defer in.mu.Unlock()
		in.found.Ahead++
	}
}

// violation returns why a record is wrong, or "".
func (in *inspector) violation(r *kgo.Record) string {
	parts := in.flow.run.Parts(r, in.decoder)
	if in.decoder != nil {
		parts.ValueJSON()
	}
	why := in.expect.Violation(parts, nil)
	if parts.Err != nil {
		return "cannot be decoded: " + parts.Err.Error()
	}
	return why
}

// result returns the findings so far.
func (in *inspector) result() evaluate.Inspection {
	in.mu.Lock()
	defer in.mu.Unlock()
	found := in.found
	found.Examples = slices.Clone(found.Examples)
	return found
}
