package produce

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// maxWarmProbes limits the probes, one per producer and partition, that warm up connections.
const maxWarmProbes = 256

// prober sends records before the clock starts, with which consumers check that they receive the load.
type prober struct {
	plan    *plan.Scenario
	shards  []*shard
	outcome *evaluate.Outcome
	senders []*probeSender
}

// probeSender is a producer with its probes.
type probeSender struct {
	*producer
	builder *probeBuilder
	records map[int32]kgo.Record
	// covers marks the one sender whose probes the consumers of its topic wait for.
	covers bool
}

// newProber builds the first probes of every producer: for all partitions within maxWarmProbes, or else for one. The
// first producer of each flow tries all partitions, until one has covered the topic.
func newProber(s *produceFlows) (*prober, error) {
	p := &prober{plan: s.Plan, shards: s.shards, outcome: s.Outcome}
	for i, sh := range s.shards {
		if !s.Plan.SendsProbes(sh.number) {
			continue
		}
		worker, workers := s.Opts.Segment.Worker(i, len(s.shards))
		generators, err := gen.NewRecords(sh.flow, s.Plan.RecordSeed(), 0, gen.ProbeWorker(worker), workers)
		if err != nil {
			return nil, err
		}
		builder, n := &probeBuilder{sh, generators}, int(sh.topic.Partitions)
		few := len(s.Plan.Produce)*max(sh.flow.Producers, 1)*n <= maxWarmProbes
		for j, client := range sh.clients {
			first, count := j == 0 && (i == 0 || s.shards[i-1].flow != sh.flow), 1
			if few || (first && !sh.topic.Probed) {
				count = n
			}
			sender := &probeSender{producer: client, builder: builder, records: builder.build(count, client.id)}
			if len(sender.records) == n && !sh.topic.Probed {
				sender.covers, sh.topic.Probed = true, true
			}
			p.senders = append(p.senders, sender)
		}
	}
	// process(…) forwards each probe to the partition of the same number. Each pass follows one more step of a chain.
	for range s.Plan.Processes() {
		for _, c := range s.Plan.Processes() {
			from, to := s.Topics[c.Topic.Name], s.Topics[c.Process.To.Name]
			to.Probed = to.Probed || (from.Probed && to.Partitions <= from.Partitions)
		}
	}
	return p, nil
}

// connectTimeout limits the wait for the connections of the producers that send no probes.
const connectTimeout = 2 * time.Second

// connect opens the connections of the producers that send no probes, so that their first latencies do not include a
// handshake. It ignores errors, which the load reports if they last.
func (p *prober) connect(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, sh := range p.shards {
		if p.plan.SendsProbes(sh.number) {
			continue
		}
		for _, producer := range sh.clients {
			wg.Go(func() {
				if _, err := kadm.NewClient(producer.client).BrokerMetadata(ctx); err == nil {
					_ = producer.client.EnsureProduceConnectionIsOpen(ctx)
				}
			})
		}
	}
	wg.Wait()
}

// send sends the probes. If again is set, only the senders that cover a topic do, for consumers that missed the first
// probes.
func (p *prober) send(ctx *setup.IdleContext, again bool) error {
	if again {
		p.senders = slices.DeleteFunc(p.senders, func(s *probeSender) bool { return !s.covers })
	}
	var wg sync.WaitGroup
	errs := make(chan failedProbe, 1)
	var sent, completed, acked atomic.Int64
	for _, s := range p.senders {
		if again {
			// A partition for which no key turns up this time gets its previous probe.
			maps.Copy(s.records, s.builder.build(len(s.records), 0))
		}
		if s.txn != nil {
			if err := s.client.BeginTransaction(); err != nil {
				return fmt.Errorf("%w: beginning a transaction: %w", kclient.ErrUnreachable, err)
			}
		}
		for _, partition := range slices.Sorted(maps.Keys(s.records)) {
			wg.Add(1)
			sent.Add(1)
			s.builder.shard.probes.Add(1)
			probe := new(s.records[partition])
			if tracker := s.builder.shard.topic.Requests; tracker != nil {
				tracker.Probe(probe)
			}
			s.client.Produce(ctx, probe, func(r *kgo.Record, err error) {
				defer wg.Done()
				if n := completed.Add(1); !again {
					ctx.Progress(int(n), int(sent.Load()), "probe records are acknowledged")
				}
				if err == nil {
					acked.Add(1)
					s.builder.shard.run.Inputs.Add(r, flow.InputProbe)
					return
				}
				select {
				case errs <- failedProbe{s.client, r, err, s.builder.shard.topic}:
				default: // keep the first error
				}
			})
		}
	}
	wg.Wait()
	p.outcome.ProbeRecords += acked.Load()
	select {
	case failed := <-errs:
		return failed.explain(ctx)
	default:
	}
	for _, s := range p.senders {
		if s.txn == nil {
			continue
		}
		if err := s.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
			return fmt.Errorf("%w: cannot commit the transaction of a probe record: %w", kclient.ErrUnreachable, err)
		}
	}
	return nil
}

