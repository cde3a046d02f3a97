package console

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kgo"
)

// consoleBench starts a broker with topics of one partition.
func consoleBench(b *testing.B, dir string, topics []string, set ...string) (*broker.Broker, *admin.Client, *kgo.Client) {
	c, err := config.Load(config.Sources{DataDir: dir,
		Set: append([]string{"listeners=PLAINTEXT://127.0.0.1:0", "http.listeners=", "log.reserve.bytes=0", harness.AnyWeb}, set...)})
	if err != nil {
		b.Fatal(err)
	}
	br, err := broker.New(b.Context(), broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = br.Close() })
	root, err1 := admin.Connect(admin.Options{Brokers: []string{br.Addr().String()}, Timeout: harness.Timeout})
	producer, err2 := kgo.NewClient(kgo.SeedBrokers(br.Addr().String()), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err1 != nil || err2 != nil {
		b.Fatal(err1, err2)
	}
	b.Cleanup(root.Close)
	b.Cleanup(producer.Close)
	if _, err := root.CreateTopics(b.Context(), admin.NewTopic{Partitions: 1, Replication: 1}, topics...); err != nil {
		b.Fatal(err)
	}
	return br, root, producer
}

// BenchmarkConsole_Sampling measures the CPU use of an idle broker with 1,000 topics and 1,000 lagging groups, with and
// without the sampler.
func BenchmarkConsole_Sampling(b *testing.B) {
	testenv.Heavy(b)
	cpu := func() time.Duration {
		var u syscall.Rusage
		_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // the arguments are valid
		return time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	for _, enable := range []string{"false", "true"} {
		b.Run("console.enable="+enable, func(b *testing.B) {
			topics, records := make([]string, 1000), []*kgo.Record(nil)
			for i := range topics {
				topics[i] = fmt.Sprint("topic-", i)
				records = append(records, &kgo.Record{Topic: topics[i], Value: []byte("x")})
			}
			_, root, producer := consoleBench(b, testenv.MemDir(b), topics, "console.enable="+enable)
			harness.ProduceRecords(b, producer, records...)
			for _, topic := range topics {
				if err := root.ResetOffsets(b.Context(), "reader-of-"+topic, []admin.OffsetReset{{Topic: topic}}); err != nil {
					b.Fatal(err)
				}
			}
			time.Sleep(observe.Interval) // the first sample allocates the series
			before := cpu()
			for b.Loop() {
				time.Sleep(2 * observe.Interval)
			}
			b.ReportMetric(100*float64(cpu()-before)/float64(b.Elapsed()), "%core")
		})
	}
}

// BenchmarkConsole_ProduceDuringSearch compares the p99 latency of a producer with and without one search running
// continuously, in alternating rounds.
func BenchmarkConsole_ProduceDuringSearch(b *testing.B) {
	testenv.Heavy(b)
	br, _, producer := consoleBench(b, b.TempDir(), []string{"haystack", "orders"})
	value := []byte(strings.Repeat(`{"status":"SHIPPED"}`, 50))
	for range 256 {
		records := make([]*kgo.Record, 1000)
		for i := range records {
			records[i] = &kgo.Record{Topic: "haystack", Value: value}
		}
		harness.ProduceRecords(b, producer, records...)
	}
	search := func(ctx context.Context) {
		for ctx.Err() == nil {
			resp, err := http.Get(fmt.Sprintf("http://%s/console/topics/haystack?q=FAILED&step=1", br.WebAddr()))
			if err != nil || resp.StatusCode != http.StatusOK {
				b.Error(resp, err)
				return
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			_ = resp.Body.Close()
		}
	}
	var latencies [2][]time.Duration
	for b.Loop() {
		for round := range 12 {
			ctx, cancel := context.WithTimeout(b.Context(), time.Second)
			var wg sync.WaitGroup
			if round%2 == 1 {
				wg.Go(func() { search(ctx) })
			}
			for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
				begin := time.Now()
				harness.ProduceRecords(b, producer, &kgo.Record{Topic: "orders", Value: value})
				latencies[round%2] = append(latencies[round%2], time.Since(begin))
			}
			cancel()
			wg.Wait()
		}
	}
	p99 := func(all []time.Duration) float64 { slices.Sort(all); return all[len(all)*99/100].Seconds() * 1000 }
	b.ReportMetric(p99(latencies[0]), "baseline-p99-ms")
	b.ReportMetric(p99(latencies[1]), "searching-p99-ms")
	b.ReportMetric(100*(p99(latencies[1])/p99(latencies[0])-1), "%p99-increase")
}
