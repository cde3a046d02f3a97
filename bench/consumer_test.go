//go:build linux

package bench

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/bench/support/benchrun"
)

// backlogBytes is the size of the topic that consumers read repeatedly.
const backlogBytes = 256_000_000

// consumers are n connections that divide the partitions among them, and fetch them one request at a time. At the end of a
// partition they start over. Latency is per request.
type consumers struct {
	n, partitions int
	bytes         int // the fetch limit of a partition
}

func (c consumers) from(b testing.TB, addr string) benchrun.Load {
	all := make([]*harness.Consumer, c.n)
	for i := range all {
		all[i] = harness.NewConsumer(topic, i*c.partitions/c.n, (i+1)*c.partitions/c.n, c.bytes)
		all[i].Wrap = true
	}
	return c.repeat(b, addr, func(i int, conn *harness.Conn) (harness.Fetched, error) { return all[i].Fetch(conn) })
}

func (c consumers) repeat(b testing.TB, addr string, fetch func(int, *harness.Conn) (harness.Fetched, error)) benchrun.Load {
	return connected(b, addr, c.n, func(i int, conn *harness.Conn, q *benchrun.Quota, t *bare.Tally) error {
		// Only the response says how many records a fetch has taken from the quota.
		for q.Take(0, 0) {
			begin := time.Now()
			got, err := fetch(i, conn)
			if err != nil {
				return err
			}
			t.Latency.Add(time.Since(begin))
			t.Ops += got.Records
			t.Bytes += got.Bytes
			q.Take(got.Records, 0)
		}
		return nil
	})
}

// beside adds a baseline to a case: responses of the size that these consumers get, up to 10 MiB.
func (c consumers) beside(b testing.TB, to benchrun.Case) benchrun.Case {
	bytes := min(c.partitions/c.n*c.bytes, 10<<20)
	read := func(_ int, conn *harness.Conn) (harness.Fetched, error) { return harness.ReadBare(conn, bytes) }
	return setup{}.besideBare(b, to, "sendfile", func(b testing.TB, addr string) benchrun.Load { return c.repeat(b, addr, read) })
}

// run measures the throughput of batches of 16 records.
func (c consumers) run(b *testing.B, with setup, name string) {
	benchrun.Run(b, name, func(s *benchrun.Scope) benchrun.Case {
		server := with.withTopic(s, c.partitions)
		fill(s, server.Addr, c.partitions, 16, scaled(backlogBytes))
		return c.beside(s, server.measured(s, c.from(s, server.Addr)))
	})
}

// BenchmarkConsumer_Throughput repeatedly reads a cached topic. It uses raw Fetch requests, and as client=franz-go a full
// client that verifies and decompresses the batches.
func BenchmarkConsumer_Throughput(b *testing.B) {
	for _, c := range []struct {
		setup
		partitions int
	}{{setup{}, 1}, {setup{}, 10}, {setup{}, 100}, {setup{io: "sync"}, 10}} {
		consumers{1, c.partitions, 1 << 20}.run(b, c.setup, c.name("batch=16KiB/partitions=%d", c.partitions))
	}
	for _, c := range []struct {
		record int
		codec  string
	}{{100, "none"}, {1 << 10, "none"}, {10 << 10, "none"}, {1 << 10, "lz4"}, {1 << 10, "zstd"}} {
		name := "client=franz-go/" + setup{}.name("record=%s/codec=%s/partitions=10", size(c.record), c.codec)
		benchrun.Run(b, name, func(s *benchrun.Scope) benchrun.Case {
			return consumers{1, 10, 1 << 20}.beside(s, consumeAll(s, setup{}.withTopic(s, 10), c.record, c.codec))
		})
	}
}

// consumeAll is a new full client for each pass over the topic.
func consumeAll(b testing.TB, s *server, record int, codec string) benchrun.Case {
	backlog, err := produceAll(b, s, record, codec).Load(benchrun.Bytes(int64(scaled(backlogBytes))))
	check(b, err)
	var network traffic
	pass := single(func(q *benchrun.Quota, t *bare.Tally) error {
		network.values += backlog.Bytes
		return harness.Consume(context.Background(), s.Addr, topic, 0, int(q.TakeUpTo(backlog.Ops)), func(r *kgo.Record) {
			t.Ops++
			t.Bytes += int64(len(r.Value))
		}, network.through(s.Addr))
	})
	return s.measured(b, pass, network.overhead)
}

// BenchmarkConsumer_Receive fetches one record per request, like a consumer that keeps up with a slow producer.
func BenchmarkConsumer_Receive(b *testing.B) {
	for _, c := range []setup{{}, {io: "sync"}} {
		benchrun.Run(b, c.name("record=1000B"), func(s *benchrun.Scope) benchrun.Case {
			server, one := c.withTopic(s, 1), consumers{1, 1, 1000}
			fill(s, server.Addr, 1, 1, scaled(16_000_000))
			return one.beside(s, server.measured(s, one.from(s, server.Addr)))
		})
	}
}

// BenchmarkConcurrent_Consumers divides the partitions among many connections.
func BenchmarkConcurrent_Consumers(b *testing.B) {
	for _, n := range []int{1, 8, 64} {
		consumers{n, 64, 128 << 10}.run(b, setup{}, setup{}.name("consumers=%d/batch=16KiB/partitions=64", n))
	}
}
