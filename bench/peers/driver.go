//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/sleep"
)

// Load parameters; keep settings in step.
const (
	recordBytes = 1 << 10
	rate        = 2000 // records/s for latency measurements
	window      = 4000 // unacknowledged records: the default of nats.go, also applied to kgo
)

// settings is printed above the results.
const settings = "short loads: records of 1 KiB, half random; one topic with one partition, or one stream; " +
	"kgo: acks=all, no compression, at full speed linger 5 ms and 4,000 unacknowledged records, at a fixed rate linger 0; " +
	"nats.go: PublishAsync with 4,000 unacknowledged; " +
	"bulk loads: 16 connections and partitions, 5 prebuilt requests in flight each, " +
	"acks=all, random records of 1,000 bytes; stock load: 64 idempotent producers, 200 partitions, 8 batches of 16 records " +
	"per request; rate loads: kgo, 4 partitions; steady loads: 12 idempotent producers, batches of 16 records, 8 per request " +
	"(steady-wide: 20), one consumer with a fetch session; codecs: JSON in batches of 64 KiB, one connection, 5 requests in flight"

// driver is a client for one side.
type driver interface {
	// create creates an empty topic that is ready for use. It fails until the broker is ready.
	create(ctx context.Context, topic string, partitions int, settings ...string) error
	// remove deletes a topic.
	remove(ctx context.Context, topic string) error
	// produce sends values at full speed until ctx ends, and returns the number acknowledged.
	produce(ctx context.Context, topic string, values [][]byte) (int, error)
	// consume reads want records from the beginning.
	consume(ctx context.Context, topic string, want int) error
	// offer produces at a fixed rate while consuming. It returns each record's acknowledgement and end-to-end latency,
	// measured from its scheduled time.
	offer(ctx context.Context, topic string, o harness.FixedRate) (acks, received []time.Duration, err error)
	close()
}

// offeredFor returns a load that lasts for d.
func offeredFor(d time.Duration, rate, bytes int) harness.FixedRate {
	return harness.FixedRate{Rate: rate, Records: max(int(float64(rate)*d.Seconds()), 1), Values: harness.Values(bytes)}
}

// kafkaDriver is the driver for Kafka-compatible brokers.
type kafkaDriver struct {
	addr        string
	firstOffset int64 // where consumers start in each partition
}

func openKafka(addr string) driver { return &kafkaDriver{addr: addr} }

func (d *kafkaDriver) close() {}

// create returns when the partitions have leaders, because a client that sees none backs off.
func (d *kafkaDriver) create(ctx context.Context, topic string, partitions int, settings ...string) error {
	t := harness.Topic{Name: topic, Partitions: partitions, Settings: settings}
	if err := harness.CreateTopic(d.addr, t); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for {
		err := harness.CheckLeader(d.addr, t)
		if err == nil || sleep.For(ctx, 10*time.Millisecond) != nil {
			return err
		}
	}
}

func (d *kafkaDriver) remove(_ context.Context, topic string) error {
	return harness.DeleteTopic(d.addr, topic)
}

func (d *kafkaDriver) produce(ctx context.Context, topic string, values [][]byte) (int, error) {
	return d.produceWhile(context.WithoutCancel(ctx), topic, values, window, func(int) bool { return ctx.Err() == nil })
}

// produceWhile sends values at full speed while more returns true, with at most window of them unacknowledged.
func (d *kafkaDriver) produceWhile(ctx context.Context, topic string, values [][]byte, window int, more func(sent int) bool) (int, error) {
	client, err := harness.NewClient(d.addr, topic, kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedRecords(window))
	if err != nil {
		return 0, err
	}
	defer client.Close()
	return harness.Produce(ctx, client, values, more)
}

func (d *kafkaDriver) consume(ctx context.Context, topic string, want int) error {
	return harness.Consume(ctx, d.addr, topic, d.firstOffset, want, func(*kgo.Record) {})
}

