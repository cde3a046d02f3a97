//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/stats"
)

const (
	steadyInFlight = 1024 // requests per connection: an open loop does not wait for responses
	floorRounds    = 4    // duration of the floor, in units of -round
	tailWindow     = 4 * time.Second
)

// period returns the time between two requests of a steady load, over all its producers.
func (l load) period() time.Duration {
	return time.Duration(l.requestRecords()*valueBytes) * time.Microsecond / time.Duration(l.mbps)
}

// requestsIn returns the number of requests that each producer of a steady load sends in d.
func (l load) requestsIn(d time.Duration) int { return max(int(d/l.period())/l.producers, 1) }

// topicSettings makes each partition roll a segment once per cycle, and lose the previous one three quarters of a
// cycle later.
func (l load) topicSettings() []string {
	if l.cycle == 0 {
		return nil
	}
	segment := l.cycle / l.partitions
	return []string{fmt.Sprint("segment.bytes=", segment), fmt.Sprint("retention.bytes=", segment*3/4)}
}

// position returns the place of a batch among all batches of a steady load, in the order in which they are due. The
// producers take turns, and each walks through the partitions as harness.Idempotent does.
func (s shape) position(producer, partition int, sequence batch.Sequence) int {
	sent := int(sequence)/s.records*s.partitions + (partition-s.firstPartition(producer)+s.partitions)%s.partitions
	return (sent/s.batches*s.producers+producer)*s.batches + sent%s.batches
}

// steadyLoad is one run of a steady load: an open loop of Produce requests with acks=all, and a consumer at the tail.
type steadyLoad struct {
	load
	connections
	senders   []*producer
	index     map[harness.ProducerID]int // into senders
	consumer  consumer
	delivered int // batches that the consumer has received
}

