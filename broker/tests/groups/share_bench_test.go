package groups

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var sharePeer = flag.String("broker.peer", "", "address of a running Kafka broker that the share benchmarks also measure")

// startOnDisk starts a broker on a real disk, and returns its address. It does not use brokertest, whose fault injection
// hides the page cache, so that the engine would verify every read again.
func startOnDisk(b *testing.B) string {
	c, err := config.Load(config.Sources{DataDir: b.TempDir(), Set: []string{"listeners=PLAINTEXT://127.0.0.1:0"}})
	if err != nil {
		b.Fatal(err)
	}
	running, err := broker.New(b.Context(), broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = running.Close() })
	return running.Addr().String()
}

// eachShareSide runs f against a broker on a real disk, and against -broker.peer.
func eachShareSide(b *testing.B, f func(b *testing.B, addr string)) {
	b.Run("broker=streambus", func(b *testing.B) { f(b, startOnDisk(b)) })
	if *sharePeer != "" {
		b.Run("broker=peer", func(b *testing.B) { f(b, *sharePeer) })
	}
}

// fillQueue creates a topic and fills it, in batches of a Java producer's default size. The records have random
// keys out of the given number, or none.
func fillQueue(b *testing.B, addr string, partitions int32, records, size, keys int) (topic string, c *kgo.Client) {
	topic = fmt.Sprint("bench-", time.Now().UnixNano())
	c = harness.QuickClient(context.Background(), b, []string{addr}, kgo.ProducerBatchMaxBytes(16<<10),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	b.Cleanup(func() {
		_, _ = kadm.NewClient(c).DeleteTopic(context.Background(), topic) // only to free the disk
		c.Close()
	})
	if _, err := kadm.NewClient(c).CreateTopic(b.Context(), partitions, -1, nil, topic); err != nil {
		b.Fatal(err)
	}
	all, value := make([]*kgo.Record, records), make([]byte, size)
	for i := range all {
		all[i] = (&kgo.Record{Topic: topic, Value: value})
		if keys > 0 {
			all[i].Key = fmt.Append(nil, rand.IntN(keys))
		}
	}
	if err := c.ProduceSync(b.Context(), all...).FirstErr(); err != nil {
		b.Fatal(err)
	}
	return topic, c
}

// BenchmarkShare_Throughput reads a backlog of 1 KiB records with four consumers, which acknowledge or commit each
// poll. It measures from the first record to the last acknowledgement.
func BenchmarkShare_Throughput(b *testing.B) {
	testenv.Heavy(b)
	const records, size, consumers = 200_000, 1 << 10, 4
	eachShareSide(b, func(b *testing.B, addr string) {
		topic, admin := fillQueue(b, addr, 4, records, size, 0)
		for _, kind := range []string{"share", "consumer"} {
			b.Run("group="+kind, func(b *testing.B) {
				var elapsed time.Duration
				for b.Loop() {
					group := fmt.Sprint("bench-", time.Now().UnixNano())
					opts, finish := []kgo.Opt{kgo.ConsumerGroup(group), kgo.DisableAutoCommit()}, (*kgo.Client).CommitUncommittedOffsets
					if kind == "share" {
						harness.ConfigureShareGroup(b, admin, group, "share.auto.offset.reset=earliest")
						opts, finish = []kgo.Opt{kgo.ShareGroup(group)}, acceptAll
					}
					elapsed += drainQueue(b, addr, consumers, records, append(opts, kgo.ConsumeTopics(topic)), finish)
				}
				b.ReportMetric(float64(b.N*records)/elapsed.Seconds(), "records/s")
				b.ReportMetric(0, "ns/op")
			})
		}
	})
}

func acceptAll(c *kgo.Client, ctx context.Context) error {
	c.MarkAcks(kgo.AckAccept)
	return c.FlushAcks(ctx)
}

func drainQueue(b *testing.B, addr string, consumers int, records int64, opts []kgo.Opt,
	finish func(*kgo.Client, context.Context) error) time.Duration {
	ctx, done := context.WithTimeout(b.Context(), harness.Timeout)
	defer done()
	began, ended := sync.OnceValue(time.Now), sync.OnceValue(time.Now)
	var total atomic.Int64
	var running sync.WaitGroup
	for range consumers {
		c := harness.QuickClient(ctx, b, []string{addr}, opts...)
		running.Go(func() {
			defer c.Close()
			for ctx.Err() == nil {
				if n := c.PollFetches(ctx).NumRecords(); n > 0 {
					began()
					_ = finish(c, ctx) // a rebalance may refuse a commit
					if total.Add(int64(n)) >= records {
						ended()
						done()
					}
				}
			}
		})
	}
	running.Wait()
	if total.Load() < records {
		b.Fatalf("consumed %d of %d records", total.Load(), records)
	}
	return ended().Sub(began())
}

// jobTime is how long the benchmarks' workers take for a job.
const jobTime = 50 * time.Millisecond

// workerPool is share consumers that run jobs of jobTime.
type workerPool struct {
	jobs, started atomic.Int64 // completed jobs, and workers that have had one
	size          int
}

// startWorkers starts workers for a group and a topic of the same name, until the benchmark ends.
func startWorkers(b *testing.B, addrs []string, name string, size int, opts ...kgo.Opt) *workerPool {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	b.Cleanup(func() { cancel(); running.Wait() })
	pool := &workerPool{size: size}
	for range size {
		c := harness.QuickClient(ctx, b, addrs, append(opts, kgo.ShareGroup(name), kgo.ConsumeTopics(name))...)
		running.Go(func() {
			defer c.Close()
			start := sync.OnceFunc(func() { pool.started.Add(1) })
			for ctx.Err() == nil {
				for range c.PollFetches(ctx).NumRecords() { // the next poll accepts it
					start()
					time.Sleep(jobTime)
					pool.jobs.Add(1)
				}
			}
		})
	}
	return pool
}

// oneAtATime makes franz-go take one record for each poll.
var oneAtATime = []kgo.Opt{kgo.ShareMaxRecords(1), kgo.ShareMaxRecordsStrict()}

// measure reports the pool's rate over a window that begins once all workers have started.
func (p *workerPool) measure(b *testing.B, window time.Duration) {
	testenv.Eventually(b, "all workers have started", func() bool { return p.started.Load() == int64(p.size) })
	before := p.jobs.Load()
	for b.Loop() {
		time.Sleep(window)
	}
	p.report(b, p.jobs.Load()-before)
}

func (p *workerPool) report(b *testing.B, jobs int64) {
	rate := float64(jobs) / b.Elapsed().Seconds()
	b.ReportMetric(rate, "jobs/s")
	b.ReportMetric(100*rate*jobTime.Seconds()/float64(p.size), "%-of-ideal")
	b.ReportMetric(0, "ns/op")
}

// BenchmarkShare_Workers has 200 workers take jobs from one partition, one at a time. The ideal is 4,000 a second.
func BenchmarkShare_Workers(b *testing.B) {
	testenv.Heavy(b)
	eachShareSide(b, func(b *testing.B, addr string) {
		topic, admin := fillQueue(b, addr, 1, 400_000, 100, 0)
		harness.ConfigureShareGroup(b, admin, topic, "share.auto.offset.reset=earliest")
		startWorkers(b, []string{addr}, topic, 200, oneAtATime...).measure(b, 3*time.Second)
	})
}

// BenchmarkShare_Ordered has 100 workers take the jobs of 10,000 keys from one partition, in the order of each key. The
// ideal is 2,000 a second.
func BenchmarkShare_Ordered(b *testing.B) {
	testenv.Heavy(b)
	addr := startOnDisk(b)
	topic, admin := fillQueue(b, addr, 1, 200_000, 100, 10_000)
	harness.ConfigureShareGroup(b, admin, topic, "share.auto.offset.reset=earliest", "share.delivery.order=key", "share.fetch.max.records=1")
	startWorkers(b, []string{addr}, topic, 100, oneAtATime...).measure(b, 10*time.Second)
}

// BenchmarkShare_Burst sends 2,400 jobs at once to one of six partitions on three brokers, for six idle workers. It
// measures from then until the last job is done. The ideal is 20 s.
func BenchmarkShare_Burst(b *testing.B) {
	testenv.Heavy(b)
	const workers, burst = 6, 2400
	c := brokertest.Start(b, brokertest.Brokers(3), spreadCoordinators, brokertest.Topic("jobs", 6))
	admin := harness.QuickClient(b.Context(), b, c.Addrs(), kgo.DefaultProduceTopic("jobs"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer admin.Close()
	harness.ConfigureShareGroup(b, admin, "jobs", "share.auto.offset.reset=earliest", "share.fetch.max.records=1")
	pool := startWorkers(b, c.Addrs(), "jobs", workers)
	for b.Loop() {
		b.StopTimer()
		testenv.Eventually(b, "each worker has only the partitions of one broker", func() bool {
			all, _ := kadm.NewClient(admin).DescribeShareGroups(b.Context(), "jobs")
			g := all["jobs"]
			return len(g.Members) == workers && !slices.ContainsFunc(g.Members, func(m kadm.ShareGroupMember) bool {
				return len(m.Assignment["jobs"]) != 2 || m.MemberEpoch != g.GroupEpoch
			})
		})
		jobs, want := make([]*kgo.Record, burst), pool.jobs.Load()+burst
		for i := range jobs {
			jobs[i] = kgo.StringRecord("job")
		}
		b.StartTimer()
		if err := admin.ProduceSync(b.Context(), jobs...).FirstErr(); err != nil {
			b.Fatal(err)
		}
		for deadline := time.Now().Add(burst * jobTime); pool.jobs.Load() < want; time.Sleep(jobTime / 5) {
			if time.Now().After(deadline) {
				b.Fatal("the workers are slower than a single one")
			}
		}
	}
	pool.report(b, pool.jobs.Load())
}

// BenchmarkShare_Resume kills the leader or the coordinator of a busy queue in a cluster of three, and reports the
// longest time without a confirmed acknowledgement. A new coordinator has 5,000 saves to replay.
func BenchmarkShare_Resume(b *testing.B) {
	testenv.Heavy(b)
	for _, victim := range []string{"leader", "coordinator"} {
		b.Run("kill="+victim, func(b *testing.B) {
			var gaps []time.Duration
			for b.Loop() {
				gaps = append(gaps, resumeQueue(b, victim == "coordinator"))
			}
			slices.Sort(gaps)
			b.ReportMetric(float64(gaps[len(gaps)/2].Milliseconds()), "median-ms")
			b.ReportMetric(float64(gaps[len(gaps)-1].Milliseconds()), "max-ms")
			b.ReportMetric(0, "ns/op")
		})
	}
}

func resumeQueue(b *testing.B, coordinator bool) (longest time.Duration) {
	c := brokertest.Start(b, brokertest.Brokers(3), brokertest.OnDisk(), spreadCoordinators, brokertest.Topic("jobs", 1))
	for id := range 3 {
		defer c.Broker(id + 1).Kill()
	}
	ctx, cancel := context.WithTimeout(b.Context(), harness.Timeout)
	defer cancel()
	admin := harness.QuickClient(ctx, b, c.Addrs(), kgo.DefaultProduceTopic("jobs"), kgo.ProducerBatchMaxBytes(1<<10))
	defer admin.Close()
	group, index := groupCoordinatedApart(b, c, kadm.NewClient(admin))
	harness.ConfigureShareGroup(b, admin, group, "share.auto.offset.reset=earliest")
	const before, after = 5000, 200
	jobs := make([]*kgo.Record, 2*before)
	for i := range jobs {
		jobs[i] = kgo.StringRecord("job")
	}
	if err := admin.ProduceSync(ctx, jobs...).FirstErr(); err != nil {
		b.Fatal(err)
	}
	victim := c.Leader("jobs", 0)
	if coordinator {
		victim = c.Leader("__consumer_offsets", index)
	}
	var confirmed atomic.Int64
	worker := harness.QuickClient(ctx, b, c.Addrs(), kgo.ShareGroup(group), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(1),
		kgo.ShareMaxRecordsStrict(), kgo.ShareAckCallback(func(_ *kgo.Client, r kgo.ShareAckResults) {
			if r.Ok() {
				confirmed.Add(1)
			}
		}))
	var running sync.WaitGroup
	running.Go(func() {
		for seen, last := int64(0), time.Now(); seen < 2*before-after && ctx.Err() == nil; {
			worker.PollFetches(ctx)
			_ = acceptAll(worker, ctx) // the callback has the result
			if n := confirmed.Load(); n > seen {
				if n > before {
					longest = max(longest, time.Since(last))
				}
				seen, last = n, time.Now()
			}
		}
	})
	testenv.Eventually(b, "the queue is busy", func() bool { return confirmed.Load() > before })
	victim.Kill()
	running.Wait()
	if ctx.Err() != nil {
		b.Fatal("the queue did not resume")
	}
	cancel()
	worker.Close()
	return longest
}
