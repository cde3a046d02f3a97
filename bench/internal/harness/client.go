//go:build linux

package harness

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/bench/bare"
)

// Values returns values to cycle through. They are half random, so they compress by about half, and none repeats within a
// codec's window.
func Values(bytes int) [][]byte {
	rng := rand.NewChaCha8([32]byte{})
	out := make([][]byte, max(1024, 4<<20/bytes))
	for i := range out {
		out[i] = make([]byte, bytes)
		_, _ = rng.Read(out[i][:bytes/2]) // never fails
	}
	return out
}

// NewClient returns a franz-go client that produces to the topic, by default without linger or compression.
func NewClient(addr, topic string, opts ...kgo.Opt) (*kgo.Client, error) {
	dial := func(ctx context.Context, network, host string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, host)
		return Secure(addr, c), err
	}
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(strings.TrimPrefix(addr, overTLS)), kgo.Dialer(dial),
		kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(50 * time.Millisecond)}, opts...)...)
}

// Produce sends values at full speed while more returns true, and returns their number when all are acknowledged.
func Produce(ctx context.Context, client *kgo.Client, values [][]byte, more func(sent int) bool) (sent int, err error) {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	acked := func(_ *kgo.Record, err error) {
		if err != nil {
			fail(err)
		}
	}
	for ; ctx.Err() == nil && more(sent); sent++ {
		client.Produce(ctx, &kgo.Record{Value: values[sent%len(values)]}, acked) // blocks while the client's buffer is full
	}
	err = client.Flush(ctx)
	return sent, cmp.Or(context.Cause(ctx), err)
}

// Consume starts a new client, which skips the first records of each partition, and passes at least want records to each.
func Consume(ctx context.Context, addr, topic string, skip int64, want int, each func(*kgo.Record), opts ...kgo.Opt) error {
	client, err := newConsumer(addr, topic, skip, opts...)
	if err != nil {
		return err
	}
	defer client.Close()
	return poll(ctx, client, want, each)
}

func newConsumer(addr, topic string, skip int64, opts ...kgo.Opt) (*kgo.Client, error) {
	return NewClient(addr, topic, append(opts, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart().Relative(skip)))...)
}

func poll(ctx context.Context, client *kgo.Client, want int, each func(*kgo.Record)) error {
	for got := 0; got < want; {
		fetched := client.PollFetches(ctx)
		if err := fetched.Err(); err != nil {
			return fmt.Errorf("%d of %d records received: %w", got, want, err)
		}
		fetched.EachRecord(each)
		got += fetched.NumRecords()
	}
	return nil
}

// The load of the latency targets, which the client suite and the comparison with Kafka both run.
const (
	TargetRate       = 10_000 // records/s
	TargetPartitions = 4
)

// FixedRate is an open loop: it sends records on schedule, whatever their latency.
type FixedRate struct {
	Rate, Records int
	Values        [][]byte
	Watch         func(time.Duration) // if set, Offer also passes it the Age of each received record
}

// epoch is the origin of the scheduled times in values, on the monotonic clock.
var epoch = time.Now()

// Age returns the time since a value of Pace was due.
func Age(value []byte) time.Duration {
	return time.Since(epoch) - time.Duration(binary.BigEndian.Uint64(value))
}

// Pace calls send for each record at its scheduled time, with a new value that starts with that time.
func (f FixedRate) Pace(send func(value []byte) error) error {
	s, err := bare.NewSchedule(time.Second / time.Duration(f.Rate))
	if err != nil {
		return err
	}
	defer s.Close()
	for i := range f.Records {
		due, err := s.Next()
		if err != nil {
			return err
		}
		v := slices.Clone(f.Values[i%len(f.Values)])
		binary.BigEndian.PutUint64(v, uint64(due.Sub(epoch)))
		if err := send(v); err != nil {
			return err
		}
	}
	return nil
}

// Pipeline is a producer that spreads records over a topic's partitions, and a consumer of them.
type Pipeline struct{ producer, consumer *kgo.Client }

// NewPipeline returns a pipeline whose consumer skips the first records of each partition.
func NewPipeline(addr, topic string, skip int64) (p Pipeline, err error) {
	if p.producer, err = NewClient(addr, topic, kgo.RecordPartitioner(kgo.RoundRobinPartitioner())); err != nil {
		return p, err
	}
	// A partition that joins the fetch session late is not read until the fetch in flight returns.
	p.consumer, err = newConsumer(addr, topic, skip, kgo.FetchMaxWait(50*time.Millisecond))
	if err != nil {
		p.producer.Close()
	}
	return p, err
}

// Close closes both clients.
func (p Pipeline) Close() {
	p.producer.Close()
	p.consumer.Close()
}

// Offer runs a load until all its records are consumed. It reports the Age of each record when it is sent, acknowledged
// and received. Each of those functions is called by one goroutine at a time.
func (p Pipeline) Offer(ctx context.Context, f FixedRate, sent, acked, received func(time.Duration)) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	check := func(err error) {
		if err != nil {
			fail(err)
		}
	}
	receive := func(r *kgo.Record) {
		age := Age(r.Value)
		received(age)
		if f.Watch != nil {
			f.Watch(age)
		}
	}
	var consuming sync.WaitGroup
	consuming.Go(func() { check(poll(ctx, p.consumer, f.Records, receive)) })
	promise := func(r *kgo.Record, err error) {
		check(err)
		acked(Age(r.Value))
	}
	check(f.Pace(func(v []byte) error {
		sent(Age(v))
		p.producer.Produce(ctx, &kgo.Record{Value: v}, promise)
		return ctx.Err()
	}))
	check(p.producer.Flush(ctx))
	consuming.Wait()
	return context.Cause(ctx)
}
