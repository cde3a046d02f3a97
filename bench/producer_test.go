//go:build linux

package bench

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/bench/support/benchrun"
	"github.com/streambus/streambus/engine/batch"
)

// producers are n connections that divide the partitions among them, and send one prebuilt batch to each in turn.
type producers struct {
	n, partitions  int
	records, bytes int // in a batch, and in a record
	inFlight       int // requests of each connection
	anyFrame       bool
}

func (p producers) to(b testing.TB, addr string) benchrun.Load {
	all := make([]harness.Producer, p.n)
	for i := range all {
		batches := make([]batch.Batch, p.partitions/p.n)
		for j := range batches {
			batches[j] = harness.RandomBatch(p.records, p.bytes)
		}
		all[i] = harness.Producer{Requests: harness.Prebuilt(topic, i*len(batches), batches...), InFlight: p.inFlight, AnyFrame: p.anyFrame}
	}
	records, bytes := int64(p.records), int64(len(all[0].Requests()))
	return connected(b, addr, p.n, func(i int, c *harness.Conn, q *benchrun.Quota, t *bare.Tally) error {
		return all[i].Run(c, func() (time.Time, bool) { return time.Now(), q.Take(records, bytes) }, func(latency time.Duration) {
			t.Latency.Add(latency)
			t.Ops += records
			t.Bytes += bytes
		})
	})
}

func (p producers) toBare(b testing.TB, addr string) benchrun.Load {
	p.anyFrame = true
	return p.to(b, addr)
}

func (p producers) run(b *testing.B, c setup, name string) {
	benchrun.Run(b, name, func(s *benchrun.Scope) benchrun.Case {
		server := c.withTopic(s, p.partitions)
		return c.besideBare(s, server.measured(s, p.to(s, server.Addr)), "sink", p.toBare)
	})
}

// fill produces the given bytes, evenly over the topic's partitions, in batches of records of 1,000 bytes.
func fill(b testing.TB, addr string, partitions, records, bytes int) {
	_, err := producers{n: 1, partitions: partitions, records: records, bytes: 1000, inFlight: 64}.to(b, addr)(benchrun.Bytes(int64(bytes)))
	check(b, err)
}

// BenchmarkProducer_Throughput uses one connection with 128 requests in flight, each with a single-record batch, and as
// client=franz-go a full client that batches records.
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
		p := producers{n: 1, partitions: c.partitions, records: 1, bytes: c.batch - overhead, inFlight: 128}
		p.run(b, c.setup, c.name("batch=%s/partitions=%d", size(c.batch), c.partitions))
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
		name := "client=franz-go/" + c.name("record=%s/codec=%s/partitions=10", size(c.record), c.codec)
		benchrun.Run(b, name, func(s *benchrun.Scope) benchrun.Case {
			baseline := producers{n: 1, partitions: 1, records: 1, bytes: 64 << 10, inFlight: 128}
			return c.besideBare(s, produceAll(s, c.withTopic(s, 10), c.record, c.codec), "sink", baseline.toBare)
		})
	}
}

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// produceAll is a full client at full speed.
func produceAll(b testing.TB, s *server, record int, codec string) benchrun.Case {
	var network traffic
	client := newClient(b, s.Addr, network.through(s.Addr), kgo.ProducerBatchCompression(codecs[codec]),
		kgo.MaxBufferedRecords(32<<20/record), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(time.Millisecond))
	values := harness.Values(record)
	produce := single(func(q *benchrun.Quota, t *bare.Tally) error {
		sent, err := harness.Produce(context.Background(), client, values, func(int) bool { return q.Take(1, int64(record)) })
		t.Ops, t.Bytes = int64(sent), int64(sent*record)
		network.values += t.Bytes
		return err
	})
	return s.measured(b, produce, network.overhead)
}

func newClient(b testing.TB, addr string, opts ...kgo.Opt) *kgo.Client {
	client, err := harness.NewClient(addr, topic, opts...)
	check(b, err)
	b.Cleanup(client.Close)
	return client
}

// traffic counts the bytes that clients send and receive.
type traffic struct {
	n      atomic.Int64
	values int64 // the part that is record values, before compression
}

// overhead adds the share of the traffic beyond the values.
func (w *traffic) overhead(out bare.Samples) {
	out.Add("overhead-%", 100*(float64(w.n.Load())/float64(w.values)-1))
}

// through makes a client of addr count its traffic, including that of TLS.
func (w *traffic) through(addr string) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, network, host string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, network, host)
		return harness.Secure(addr, &countedConn{c, w}), err
	})
}

type countedConn struct {
	net.Conn
	all *traffic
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
// each record durable before it continues.
func BenchmarkProducer_Send(b *testing.B) { sendSync(b, "record=%s", 1) }

// BenchmarkProducer_SendBatch sends 100 records at a time and waits for all acknowledgements. Latency is per batch.
func BenchmarkProducer_SendBatch(b *testing.B) { sendSync(b, "records=100/record=%s", 100) }

func sendSync(b *testing.B, format string, records int) {
	for _, c := range []struct {
		setup
		record int
	}{{setup{}, 100}, {setup{}, 1 << 10}, {setup{}, 10 << 10}, {setup{durability: "page-cache"}, 1 << 10}} {
		benchrun.Run(b, c.name(format, size(c.record)), func(s *benchrun.Scope) benchrun.Case {
			server := c.withTopic(s, 1)
			client, values := newClient(s, server.Addr, kgo.ProducerBatchMaxBytes(2<<20)), harness.Values(c.record)
			rs, bytes := make([]*kgo.Record, records), int64(records*c.record)
			send := single(func(q *benchrun.Quota, t *bare.Tally) (err error) {
				for err == nil && q.Take(int64(records), bytes) {
					for i := range rs {
						rs[i] = &kgo.Record{Value: values[int(t.Ops)%len(values)]}
						t.Ops++
					}
					begin := time.Now()
					err = client.ProduceSync(context.Background(), rs...).FirstErr()
					t.Latency.Add(time.Since(begin))
					t.Bytes += bytes
				}
				return err
			})
			baseline := producers{n: 1, partitions: 1, records: records, bytes: c.record, inFlight: 1}
			return c.besideBare(s, server.measured(s, send), "sink", baseline.toBare)
		})
	}
}

// BenchmarkConcurrent_Producers uses many connections with batches of 16 records and, like Kafka's producer, 5 requests in
// flight each.
func BenchmarkConcurrent_Producers(b *testing.B) {
	for _, n := range []int{1, 8, 64} {
		p := producers{n: n, partitions: 64, records: 16, bytes: 1000, inFlight: 5}
		p.run(b, setup{}, setup{}.name("producers=%d/batch=16KiB/partitions=%d", n, p.partitions))
	}
}