type failedProbe struct {
	client *kgo.Client
	record *kgo.Record
	err    error
	topic  *flow.Topic
}

func (f failedProbe) explain(ctx context.Context) error {
	kind, err := kclient.ErrUnreachable, f.err
	if kclient.IsRejection(err) {
		kind, err = kclient.ErrRejected, explainSize(f.topic, kclient.Rejection(ctx, f.client, f.record, err))
	}
	return fmt.Errorf("%w: a probe record to %s/%d failed: %w", kind, f.record.Topic, f.record.Partition, err)
}

// probeBuilder builds probes that look like a flow's records, so that the broker accepts them and other consumers of
// the topic can parse them. Only the stamp identifies a probe. Generated IDs differ from the load's, so that an
// application does not take a record of the load for a duplicate.
type probeBuilder struct {
	shard *shard
	*gen.Records
}

// sizeTries is the number of values of varying size from which a probe takes the shortest. A size that the broker
// rejects should count as an error of the load, and not prevent the run.
const sizeTries = 16

// keyTries is the number of keys that are drawn for each wanted probe. With uniform keys, it misses one partition in
// 500 million.
const keyTries = 20

// build returns probes for up to count different partitions. Each is in the partition to which the load would send its
// key. Probes without a key take the partitions in turn, from next.
func (g *probeBuilder) build(count int, next uint32) map[int32]kgo.Record {
	sh, probes := g.shard, map[int32]kgo.Record{}
	now := g.EventTime(sh.run.Clocks.NowNs())
	place := newPlacement(sh.flow, nil, sh.topic.Partitions)
	if sh.flow.Pinned {
		count = 1
	}
	for try := 0; try < keyTries*count && len(probes) < count; try++ {
		r := kgo.Record{Topic: sh.topic.Plan.Name, Timestamp: sh.timestamp(now)}
		g.Begin(now)
		key, keyed := g.Keys.Append([]byte{}, now)
		if keyed {
			r.Key = key
		}
		if partition, ok := place(r.Key); ok {
			r.Partition = partition
		} else {
			r.Partition = int32(next % uint32(sh.topic.Partitions))
			next++
		}
		if _, taken := probes[r.Partition]; !taken {
			g.complete(&r, now)
			probes[r.Partition] = r
		}
	}
	return probes
}

func (g *probeBuilder) value(now int64) []byte {
	value := g.Values.Append([]byte{}, now)
	if g.Values.Null() {
		return nil
	}
	for i := 1; i < sizeTries && g.shard.flow.Value.Sizes != nil; i++ {
		if other := g.Values.Append([]byte{}, now); len(other) < len(value) {
			value = other
		}
	}
	return value
}

// complete gives a probe that has its key and partition the rest of the current record, and its stamp.
func (g *probeBuilder) complete(r *kgo.Record, now int64) {
	r.Value = g.value(now)
	for i, v := range g.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: g.shard.flow.Headers[i].Key, Value: v.Append([]byte{}, now)})
	}
	if g.shard.flow.NoStamps {
		return
	}
	var stamp []byte
	if !g.Values.Stamped() || len(r.Value) < stamps.Size {
		stamp = make([]byte, stamps.Size)
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: stamps.Header, Value: stamp})
	}
	run := g.shard.run
	stamps.Encode(stamps.Stamp{RunID: run.ProbeID, IntendedNs: run.Clocks.NowNs(), Partition: r.Partition}, r.Key, r.Value, stamp)
}
