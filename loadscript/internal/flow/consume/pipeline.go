package consume

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// pipeline is the state that the members of a processing flow share: the output topic, and the records that were read
// but not yet committed. The latency of a record that is read again after an abort counts from its first read.
type pipeline struct {
	flow    *consumeFlow
	out     *flow.Topic
	latency *hist.Recorder
	done    atomic.Int64 // records in committed transactions
	inDoubt atomic.Bool  // a transaction's outcome must be looked up on the cluster

	valuesMu sync.Mutex
	values   *gen.Values // guarded by valuesMu; shared, so that gen.seq() is unique; nil passes input values through

	mu        sync.Mutex
	open      map[int32][]pendingRecord // guarded by mu; by partition, in offset order
	committed map[int32]int64           // guarded by mu; the next offset to read, by partition
}

// pendingRecord is a record that was read and not yet committed.
type pendingRecord struct {
	offset int64
	at     int64 // time of the first read, in Unix nanoseconds
	stamp  stamps.Stamp
}

// newPipeline returns the pipeline of a flow that writes to out. The producers of its input topic must be open.
func newPipeline(f *consumeFlow, out *flow.Topic) (_ *pipeline, err error) {
	m := f.run.Metrics
	out.Ledger.Follow(f.topic.Ledger)
	p := &pipeline{flow: f, out: out, latency: m.Recorder(m.Process, m.Submetric("", f.plan.Group).Process),
		open: map[int32][]pendingRecord{}, committed: map[int32]int64{}}
	if v := f.plan.Process.Value; v != nil {
		p.values, err = gen.NewValues(*v, f.run.Plan.RecordSeed()^1<<40, 0, 1)
	}
	return p, err
}

// value returns the output value for an input value.
func (p *pipeline) value(in []byte) []byte {
	if p.values == nil {
		return in
	}
	p.valuesMu.Lock()
	defer p.valuesMu.Unlock()
	if out := p.values.Append([]byte{}, p.flow.run.Clocks.NowNs()); !p.values.Null() {
		return out
	}
	return nil
}

func (p *pipeline) read(r pendingRecord) {
	p.mu.Lock()
	defer p.mu.Unlock()
	partition := r.stamp.Partition
	list := p.open[partition]
	if n := len(list); n > 0 && r.offset <= list[n-1].offset || r.offset < p.committed[partition] {
		return
	}
	p.open[partition] = append(list, r)
}

// uncommitted returns how many records were read and not yet committed.
func (p *pipeline) uncommitted() (n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, list := range p.open {
		n += int64(len(list))
	}
	return n
}

// total returns how many records are in committed transactions. It returns 0 on a nil pipeline.
func (p *pipeline) total() int64 {
	if p == nil {
		return 0
	}
	return p.done.Load()
}

// markCommitted records that the group has committed the offset next, so all earlier records are processed.
func (p *pipeline) markCommitted(partition int32, next int64) {
	run := p.flow.run
	p.mu.Lock()
	defer p.mu.Unlock()
	if next <= p.committed[partition] {
		return
	}
	p.committed[partition] = next
	p.flow.reader.Committed(partition, next)
	now, list := run.Clocks.NowNs(), p.open[partition]
	for len(list) > 0 && list[0].offset < next {
		r := list[0]
		list = list[1:]
		p.out.Ledger.Processed(r.stamp.Producer, partition, r.stamp.Sequence)
		p.latency.Record(run.Schedule.Slot(time.Duration(r.stamp.IntendedNs-run.Clocks.ZeroNs.Load())), time.Duration(now-r.at))
		p.done.Add(1)
	}
	p.open[partition] = list
}

// fetchCommits fetches the group's stable committed offsets and applies them. known is false if any is unavailable.
func (p *pipeline) fetchCommits(ctx context.Context) (at map[int32]int64, known bool) {
	f := p.flow
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	committed, err := f.run.Admin.FetchOffsets(kadm.RequireStable(ctx), f.group)
	at, known = map[int32]int64{}, err == nil
	for partition := range f.topic.Partitions {
		switch o, ok := committed.Lookup(f.topic.Plan.Name, partition); {
		case ok && o.Err != nil:
			known = false
		case ok && o.At >= 0:
			at[partition] = o.At
			p.markCommitted(partition, o.At+f.topic.Base.Load())
		}
	}
	return at, known
}
