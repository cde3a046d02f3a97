package tier

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"
)

var (
	tierMiB = flag.Int("tier.mib", 640, "MiB that the tiered storage benchmarks upload and read")
	tierS3  = flag.Bool("tier.s3", false, "run them against SeaweedFS instead of a directory")
)

// benchRecord is large, so that the client's CPU time matters little.
const benchRecord = 128 << 10

// benchStores returns a function that opens an empty store for a benchmark. The baselines call that store directly.
func benchStores(b *testing.B) func(*testing.B) *buckettest.Faulty {
	open := func(b *testing.B) bucket.Store { return bucket.Dir(b.TempDir()) }
	if *tierS3 {
		server := buckettest.Start(b, buckettest.SeaweedFS)
		open = func(b *testing.B) bucket.Store { return server.Open(b, fmt.Sprint(time.Now().UnixNano())) }
	}
	return func(b *testing.B) *buckettest.Faulty {
		store, ctx := open(b), context.WithoutCancel(b.Context())
		b.Cleanup(func() { _ = store.List(ctx, "", func(o bucket.Object) error { return store.Delete(ctx, o.Name) }) })
		return buckettest.Wrap(store)
	}
}

// eachLatency runs f with a store that adds 0 and 30 ms to each request.
func eachLatency(b *testing.B, open func(*testing.B) *buckettest.Faulty, f func(b *testing.B, store bucket.Store)) {
	for _, delay := range []time.Duration{0, 30 * time.Millisecond} {
		b.Run(fmt.Sprint("latency=", delay), func(b *testing.B) {
			store := open(b)
			defer store.Inject(buckettest.Fault{Ops: buckettest.Any, Delay: delay})()
			f(b, store)
		})
	}
}

// benchClient works on one broker or cluster.
type benchClient struct {
	*kgo.Client
	b     *testing.B
	addrs []string
	adm   *kadm.Client
}

func newBenchClient(b *testing.B, addrs ...string) benchClient {
	cl := harness.QuickClient(b.Context(), b, addrs, harness.ManualPartitions, kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedRecords(256))
	b.Cleanup(cl.Close)
	return benchClient{cl, b, addrs, kadm.NewClient(cl)}
}

// benchBroker starts a broker on the real disk. With a nil store it has no tiered storage.
func benchBroker(b *testing.B, store bucket.Store) benchClient {
	set := []string{"listeners=PLAINTEXT://127.0.0.1:0", "http.listeners="}
	if store != nil {
		set = append(set, "remote.log.storage.system.enable=true", "remote.upload.interval.ms=20", "log.retention.check.interval.ms=100")
	}
	c, err := config.Load(config.Sources{DataDir: b.TempDir(), Set: set})
	if err != nil {
		b.Fatal(err)
	}
	ctx := override.With(b.Context(), override.Parts{Bucket: store})
	started, err := broker.New(ctx, broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = started.Close() })
	return newBenchClient(b, started.Addr().String())
}

func (c benchClient) must(err error) {
	c.b.Helper()
	if err != nil {
		c.b.Fatal(err)
	}
}

// fill produces to each partition in turn, and returns the records in each.
func (c benchClient) fill(topic string, partitions, mib int) (each int64) {
	each = int64(mib << 20 / benchRecord / partitions)
	value, first := make([]byte, benchRecord), kgo.AbortingFirstErrPromise(c.Client)
	for n := range int(each) * partitions {
		c.Produce(c.b.Context(), &kgo.Record{Topic: topic, Partition: int32(n / int(each)), Value: value}, first.Promise())
	}
	c.must(first.Err())
	return each
}

// await waits until a special timestamp has an offset in all partitions.
func (c benchClient) await(topic string, partitions int, timestamp, want int64) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.Topics = -1, []kmsg.ListOffsetsRequestTopic{{Topic: topic}}
	for n := range int32(partitions) {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions,
			kmsg.ListOffsetsRequestTopicPartition{Partition: n, CurrentLeaderEpoch: -1, Timestamp: timestamp})
	}
	for deadline := time.Now().Add(harness.Timeout); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		resp, err := req.RequestWith(c.b.Context(), c)
		c.must(err)
		if !slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.ListOffsetsResponseTopicPartition) bool {
			return p.Offset != want
		}) {
			return
		}
	}
	c.b.Fatalf("ListOffsets(%d) never became %d", timestamp, want)
}

// backlog creates a topic with records that are not uploaded, and returns how many each partition has.
func (c benchClient) backlog(partitions int) (each int64) {
	harness.CreateTopic(c.b, c.adm, "t", int32(partitions), "remote.log.copy.disable=true")
	harness.CreateTopic(c.b, c.adm, "probe", 1)
	c.await("probe", 1, harness.EarliestUpload, c.fill("probe", 1, 1)) // uploads have begun
	return c.fill("t", partitions, *tierMiB)
}

