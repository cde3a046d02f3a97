package produce

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// shardCount returns how many goroutines pace the clients of produce flow f: enough for its load, but not one per client,
// because each wakes up a thousand times a second. Each has its own random streams, so the count must depend on the plan
// alone, and not on the machine.
func shardCount(sc *plan.Scenario, f, clients int) int {
	const (
		fewest, unknownLoad, most = 4, 16, 64
		// One shard generates this much per second with a small part of a core.
		records, bytes = 50_000, 100e6
	)
	flow := &sc.Produce[f]
	if sc.Executor != nil || flow.Encodes() {
		return min(clients, unknownLoad)
	}
	rate := cmp.Or(flow.Rate, sc.PeakRate()*sc.SharedFraction(f))
	return min(clients, int(min(max(rate/records, rate*flow.Value.MeanSize()/bytes, fewest), most)))
}

// openProducers builds the shards and clients of all produce flows.
func (s *produceFlows) openProducers() error {
	// A flag or a sweep can have scaled the load since the plan was checked.
	if problem := s.Schedule.Script.EntityLimit(); problem != "" {
		return fmt.Errorf("%w: %s", setup.ErrMismatch, problem)
	}

	sharing := 0 // number of earlier flows that share the stages' rate
	id := s.Opts.Segment.FirstProducerID()
	for f := range s.Plan.Produce {
		spec := &s.Plan.Produce[f]
		state := s.Topics[spec.Topic.Name]
		if spec.Pinned && spec.Partition >= int(state.Partitions) {
			return fmt.Errorf("%w: partition = %d, but topic %s has %s, numbered from 0",
				setup.ErrMismatch, spec.Partition, spec.Topic.Name, text.Plural(int(state.Partitions), "partition"))
		}

		// One shard reads a file, or rows whose order matters. It weighs as much as the shards that it replaces.
		n := max(s.Opts.Segment.Count(spec.Producers), 1)
		shards, shares, byKey := shardCount(s.Schedule.Script, f, n), 1, spec.OrdersRows()
		if spec.Step != nil {
			shards = stepShards(s.Schedule.Script, f, s.Schedule.Segment)
		} else if byKey || spec.Streams() {
			shards, shares = 1, shards
		}
		if byKey {
			s.noteSegmentedRows(spec)
		}

		first, of := 0, 1 // position among the flows that share the schedule
		if s.Plan.Interleaves(f) {
			first, of = sharing, s.Plan.Sharing()
			sharing++
		}
		batch, err := s.batchLimit(spec)
		if err != nil {
			return err
		}

		part := s.Metrics.Submetric(spec.Topic.Name, "")
		for i := range shards {
			worker, workers := s.Opts.Segment.Worker(i, shards)
			generators, err := gen.NewRecords(spec, s.Plan.RecordSeed(), f, worker, workers)
			if err != nil {
				return err
			}
			sh := &shard{
				run: s.Env, flow: spec, topic: state, generators: generators, encodes: spec.Encodes() || spec.Streams(),
				byKey: byKey, shares: shares, replay: newReplayer(spec, generators),
				index: len(s.shards), number: f, submetric: part, stripe: s.Opts.Segment.Stripe(first, of, i, shards),
				delay: s.Metrics.Recorder(s.Metrics.Delay, part.Delay), lag: s.Metrics.Recorder(s.Metrics.Lag),
				latency: s.Metrics.Recorder(s.Metrics.Latency, part.Latency), service: s.Metrics.Recorder(s.Metrics.Service, part.Service),
			}
			if spec.Streams() {
				sh.keepBytes = 2*int(spec.Value.MeanSize()) + 1024
			}
			sh.pool.New = func() any { return sh.newRecord() }
			sh.place = newPlacement(spec, sh.replay, state.Partitions)
			s.shards = append(s.shards, sh)
			s.Generators = append(s.Generators, flow.Generators{Topic: spec.Topic.Name, Values: generators.Values,
				Others: append([]*gen.Values{generators.Keys.Generator()}, generators.Headers...)})
			if spec.Step != nil {
				s.joinLifecycle(sh, worker, shards)
			}

			// The shards take the clients in turn.
			for c := i; c < n; c += shards {
				p := &producer{id: id, failed: make([]bool, state.Partitions), partitioner: newPartitioner(spec, batch, state.Partitions, c, n)}
				if err := sh.open(p, c, batch); err != nil {
					return fmt.Errorf("producer of %s: %w", spec.Topic.Name, err)
				}
				for part := range state.Partitions {
					p.streams = append(p.streams, state.Ledger.Stream(id, part))
				}
				id++
				sh.clients = append(sh.clients, p)
				state.Writers = append(state.Writers, flow.Writer{Plan: spec, Streams: p.streams})
			}
		}
	}

	for i, n := range divide(int64(s.Schedule.Concurrency()), s.shards) {
		s.shards[i].concurrency = int(n)
	}
	return nil
}