func (d *kafkaDriver) offer(ctx context.Context, topic string, o harness.FixedRate) (acks, received []time.Duration, err error) {
	p, err := harness.NewPipeline(d.addr, topic, d.firstOffset)
	if err != nil {
		return nil, nil, err
	}
	defer p.Close()
	var acked []time.Duration // the client may still add to it after a failure
	err = p.Offer(ctx, o, func(time.Duration) {}, func(age time.Duration) { acked = append(acked, age) },
		func(age time.Duration) { received = append(received, age) })
	if err != nil {
		return nil, nil, err
	}
	return acked, received, nil
}

// natsDriver is the driver for NATS JetStream.
type natsDriver struct {
	addr string
	conn *nats.Conn
	js   jetstream.JetStream
}

func openNATS(addr string) driver { return &natsDriver{addr: addr} }

func (d *natsDriver) close() {
	if d.conn != nil {
		d.conn.Close()
	}
}

func (d *natsDriver) create(ctx context.Context, topic string, _ int, _ ...string) (err error) {
	if d.conn == nil {
		if d.conn, err = nats.Connect("nats://" + d.addr); err != nil {
			return err
		}
	}
	if d.js == nil {
		if d.js, err = jetstream.New(d.conn, jetstream.WithPublishAsyncMaxPending(window)); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, err = d.js.CreateStream(ctx, jetstream.StreamConfig{Name: topic, Subjects: []string{topic}, Storage: jetstream.FileStorage})
	return err
}

func (d *natsDriver) remove(ctx context.Context, topic string) error {
	return d.js.DeleteStream(ctx, topic)
}

func (d *natsDriver) produce(ctx context.Context, topic string, values [][]byte) (n int, err error) {
	err = d.publish(topic, func([]byte) {}, func(send func([]byte) error) (err error) {
		for ; ctx.Err() == nil && err == nil; n++ {
			err = send(values[n%len(values)])
		}
		return err
	})
	return n, err
}

// publish runs a load that sends values, and passes each to acked in another goroutine. It returns when all are acknowledged.
func (d *natsDriver) publish(topic string, acked func([]byte), load func(send func([]byte) error) error) error {
	futures, failed := make(chan jetstream.PubAckFuture, window), make(chan error, 1)
	go func() {
		var first error
		for f := range futures { // a stream acknowledges in order
			select {
			case <-f.Ok():
				acked(f.Msg().Data)
			case err := <-f.Err():
				first = cmp.Or(first, err)
			}
		}
		failed <- first
	}()
	err := load(func(v []byte) error {
		f, err := d.js.PublishAsync(topic, v, jetstream.WithStallWait(time.Minute)) // waits while the window is full
		if err == nil {
			futures <- f
		}
		return err
	})
	close(futures)
	return errors.Join(err, <-failed)
}

func (d *natsDriver) consume(ctx context.Context, topic string, want int) error {
	return d.receive(ctx, topic, want, func([]byte) {})
}

func (d *natsDriver) receive(ctx context.Context, topic string, want int, each func([]byte)) error {
	c, err := d.js.OrderedConsumer(ctx, topic, jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverAllPolicy})
	if err != nil {
		return err
	}
	done, got := make(chan struct{}), 0
	consuming, err := c.Consume(func(m jetstream.Msg) {
		got++
		if got <= want {
			each(m.Data())
		}
		if got == want {
			close(done)
		}
	})
	if err != nil {
		return err
	}
	defer consuming.Stop()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("fewer than %d records received: %w", want, ctx.Err())
	}
}

func (d *natsDriver) offer(ctx context.Context, topic string, o harness.FixedRate) (acks, received []time.Duration, err error) {
	done := make(chan error, 1)
	go func() {
		done <- d.receive(ctx, topic, o.Records, func(v []byte) { received = append(received, harness.Age(v)) })
	}()
	err = d.publish(topic, func(v []byte) { acks = append(acks, harness.Age(v)) }, o.Pace)
	if err != nil {
		return nil, nil, err
	}
	err = <-done // Only then is received complete.
	return acks, received, err
}