func timed(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

func median(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }

func reportRates(b *testing.B, took, bare time.Duration) {
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(*tierMiB)/took.Seconds(), "MiB/s")
	b.ReportMetric(float64(*tierMiB)/bare.Seconds(), "baseline-MiB/s")
	b.ReportMetric(bare.Seconds()/took.Seconds(), "x-baseline")
}

// BenchmarkTier_Upload uploads a backlog. The baseline computes the MD5 of objects in memory and PUTs them, with the same
// size and concurrency. Run it with -benchtime=1x, like the others.
func BenchmarkTier_Upload(b *testing.B) {
	testenv.Heavy(b)
	eachLatency(b, benchStores(b), func(b *testing.B, store bucket.Store) {
		c := benchBroker(b, store)
		end := c.backlog(1)
		took := timed(func() {
			c.must(harness.AlterTopic(b, c.adm, "t", "remote.log.copy.disable=false"))
			c.await("t", 1, harness.EarliestUpload, end)
		})
		object := slices.Repeat([]byte{1}, format.MaxObjectBytes)
		reportRates(b, took, timed(func() {
			var g errgroup.Group
			g.SetLimit(10)
			for left := *tierMiB << 20; left > 0; left -= len(object) {
				g.Go(func() error {
					return store.Put(b.Context(), fmt.Sprint("bare/", left), bucket.Bytes(object[:min(left, len(object))]))
				})
			}
			c.must(g.Wait())
		}))
	})
}

// BenchmarkTier_ProduceWithHungStore compares the p99 latency of 1 KiB records with that of a broker without tiered
// storage, in interleaved rounds.
func BenchmarkTier_ProduceWithHungStore(b *testing.B) {
	testenv.Heavy(b)
	const partitions = 50
	store := buckettest.Wrap(bucket.Dir(b.TempDir()))
	sides, latencies := []benchClient{benchBroker(b, store), benchBroker(b, nil)}, make([][]time.Duration, 2)
	for _, c := range sides {
		harness.CreateTopic(b, c.adm, "t", partitions)
	}
	sides[0].await("t", partitions, harness.EarliestUpload, sides[0].fill("t", partitions, 8)) // uploads have begun
	sides[1].fill("t", partitions, 8)
	defer store.Inject(buckettest.Fault{Ops: buckettest.Put, Hang: true})()
	value := make([]byte, 1<<10)
	for n, began := 0, time.Now(); time.Since(began) < 4*time.Second; n++ {
		side := n / partitions % 2
		latencies[side] = append(latencies[side], timed(func() {
			sides[side].must(sides[side].ProduceSync(b.Context(), &kgo.Record{Topic: "t", Partition: int32(n % partitions), Value: value}).FirstErr())
		}))
	}
	p99 := func(all []time.Duration) float64 { slices.Sort(all); return all[len(all)*99/100].Seconds() * 1000 }
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(p99(latencies[0]), "p99-ms")
	b.ReportMetric(p99(latencies[1]), "baseline-p99-ms")
	b.ReportMetric(p99(latencies[0])/p99(latencies[1]), "x-baseline")
}

// BenchmarkTier_ReplaceReplica adds a replica to partitions with the same local tail, and with 1 and 100 parts of
// history. It reports the median times until the new replica is in sync. Followers never call the store.
func BenchmarkTier_ReplaceReplica(b *testing.B) {
	testenv.Heavy(b)
	cluster := brokertest.Start(b, brokertest.Brokers(3), brokertest.OnDisk(),
		brokertest.Set(append([]string{"remote.storage.url=" + b.TempDir(), "min.insync.replicas=1"}, harness.EagerTiering...)...))
	c, names := newBenchClient(b, cluster.Addrs()...), []string{"short", "long"}
	assign := func(topic string, brokers ...int32) {
		var to kadm.AlterPartitionAssignmentsReq
		to.Assign(topic, 0, brokers)
		_, err := c.adm.AlterPartitionAssignments(b.Context(), to)
		for c.must(err); ; time.Sleep(2 * time.Millisecond) {
			m, err := c.adm.Metadata(b.Context(), topic)
			c.must(err)
			if slices.Equal(slices.Sorted(slices.Values(m.Topics[topic].Partitions[0].ISR)), brokers) {
				return
			}
		}
	}
	for n, topic := range names {
		harness.CreateTopic(b, c.adm, topic, 1)
		assign(topic, 1)
		c.await(topic, 1, harness.EarliestLocal, c.fill(topic, 1, max(*tierMiB/100, 1)*[]int{1, 100}[n]))
		c.must(harness.AlterTopic(b, c.adm, topic, "local.retention.ms=-1", "remote.log.copy.disable=true"))
		c.fill(topic, 1, *tierMiB/10)
	}
	took := make([][]time.Duration, 2)
	for n := range 10 {
		took[n%2] = append(took[n%2], timed(func() { assign(names[n%2], 1, 2) }))
		assign(names[n%2], 1)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(took[1]).Seconds()*1000, "ms")
	b.ReportMetric(median(took[0]).Seconds()*1000, "baseline-ms")
	b.ReportMetric(median(took[1]).Seconds()/median(took[0]).Seconds(), "x-baseline")
}