// divide returns each shard's part of n.
func divide(n int64, shards []*shard) []int64 {
	var owners []int
	for i, sh := range shards {
		owners = append(owners, slices.Repeat([]int{i}, sh.shares)...)
	}
	parts := make([]int64, len(shards))
	for share, i := range owners {
		parts[i] += workload.Split(n, share, len(owners))
	}
	return parts
}

// noteSegmentedRows warns that the segments of a distributed run do not order a flow's rows among each other.
func (s *produceFlows) noteSegmentedRows(flow *plan.Produce) {
	if s.Opts.Segment.Of > 1 {
		s.Outcome.Notes = append(s.Outcome.Notes, fmt.Sprintf("the segments take the rows for %s in turn, so the rows of one key "+
			"can arrive out of order: run without --segment to keep their order", flow.Topic.Name))
	}
}

// open opens the client of the flow's nth producer. batch is the result of batchLimit.
func (sh *shard) open(p *producer, n, batch int) (err error) {
	compressor, err := newCompressor(sh.flow)
	if err != nil {
		return err
	}
	opts := append(sh.clientOpts(n), kgo.WithCompressor(batchMeter{compressor, &sh.run.Metrics.Wire, &p.partitioner.sent}))
	// A timeout makes the outcome unknown. An idempotent client keeps waiting while a broker may have the record.
	timeout := cmp.Or(sh.flow.DeliveryTimeout, deliveryTimeout(sh.run)+sh.flow.Linger)
	if sh.flow.SetsTimestamps() {
		p.delivery = &deliveryTimer{timeout: timeout}
	} else {
		opts = append(opts, kgo.RecordDeliveryTimeout(timeout))
	}
	if batch > 0 {
		opts = append(opts, kgo.ProducerBatchMaxBytes(int32(batch)))
	}
	if sh.flow.Transaction != nil {
		p.txn = newTxnProducer(sh, p)
		opts = append(opts, kgo.WithHooks(p.txn), kgo.TransactionTimeout(transactionTimeout+sh.flow.Transaction.MaxAge),
			kgo.TransactionalID(cmp.Or(sh.flow.Transaction.ID, fmt.Sprintf("loadscript-%016x-%d", sh.run.RunID, p.id))))
		p.txn.reopen = func() (*kgo.Client, error) { return kgo.NewClient(opts...) }
	}
	p.client, err = kgo.NewClient(opts...)
	return err
}

// clientOpts overrides every franz-go default that a plan can set, apart from those that open sets.
func (sh *shard) clientOpts(n int) []kgo.Opt {
	run, spec := sh.run, sh.flow
	opts := append(run.Links.ClientOpts(fmt.Sprintf("produce-%d", n), "produce", spec.Topic.Name),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(spec.Linger),
		kgo.WithHooks(flow.ThrottleHook{To: &run.Metrics.ProduceThrottle}, produceBytesHook{&run.Metrics.Wire}),
		kgo.MaxBufferedRecords(int(run.InFlight.Limit)+1024), // our in-flight limit applies first; the margin is for probes
		kgo.UnknownTopicRetries(-1), // like Kafka's producer, wait for a deleted topic until the delivery timeout
	)
	opts = append(opts, flow.ClientID(spec.ClientID)...)
	switch spec.Acks {
	case "0":
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()))
	case "1":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()))
	default:
		opts = append(opts, kgo.RequiredAcks(kgo.AllISRAcks()))
	}
	if !spec.Idempotent {
		// franz-go allows one request in flight. The Java client, with which results are compared, allows five.
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(cmp.Or(spec.InFlight, 5)))
	}
	return opts
}

// deliveryTimeout returns the default delivery timeout. A drill predicts what applications will see while their brokers
// restart, so it has the Java client's. A run is a drill if it has commands, or limits the recovery from incidents.
func deliveryTimeout(x *flow.Env) time.Duration {
	if x.Opts.Drill || x.Plan.AwaitsIncidents() {
		return 2 * time.Minute
	}
	return 30 * time.Second
}
