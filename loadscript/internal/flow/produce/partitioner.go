package produce

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// partitioner places one producer's keyless records. The client's own cannot, because a record's stamp has its partition.
//
// Like the Java client (KIP-794), it leaves a partition after a number of bytes, but waits for the end of the open batch, up
// to a limit. Unlike that client, it takes the partitions in turn and does not avoid slow brokers, which a test must expose.
type partitioner struct {
	partitions  int32
	least, most int // bytes for one partition
	linger      time.Duration

	first, current int64         // modulo partitions
	bytes          int           // for the current partition
	opened         time.Duration // when the open batch got its first record
	idled          bool          // the pacer has slept since the last record
	sent           atomic.Bool   // the client has sent a batch since opened
}

// newPartitioner returns the partitioner of producer n of the flow's count. batch is the result of batchLimit.
func newPartitioner(flow *plan.Produce, batch int, partitions int32, n, count int) *partitioner {
	first := int64(n) * int64(partitions) / int64(count)
	p := &partitioner{partitions: partitions, linger: flow.Linger, first: first, current: first,
		least: plan.JavaBatchSize, most: max(batch, plan.JavaBatchSize)}
	if flow.Partitioner == plan.Rotate {
		p.least = 1
	} else if flow.JavaBatch {
		p.least, p.most = batch, 2*batch
	}
	return p
}

// recordOverhead is the least that a batch needs for a record's attributes, deltas and lengths.
const recordOverhead = 7

// place returns the partition of a record whose value and headers have the given size.
func (p *partitioner) place(size int, now time.Duration) int32 {
	// A client that cannot reach a leader sends nothing, so a batch also counts as closed well after its linger.
	closed := p.idled && (p.sent.Load() || now-p.opened >= 2*p.linger)
	if p.bytes >= p.most || (closed && p.bytes >= p.least) {
		p.current, p.bytes = p.current+1, 0
	}
	if closed || p.bytes == 0 {
		p.opened = now
		p.sent.Store(false)
	}
	p.bytes, p.idled = p.bytes+size+recordOverhead, false
	return int32(p.current % int64(p.partitions))
}

// noteIdlePartitions reports the flows whose sticky partitioners did not reach every partition.
func (s *produceFlows) noteIdlePartitions() {
	reached := map[*plan.Produce]map[int64]bool{}
	for _, sh := range s.shards {
		if reached[sh.flow] == nil {
			reached[sh.flow] = map[int64]bool{}
		}
		for _, client := range sh.clients {
			p, n := client.partitioner, int64(sh.topic.Partitions)
			for i := p.first; p.bytes > 0 && i <= min(p.current, p.first+n); i++ {
				reached[sh.flow][i%n] = true
			}
		}
	}
	for i := range s.Plan.Produce {
		f := &s.Plan.Produce[i]
		if n := int(s.Topics[f.Topic.Name].Partitions); f.Keyless() && f.Partitioner == plan.Sticky && len(reached[f]) < n {
			s.Outcome.Notes = append(s.Outcome.Notes, fmt.Sprintf("the sticky partitioner reached %d of the %d partitions of %s: "+
				`to load them all, send more, or use keys or partitioner = "rotate"`, len(reached[f]), n, f.Topic.Name))
			// One example is enough for a list of topics.
			return
		}
	}
}

// javaRatioFactor is the safety factor by which the Java client multiplies its estimate of the compression ratio.
const javaRatioFactor = 1.05

// batchLimit returns the bytes that a batch of the flow may have before compression, which is what franz-go limits. The Java
// client applies batch.size after compression, so this compresses sample records to convert it.
func (s *produceFlows) batchLimit(flow *plan.Produce) (int, error) {
	topic := s.Topics[flow.Topic.Name]
	// The broker must accept the batch even if it does not compress at all.
	accepted := cmp.Or(topic.Settings.MessageLimit(), plan.DefaultMessageBytes)
	if capsBatch(flow, topic.Settings.MessageLimit()) {
		note := fmt.Sprintf("batches are limited to %d bytes instead of %d, because that is the max.message.bytes of topic %s",
			accepted, flow.BatchBytes, flow.Topic.Name)
		if !slices.Contains(s.Outcome.Notes, note) {
			s.Opts.Note("note: %s", note)
			s.Outcome.Notes = append(s.Outcome.Notes, note)
		}
		return accepted, nil
	}
	most := min(accepted, 1<<20)
	compressor, err := newCompressor(flow)
	if err != nil || compressor == nil || !flow.JavaBatch || flow.Streams() || flow.BatchBytes >= most {
		return flow.BatchBytes, err
	}
	generators, err := gen.NewRecords(flow, gen.SampleSeed, 0, 0, 1)
	if err != nil {
		return 0, err
	}
	builder := probeBuilder{&shard{run: s.Env, flow: flow, topic: topic}, generators}
	var sample []byte
	for i := int32(0); len(sample) < 2*flow.BatchBytes; i++ {
		for _, r := range builder.build(1, 0) {
			encoded := kmsg.Record{OffsetDelta: i, Key: r.Key, Value: r.Value}
			for _, h := range r.Headers {
				encoded.Headers = append(encoded.Headers, kmsg.Header(h))
			}
			sample = encoded.AppendTo(sample)
		}
	}
	compressed, _ := compressor.Compress(new(bytes.Buffer), sample)
	ratio := float64(len(compressed)) / float64(len(sample))
	if flow.Keyless() && topic.Partitions > 1 {
		// A change of partition leaves a small batch that hardly compresses. The Java client's estimate jumps with each and falls
		// slowly, so it varies between the true ratio and 1.
		ratio = (ratio + 1) / 2
	}
	ratio *= javaRatioFactor
	return min(max(int(float64(flow.BatchBytes)/ratio), flow.BatchBytes), most), nil
}

// capsBatch reports whether the flow's batches must be limited to its topic's max.message.bytes, which is 0 if it is
// unknown. The Java client splits a batch that the broker refuses, but franz-go fails its records. A script's own batch
// is limited only if the broker would certainly refuse it, because a compressed one may fit.
func capsBatch(flow *plan.Produce, limit int) bool {
	accepted := cmp.Or(limit, plan.DefaultMessageBytes)
	random := flow.Value.Kind == plan.ValueBytes && flow.Value.Compressible == 0 && !flow.Value.Letters
	switch {
	case flow.BatchBytes <= accepted:
		return false
	case flow.SmallestBatch() > accepted:
		// The client would refuse the largest records. That is harmless only if the broker would too, and helps only if
		// the others fit.
		othersFit := int(flow.Value.MeanSize())+plan.BatchOverhead <= accepted
		return !flow.BatchGiven && limit > 0 && othersFit && (flow.Compression == "none" || random)
	}
	return !flow.BatchGiven || (limit > 0 && flow.Compression == "none")
}