// steady runs a steady load for d.
func (s *suite) steady(ctx context.Context, b *broker, l load, d time.Duration) (figures, error) {
	f := &steadyLoad{load: l, index: map[harness.ProducerID]int{}}
	defer f.close()
	if err := f.connect(ctx, b); err != nil {
		return nil, err
	}
	var received []time.Duration
	var got figures
	requests := l.requestsIn(d) * l.producers
	elapsed, cpu, err := harness.Timed(b.nodes, func() (err error) {
		got, err = harness.WatchStalls(b.Dir, requests*l.batches/10, func(watch func(time.Duration)) (err error) {
			received, err = f.run(ctx, requests, watch)
			return err
		})
		if errors.Is(err, errOverloaded) {
			return nil
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	maps.Copy(got, overloaded())
	if received != nil {
		maps.Copy(got, endToEnd(received[len(received)/10:], d))
	}
	got["delivered"] = float64(f.delivered*l.records*valueBytes) / 1e6 / elapsed.Seconds()
	got["cores"] = cpu.Seconds() / elapsed.Seconds()
	return got, nil
}

// connect creates the topic and connects the clients.
func (f *steadyLoad) connect(ctx context.Context, b *broker) (err error) {
	topic, err := b.topic(ctx, f.partitions, f.topicSettings()...)
	if err != nil {
		return err
	}
	for i := range f.producers {
		id, err := b.producerID(ctx)
		if err != nil {
			return err
		}
		requests := harness.Idempotent(id, topic, f.partitions, f.firstPartition(i), f.batches, harness.RandomBatch(f.records, valueBytes))
		p, err := f.producer(b.Addr, requests, steadyInFlight)
		if err != nil {
			return err
		}
		f.senders, f.index[id] = append(f.senders, p), i
	}
	f.consumer.Consumer = harness.NewConsumer(topic, 0, f.partitions, 1<<20)
	f.consumer.UseSession()
	f.consumer.conn, err = f.dial(b.Addr)
	return err
}

// run sends the requests on schedule. It returns each batch's latency from the time that its request was due until the
// consumer has it, in the order of the schedule. The first error closes all connections. A batch that takes longer
// than overloadLatency ends the run with errOverloaded.
func (f *steadyLoad) run(ctx context.Context, requests int, watch func(time.Duration)) ([]time.Duration, error) {
	clock, err := bare.NewSchedule(f.period())
	if err != nil {
		return nil, err
	}
	defer clock.Close()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	g, ctx := errgroup.WithContext(ctx)
	defer context.AfterFunc(ctx, f.close)()
	queues := make([]chan time.Time, len(f.senders))
	for i, p := range f.senders {
		queues[i] = make(chan time.Time, requests/len(queues)) // a stalled producer does not delay the others
		g.Go(func() error { return p.run(openLoop(queues[i])) })
	}
	g.Go(func() error {
		for _, q := range queues {
			defer close(q)
		}
		for i := 0; i < requests && ctx.Err() == nil; i++ {
			due, err := clock.Next()
			if err != nil {
				return err
			}
			queues[i%len(queues)] <- due
		}
		return ctx.Err()
	})
	received := make([]time.Duration, requests*f.batches)
	f.consumer.Each = func(partition int, b batch.Batch) {
		i := f.position(f.index[harness.ProducerOf(b)], partition, b.BaseSequence())
		received[i] = time.Since(clock.Due(i / f.batches))
		watch(received[i])
		f.delivered++
		if received[i] > overloadLatency {
			abort(errOverloaded)
		}
	}
	g.Go(func() error { return f.consumer.run(int64(requests) * f.requestRecords()) })
	if err := g.Wait(); err != nil {
		return nil, context.Cause(ctx)
	}
	if i := slices.IndexFunc(received, func(d time.Duration) bool { return d <= 0 }); i >= 0 {
		return nil, fmt.Errorf("batch %d of %d was not received, or before it was due", i, len(received))
	}
	return received, nil
}

// floor measures the least latency that the machine allows: that of the device for a steady load, and that of the bare
// server for a fixed rate. On a file system without O_DIRECT it skips that comparison.
func (s *suite) floor(ctx context.Context, round int, l load) (err error) {
	if err := bare.Settle(ctx, s.root, s.settleTime); err != nil {
		return err
	}
	side, d := device, floorRounds*s.round
	var flushed []time.Duration
	if l.mbps > 0 {
		flushed, err = flushPaced(s.root, l.period(), l.requestsIn(d)*l.producers, int(l.requestRecords())*valueBytes)
	} else {
		side = bareSide
		flushed, err = s.paceBare(l, d)
	}
	if errors.Is(err, errors.ErrUnsupported) {
		fmt.Fprintf(s.errs, "skipping the %s: %v\n", side, err)
		return nil
	} else if err != nil {
		return fmt.Errorf("%s, load %s: %w", side, l.name, err)
	}
	s.note(round, side, endToEnd(flushed[len(flushed)/10:], d).of(l))
	return nil
}

// paceBare runs a fixed-rate load on a bare server with the TLS and the replicas of the sides, and returns its latencies.
func (s *suite) paceBare(l load, d time.Duration) (acks []time.Duration, err error) {
	server, err := harness.StartBare(s.root, "127.0.0.1:0", 64<<20, s.certs, len(s.brokers[0].nodes))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, server.Close()) }()
	c, err := harness.Dial(server.Addr)
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }() // every response was read, or the run has failed
	left := offeredFor(d, l.rate, l.bytes).Records
	more := func() bool {
		left--
		return left >= 0
	}
	err = harness.PaceBare(c, l.rate, l.bytes, more, func(latency time.Duration) { acks = append(acks, latency) })
	return acks, err
}

// endToEnd returns the percentiles of a run of duration d, whose latencies are in the order of time. It reorders them.
// p99w is the median of the p99s of windows of about tailWindow: it shows what recurs, and ignores a rare stall.
func endToEnd(all []time.Duration, d time.Duration) figures {
	windows := make([]float64, max(int(d/tailWindow), 1))
	for i := range windows {
		windows[i] = percentile(all[i*len(all)/len(windows):(i+1)*len(all)/len(windows)], 99)
	}
	return figures{"e2e-p99w": stats.Median(windows), "e2e-p50": percentile(all, 50), "e2e-p95": percentile(all, 95),
		"e2e-p99": percentile(all, 99), "e2e-p99.9": percentile(all, 99.9)}
}
