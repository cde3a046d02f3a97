package drive

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/gen"
	"github.com/streambus/streambus/loadscript/internal/kclient"
	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/setup"
)

// maxWarmProbes limits the probes, one per producer and partition, that warm up connections.
const maxWarmProbes = 256

// prober checks that records flow from producers to consumers before the clock starts.
type prober struct {
	plan      *plan.Scenario
	shards    []*shard
	consumers consumers
	outcome   *evaluate.Outcome
	builders  map[int]*probeBuilder // by shard; kept between rounds, so that probes do not repeat each other
}

// run sends probe records until every consumer has received one from each partition. Connections are then open,
// producer IDs assigned and positions fixed; an assignment alone does not prove that the offsets were fetched.
//
// A consumer that is still reading older records gets one round, about a second, or none if the scenario measures a
// backlog. It only has to be reading, and its backlog shows as lag.
func (p *prober) run(ctx *setup.IdleContext) error {
	most := 0
	for round := 0; ; round++ {
		if err := p.send(ctx, round > 0); err != nil && (round == 0 || ctx.Err() == nil) {
			return err
		}
		for range 50 {
			late, silent := p.notReady()
			if seen, all := p.consumers.probed(); seen > most {
				most = seen
				ctx.Progress(seen, all, "partitions have delivered a record")
			}
			if len(silent) > 0 || len(late) > 0 && !p.plan.Backlog && round == 0 {
				if err := p.consumers.denied(); err != nil {
					return err
				}
				if pace.Sleep(ctx, 20*time.Millisecond) == nil {
					continue
				}
				if len(silent) > 0 {
					return fmt.Errorf("%w: a probe record was not seen by %s", kclient.ErrUnreachable, strings.Join(silent, ", "))
				}
			}
			for _, name := range late {
				p.outcome.Notes = append(p.outcome.Notes,
					name+" was still reading older records when the load began: its lag and latencies include that backlog")
			}
			for _, f := range p.consumers {
				f.started.Store(true)
				f.assignment.mu.Lock()
				f.assignment.running = true
				f.assignment.mu.Unlock()
			}
			return nil
		}
	}
}

// notReady names the consumers that lack a probe from some partition. The late ones are reading all partitions; the
// silent ones have received nothing from at least one.
func (p *prober) notReady() (late, silent []string) {
	for _, f := range p.consumers {
		switch _, probed, alive := f.ready(); {
		case probed || f.unprobed:
		case alive && f.limiter != nil: // the run does not wait for a rate-limited consumer
		case alive:
			late = append(late, f.name())
		default:
			silent = append(silent, f.name())
		}
	}
	return late, silent
}

// send makes every producer send a probe: to all partitions within maxWarmProbes, or else to one. The first producer of
// a topic always covers all partitions. If again is set, only that producer sends, for consumers that missed the first
// probes.
func (p *prober) send(ctx *setup.IdleContext, again bool) error {
	done := map[*topicState]bool{}
	var wg sync.WaitGroup
	errs := make(chan failedProbe, 1)
	var sent, completed, acked atomic.Int64
	for i, sh := range p.shards {
		if len(sh.clients) == 0 || p.plan.SendsRowsOnce(sh.number) {
			continue
		}
		probes, err := p.builder(i)
		if err != nil {
			return err
		}
		pinned := sh.flow.Pinned && len(p.consumers.of(sh.topic)) == 0 // a consumer needs a probe in every partition
		for _, p := range sh.clients {
			n := sh.topic.partitions
			all := !done[sh.topic] || len(sh.run.plan.Produce)*max(sh.flow.Producers, 1)*int(n) <= maxWarmProbes
			if again && done[sh.topic] {
				continue
			}
			done[sh.topic] = true
			if p.txn != nil {
				if err := p.client.BeginTransaction(); err != nil {
					return fmt.Errorf("%w: beginning a transaction: %w", kclient.ErrUnreachable, err)
				}
			}
			for part := range n {
				if pinned && int(part) != sh.flow.Partition || !pinned && !all && part != int32(p.id)%n {
					continue
				}
				wg.Add(1)
				sent.Add(1)
				p.client.Produce(ctx, sh.replies.probe(probes.record(sh, part)), func(r *kgo.Record, err error) {
					defer wg.Done()
					if n := completed.Add(1); !again {
						ctx.Progress(int(n), int(sent.Load()), "probe records are acknowledged")
					}
					if err == nil {
						acked.Add(1)
					} else {
						select {
						case errs <- failedProbe{p.client, r, err}:
						default: // keep the first error
						}
					}
				})
			}
		}
	}
	wg.Wait()
	p.outcome.ProbeRecords += acked.Load()
	select {
	case failed := <-errs:
		return failed.explain(ctx)
	default:
	}
	for _, sh := range p.shards {
		if p.plan.SendsRowsOnce(sh.number) {
			continue
		}
		for _, p := range sh.clients {
			if p.txn == nil {
				continue
			}
			if err := p.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
				return fmt.Errorf("%w: cannot commit the transaction of a probe record: %w", kclient.ErrUnreachable, err)
			}
		}
	}
	return nil
}

