package bench

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/engine/batch"
)

const topic = "t"

// pump is a producer of prebuilt requests. It reconnects for each round.
type pump struct {
	harness.Producer
	records, bytes int64 // per request
	// rate is the requests per second of an open loop, with latency measured from the scheduled time. 0 means full speed.
	rate float64
	// maxBytes is the amount to send, regardless of time. 0 means to send for -round.
	maxBytes int64
}

// newPump returns a pump that sends one batch to each partition in [from, to) in turn.
func newPump(topic string, from, to, records, bytes, inFlight int) *pump {
	batches := make([]batch.Batch, to-from)
	for i := range batches {
		batches[i] = batchOf(records, bytes)
	}
	requests := harness.Prebuilt(topic, from, batches...)
	return &pump{Producer: harness.Producer{Requests: requests, InFlight: inFlight}, records: int64(records),
		bytes: int64(len(requests()))}
}

func (p *pump) run(c *harness.Conn, t *bare.Tally) error {
	begin, sent := time.Now(), 0
	return p.Run(c, func() (time.Time, bool) {
		at := time.Now()
		if p.rate > 0 {
			due := begin.Add(time.Duration(float64(sent) / p.rate * float64(time.Second)))
			time.Sleep(due.Sub(at))
			at = due
		}
		if p.maxBytes > 0 && t.Bytes >= p.maxBytes || p.maxBytes == 0 && at.Sub(begin) >= *round {
			return at, false
		}
		sent++
		t.Ops += p.records
		t.Bytes += p.bytes
		return at, true
	}, t.Latency.Add)
}

// pumps returns n pumps that divide the partitions among them, and equivalent ones for the sink. The two share their
// requests, so they must not run at the same time.
func pumps(n, partitions, records, bytes, inFlight int) (broker, sink []*pump) {
	for i := range n {
		p := newPump(topic, i*partitions/n, (i+1)*partitions/n, records, bytes, inFlight)
		q := *p
		q.AnyFrame = true
		broker, sink = append(broker, p), append(sink, &q)
	}
	return broker, sink
}

// versusSink measures pumps against the sink.
func versusSink(b *testing.B, s setup, partitions int, broker, sink []*pump) {
	server, bare := withTopic(b, s, partitions), startSink(b)
	measure(b, side{server, concurrently(b, server.Addr, broker)}, "sink", side{bare, concurrently(b, bare.Addr, sink)}, nil)
}

// BenchmarkProducer_Throughput uses one connection with 128 requests in flight, each with a single-record batch, and as
// client=franz-go a full client that batches records. The sink overwrites one cached file. With beside=keeper the
// baseline retains its data, as the broker does: on virtual machines, first touching a page cache page costs more than
// copying into it.
func BenchmarkProducer_Throughput(b *testing.B) {
	const overhead = 90 // bytes of a single-record batch besides the value
	for _, c := range []struct {
		setup
		batch, partitions int
	}{
		{setup{}, 1 << 10, 10}, {setup{}, 16 << 10, 1}, {setup{}, 16 << 10, 10}, {setup{}, 16 << 10, 100},
		{setup{}, 16 << 10, 1000}, {setup{}, 16 << 10, 5000}, {setup{}, 64 << 10, 10},
		{setup{durability: "page-cache"}, 16 << 10, 10}, {setup{io: "sync"}, 16 << 10, 10},
	} {
		b.Run(c.name(fmt.Sprintf("batch=%dKiB/partitions=%d", c.batch>>10, c.partitions)), func(b *testing.B) {
			broker, sink := pumps(1, c.partitions, 1, c.batch-overhead, 128)
			versusSink(b, c.setup, c.partitions, broker, sink)
		})
	}
	for _, kib := range []int{1, 16, 64} {
		b.Run(setup{}.name(fmt.Sprintf("batch=%dKiB/partitions=10/beside=keeper", kib)), func(b *testing.B) {
			broker, keeper := pumps(1, 10, 1, kib<<10-overhead, 128)
			server, bare := withTopic(b, setup{}, 10), startKeeper(b)
			measure(b, side{server, concurrently(b, server.Addr, broker)}, "keeper", side{bare, concurrently(b, bare.Addr, keeper)}, nil)
		})
	}
	for _, c := range []struct {
		setup
		record int
		codec  string
	}{
		{setup{}, 100, "none"}, {setup{}, 1 << 10, "none"}, {setup{}, 10 << 10, "none"},
		{setup{}, 1 << 10, "gzip"}, {setup{}, 1 << 10, "snappy"}, {setup{}, 1 << 10, "lz4"}, {setup{}, 1 << 10, "zstd"},
		{setup{durability: "page-cache"}, 1 << 10, "none"}, {setup{io: "sync"}, 1 << 10, "none"},
	} {
		b.Run("client=franz-go/"+c.name(fmt.Sprintf("record=%s/codec=%s/partitions=10", size(c.record), c.codec)), func(b *testing.B) {
			produceAll(b, c.setup, c.record, c.codec)
		})
	}
}

