package bench

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
)

// fill produces the given bytes, evenly over the topic's partitions. records is the batch size, in records of 1,000
// bytes.
func fill(b *testing.B, addr, topic string, partitions, records, bytes int) {
	b.Helper()
	p := newPump(topic, 0, partitions, records, 1000, 64)
	p.maxBytes = int64(bytes)
	concurrently(b, addr, []*pump{p})()
}

// reader fetches partitions, one request at a time. At the end of a partition it starts over.
type reader struct{ *harness.Consumer }

// newReader returns a reader of the partitions in [from, to), with a per-partition fetch limit of bytes.
func newReader(from, to, bytes int) *reader {
	r := &reader{harness.NewConsumer(topic, from, to, bytes)}
	r.Wrap = true
	return r
}

func (r *reader) run(c *harness.Conn, t *bare.Tally) error {
	return repeat(t, func() (harness.Fetched, error) { return r.Fetch(c) })
}

// sinkReader requests bytes from the sink, one request at a time.
type sinkReader struct{ bytes int }

func (a sinkReader) run(c *harness.Conn, t *bare.Tally) error {
	frame := readRequest(a.bytes)
	return repeat(t, func() (harness.Fetched, error) {
		if _, err := c.Write(frame); err != nil {
			return harness.Fetched{}, err
		}
		body, err := c.Frame()
		return harness.Fetched{Records: 1, Bytes: int64(len(body))}, err
	})
}

// repeat calls fetch for a round, and tallies each call.
func repeat(t *bare.Tally, fetch func() (harness.Fetched, error)) error {
	for end := time.Now().Add(*round); time.Now().Before(end); {
		begin := time.Now()
		got, err := fetch()
		if err != nil {
			return err
		}
		t.Latency.Add(time.Since(begin))
		t.Ops += got.Records
		t.Bytes += got.Bytes
	}
	return nil
}

// client generates load for one round.
type client interface {
	run(c *harness.Conn, t *bare.Tally) error
}

// concurrently returns a function that runs all clients for a round, each on a new connection, and merges their
// tallies.
func concurrently[C client](b *testing.B, addr string, clients []C) func() bare.Tally {
	return func() (t bare.Tally) {
		tallies, errs := make([]bare.Tally, len(clients)), make([]error, len(clients))
		var wg sync.WaitGroup
		for i, c := range clients {
			wg.Go(func() {
				conn, err := harness.Dial(addr)
				if err == nil {
					err = c.run(conn, &tallies[i])
					_ = conn.Close() // every response was read, or the round has failed
				}
				errs[i] = err
			})
		}
		wg.Wait()
		check(b, errors.Join(errs...))
		for i := range tallies {
			t.Merge(&tallies[i])
		}
		return t
	}
}

// versusSendfile measures readers of a topic in the page cache against a sink that sends responses of the given size.
func versusSendfile(b *testing.B, s setup, partitions, records, total int, readers []*reader, bytes int) {
	server, sink := withTopic(b, s, partitions), startSink(b)
	fill(b, server.Addr, topic, partitions, records, total)
	sinkReaders := make([]sinkReader, len(readers))
	for i := range sinkReaders {
		sinkReaders[i] = sinkReader{bytes}
	}
	measure(b, side{server, concurrently(b, server.Addr, readers)}, "sendfile", side{sink, concurrently(b, sink.Addr, sinkReaders)}, nil)
}

// BenchmarkConsumer_Throughput repeatedly reads a 256 MB topic from the page cache. It uses raw Fetch requests, with
// latency per request, and as client=franz-go a full client that verifies and decompresses the batches.
func BenchmarkConsumer_Throughput(b *testing.B) {
	const total = 256_000_000
	for _, c := range []struct {
		setup
		partitions int
	}{{setup{}, 1}, {setup{}, 10}, {setup{}, 100}, {setup{io: "sync"}, 10}} {
		b.Run(c.name(fmt.Sprintf("batch=16KiB/partitions=%d", c.partitions)), func(b *testing.B) {
			versusSendfile(b, c.setup, c.partitions, 16, total, []*reader{newReader(0, c.partitions, 1<<20)}, min(c.partitions, 10)<<20)
		})
	}
	for _, c := range []struct {
		record int
		codec  string
	}{{100, "none"}, {1 << 10, "none"}, {10 << 10, "none"}, {1 << 10, "lz4"}, {1 << 10, "zstd"}} {
		b.Run("client=franz-go/"+setup{}.name(fmt.Sprintf("record=%s/codec=%s/partitions=10", size(c.record), c.codec)), func(b *testing.B) {
			consumeAll(b, c.record, c.codec, total)
		})
	}
}

// consumeAll measures full clients, a new one for each pass over the topic. MB counts value bytes; overhead-% is the
// additional network traffic.
func consumeAll(b *testing.B, record int, codec string, total int) {
	const partitions = 10
	server, sink := withTopic(b, setup{}, partitions), startSink(b)
	producer := newClient(b, server.Addr, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codecs[codec]),
		kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedRecords(max(1000, 32<<20/record)))
	values := values(record)
	for i := range total / record {
		producer.Produce(context.Background(), &kgo.Record{Value: values[i%len(values)]}, nil)
	}
	if err := producer.Flush(context.Background()); err != nil {
		b.Fatal(err)
	}
	var last struct{ wire, bytes int64 }
	consume := func() (t bare.Tally) {
		var wires wireBytes
		for first, end := true, time.Now().Add(*round); first || time.Now().Before(end); first = false {
			readOnce(b, server.Addr, &wires, total/record, &t)
		}
		last.wire, last.bytes = wires.n.Load(), t.Bytes
		return t
	}
	measure(b, side{server, consume}, "sendfile", side{sink, concurrently(b, sink.Addr, []sinkReader{{10 << 20}})}, func(s bare.Samples) {
		s.Add("overhead-%", 100*(float64(last.wire)/float64(last.bytes)-1))
	})
}

// readOnce reads the whole topic with a new client.
func readOnce(b *testing.B, addr string, wires *wireBytes, records int, t *bare.Tally) {
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.Dialer(wires.dial), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		b.Fatal(err)
	}
	defer client.Close()
	for got := 0; got < records; {
		fetched := client.PollFetches(context.Background())
		if err := fetched.Err(); err != nil {
			b.Fatal(err)
		}
		fetched.EachRecord(func(r *kgo.Record) {
			got++
			t.Ops++
			t.Bytes += int64(len(r.Value))
		})
	}
}

// BenchmarkConsumer_Receive fetches one record per request, like a consumer that keeps up with a slow producer. Latency
// is per request. The sink sends the same number of bytes.
func BenchmarkConsumer_Receive(b *testing.B) {
	for _, c := range []setup{{}, {io: "sync"}} {
		b.Run(c.name("record=1000B"), func(b *testing.B) {
			versusSendfile(b, c, 1, 1, 16_000_000, []*reader{newReader(0, 1, 1)}, 1000)
		})
	}
}

// BenchmarkConcurrent_Consumers divides the partitions among many connections.
func BenchmarkConcurrent_Consumers(b *testing.B) {
	const partitions = 64
	for _, n := range []int{1, 8, 64} {
		b.Run(setup{}.name(fmt.Sprintf("consumers=%d/batch=16KiB/partitions=%d", n, partitions)), func(b *testing.B) {
			var readers []*reader
			for i := range n {
				readers = append(readers, newReader(i*partitions/n, (i+1)*partitions/n, 128<<10))
			}
			versusSendfile(b, setup{}, partitions, 16, 256_000_000, readers, partitions/n*(128<<10))
		})
	}
}