type failedProbe struct {
	client *kgo.Client
	record *kgo.Record
	err    error
}

func (f failedProbe) explain(ctx context.Context) error {
	kind, err := kclient.ErrUnreachable, f.err
	if kclient.IsRejection(err) {
		kind, err = kclient.ErrRejected, kclient.Rejection(ctx, f.client, f.record, err)
	}
	return fmt.Errorf("%w: a probe record to %s/%d failed: %w", kind, f.record.Topic, f.record.Partition, err)
}

// builder returns the probe builder of a shard.
func (p *prober) builder(shard int) (_ *probeBuilder, err error) {
	if p.builders == nil {
		p.builders = map[int]*probeBuilder{}
	}
	if sh := p.shards[shard]; p.builders[shard] == nil {
		worker, workers := sh.run.opts.Segment.Worker(shard, len(p.shards))
		p.builders[shard], err = newProbeBuilder(sh.run, sh.flow, gen.ProbeWorker(worker), workers)
	}
	return p.builders[shard], err
}

// probeBuilder builds probes that look like a flow's records, so that the broker accepts them and other consumers of
// the topic can parse them. Only the stamp identifies a probe. Generated IDs differ from the load's, so that an
// application does not take a record of the load for a duplicate.
type probeBuilder struct {
	run *execution
	*gen.Records
}

func newProbeBuilder(run *execution, flow *plan.Produce, worker, workers int) (*probeBuilder, error) {
	generators, err := gen.NewRecords(flow, run.plan.Seed, 0, worker, workers)
	return &probeBuilder{run, generators}, err
}

// sizeTries is the number of values of varying size from which a probe takes the shortest. A size that the broker
// rejects should count as an error of the load, and not prevent the run.
const sizeTries = 16

// keyTries limits the search for a key that maps to a given partition. A small key set may have none.
const keyTries = 100

func (g *probeBuilder) record(sh *shard, partition int32) *kgo.Record {
	now := g.run.clocks.NowNs()
	r := &kgo.Record{Topic: sh.topic.plan.Name, Partition: partition}
	value := func() {
		if r.Value = g.Values.Append([]byte{}, now); g.Values.Null() {
			r.Value = nil
		}
		for i := 1; i < sizeTries && sh.flow.Value.Sizes != nil; i++ {
			if other := g.Values.Append([]byte{}, now); len(other) < len(r.Value) {
				r.Value = other
			}
		}
	}
	for range keyTries {
		g.Begin()
		key, keyed := g.Keys.Append([]byte{}, now)
		if g.Keys.OfValue() {
			value()
			key, keyed = g.Keys.Member(nil, g.Values.Document(r.Value))
		}
		if !keyed {
			break
		}
		if r.Key = key; gen.Partition(key, sh.topic.partitions) == partition {
			break
		}
	}
	if !g.Keys.OfValue() {
		value() // after the key, with which it may share values
	}
	for i, v := range g.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: sh.flow.Headers[i].Key, Value: v.Append([]byte{}, now)})
	}
	var stamp []byte
	if !g.Values.Stamped() || len(r.Value) < gen.StampSize {
		stamp = make([]byte, gen.StampSize)
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: gen.StampHeader, Value: stamp})
	}
	gen.Encode(gen.Stamp{RunID: g.run.probeID, IntendedNs: now, Partition: partition}, r.Key, r.Value, stamp)
	return r
}