// name returns a sub-benchmark's name: the setup combined with what.
func (s setup) name(what string) string {
	durability := s.durability
	if durability == "" {
		durability = "fsync"
	}
	if s.io != "" {
		what += "/io=" + s.io
	}
	return "durability=" + durability + "/" + what
}

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// produceAll measures a client at full speed against a sink that receives 64 KiB batches. MB counts value bytes;
// overhead-% is the additional network traffic in both directions.
func produceAll(b *testing.B, s setup, record int, codec string) {
	const partitions = 10
	server, bareSink := withTopic(b, s, partitions), startSink(b)
	var wires wireBytes
	client := newClient(b, server.Addr, kgo.Dialer(wires.dial), kgo.ProducerBatchCompression(codecs[codec]), kgo.DefaultProduceTopic(topic),
		kgo.MaxBufferedRecords(max(1000, 32<<20/record)), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerLinger(time.Millisecond))
	values := values(record)
	var last struct{ wire, bytes int64 }
	produce := func() (t bare.Tally) {
		before := wires.n.Load()
		var failed atomic.Pointer[error]
		ctx, cancel := context.WithTimeout(context.Background(), *round)
		defer cancel()
		for i := 0; ctx.Err() == nil; i++ { // Produce blocks while the client's buffer is full
			t.Ops++
			client.Produce(context.Background(), &kgo.Record{Value: values[i%len(values)]}, func(_ *kgo.Record, err error) {
				if err != nil {
					failed.CompareAndSwap(nil, &err)
				}
			})
		}
		if err := client.Flush(context.Background()); err != nil {
			b.Fatal(err)
		}
		if err := failed.Load(); err != nil {
			b.Fatal(*err)
		}
		t.Bytes = t.Ops * int64(record)
		last.wire, last.bytes = wires.n.Load()-before, t.Bytes
		return t
	}
	_, sink := pumps(1, partitions, 1, 64<<10, 128)
	measure(b, side{server, produce}, "sink", side{bareSink, concurrently(b, bareSink.Addr, sink)}, func(s bare.Samples) {
		s.Add("overhead-%", 100*(float64(last.wire)/float64(last.bytes)-1))
	})
}

func newClient(b *testing.B, addr string, opts ...kgo.Opt) *kgo.Client {
	b.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(addr), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression())}, opts...)...)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(client.Close)
	return client
}

// wireBytes counts network traffic in both directions.
type wireBytes struct{ n atomic.Int64 }

func (w *wireBytes) dial(ctx context.Context, network, host string) (net.Conn, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, network, host)
	return &countedConn{c, w}, err
}

type countedConn struct {
	net.Conn
	all *wireBytes
}

func (c *countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.all.n.Add(int64(n))
	return n, err
}

func (c *countedConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.all.n.Add(int64(n))
	return n, err
}

// BenchmarkProducer_Send sends one record at a time and waits for each acknowledgement, like an application that needs
// each record durable before it continues. The sink receives frames of the same size.
func BenchmarkProducer_Send(b *testing.B) {
	for _, c := range []struct {
		setup
		record int
	}{{setup{}, 100}, {setup{}, 1 << 10}, {setup{}, 10 << 10}, {setup{durability: "page-cache"}, 1 << 10}} {
		b.Run(c.name("record="+size(c.record)), func(b *testing.B) { sendSync(b, c.setup, 1, c.record) })
	}
}

// BenchmarkProducer_SendBatch sends 100 records at a time and waits for all acknowledgements.
func BenchmarkProducer_SendBatch(b *testing.B) {
	for _, c := range []struct {
		setup
		record int
	}{{setup{}, 100}, {setup{}, 1 << 10}, {setup{}, 10 << 10}, {setup{durability: "page-cache"}, 1 << 10}} {
		b.Run(c.name(fmt.Sprintf("records=100/record=%s", size(c.record))), func(b *testing.B) { sendSync(b, c.setup, 100, c.record) })
	}
}

func sendSync(b *testing.B, s setup, records, record int) {
	server, bareSink := withTopic(b, s, 1), startSink(b)
	client := newClient(b, server.Addr, kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(2<<20))
	values := values(record)
	send := func() (t bare.Tally) {
		rs := make([]*kgo.Record, records)
		for end := time.Now().Add(*round); time.Now().Before(end); {
			for i := range rs {
				rs[i] = &kgo.Record{Value: values[(t.Ops+int64(i))%int64(len(values))]}
			}
			begin := time.Now()
			if err := client.ProduceSync(context.Background(), rs...).FirstErr(); err != nil {
				b.Fatal(err)
			}
			t.Latency.Add(time.Since(begin))
			t.Ops += int64(records)
			t.Bytes += int64(records * record)
		}
		return t
	}
	_, sink := pumps(1, 1, records, record, 1)
	measure(b, side{server, send}, "sink", side{bareSink, concurrently(b, bareSink.Addr, sink)}, nil)
}

// BenchmarkConcurrent_Producers uses many connections with 16 KiB batches and, like Kafka's producer, 5 requests in
// flight each.
func BenchmarkConcurrent_Producers(b *testing.B) {
	const partitions = 64
	for _, n := range []int{1, 8, 64} {
		b.Run(setup{}.name(fmt.Sprintf("producers=%d/batch=16KiB/partitions=%d", n, partitions)), func(b *testing.B) {
			broker, sink := pumps(n, partitions, 16, 1000, 5)
			versusSink(b, setup{}, partitions, broker, sink)
		})
	}
}
