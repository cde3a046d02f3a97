package broker_test

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var sharePeer = flag.String("broker.peer", "", "address of a running Kafka broker that the share benchmarks also measure")

// eachShareSide runs f against a broker on a real disk, and against -broker.peer.
func eachShareSide(b *testing.B, f func(b *testing.B, addr string)) {
	b.Run("broker=streambus", func(b *testing.B) {
		// Not brokertest: its fault injection hides the page cache, so the engine would verify every read again.
		c, err := config.Load(config.Sources{DataDir: b.TempDir(), Set: []string{"listeners=PLAINTEXT://127.0.0.1:0"}})
		if err != nil {
			b.Fatal(err)
		}
		running, err := broker.New(b.Context(), broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = running.Close() })
		f(b, running.Addr().String())
	})
	if *sharePeer != "" {
		b.Run("broker=peer", func(b *testing.B) { f(b, *sharePeer) })
	}
}

// fillQueue creates a topic and fills it, in batches of a Java producer's default size.
func fillQueue(b *testing.B, addr string, partitions int32, records, size int) (topic string, c *kgo.Client) {
	topic = fmt.Sprint("bench-", time.Now().UnixNano())
	c = quickClient(context.Background(), b, []string{addr}, kgo.ProducerBatchMaxBytes(16<<10),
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
		all[i] = &kgo.Record{Topic: topic, Value: value}
	}
	if err := c.ProduceSync(b.Context(), all...).FirstErr(); err != nil {
		b.Fatal(err)
	}
	return topic, c
}

// BenchmarkShare_Throughput reads a backlog of 1 KiB records with four consumers, which acknowledge or commit each
// poll. It measures from the first record to the last acknowledgement.
func BenchmarkShare_Throughput(b *testing.B) {
	const records, size, consumers = 200_000, 1 << 10, 4
	eachShareSide(b, func(b *testing.B, addr string) {
		topic, admin := fillQueue(b, addr, 4, records, size)
		for _, kind := range []string{"share", "consumer"} {
			b.Run("group="+kind, func(b *testing.B) {
				var elapsed time.Duration
				for b.Loop() {
					group := fmt.Sprint("bench-", time.Now().UnixNano())
					opts, finish := []kgo.Opt{kgo.ConsumerGroup(group), kgo.DisableAutoCommit()}, (*kgo.Client).CommitUncommittedOffsets
					if kind == "share" {
						configureShareGroup(b, admin, group, "share.auto.offset.reset=earliest")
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
	ctx, done := context.WithTimeout(b.Context(), testTimeout)
	defer done()
	began, ended := sync.OnceValue(time.Now), sync.OnceValue(time.Now)
	var total atomic.Int64
	var running sync.WaitGroup
	for range consumers {
		c := quickClient(ctx, b, []string{addr}, opts...)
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
	if running.Wait(); total.Load() < records {
		b.Fatalf("consumed %d of %d records", total.Load(), records)
	}
	return ended().Sub(began())
}

// BenchmarkShare_Workers has 200 workers take jobs of 50 ms from one partition, one at a time. The ideal is 4,000 a
// second.
func BenchmarkShare_Workers(b *testing.B) {
	const workers, job, window = 200, 50 * time.Millisecond, 3 * time.Second
	eachShareSide(b, func(b *testing.B, addr string) {
		topic, admin := fillQueue(b, addr, 1, 400_000, 100)
		configureShareGroup(b, admin, topic, "share.auto.offset.reset=earliest")
		ctx, cancel := context.WithCancel(b.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		var jobs, started atomic.Int64
		for range workers {
			c := quickClient(ctx, b, []string{addr}, kgo.ShareGroup(topic), kgo.ConsumeTopics(topic),
				kgo.ShareMaxRecords(1), kgo.ShareMaxRecordsStrict())
			running.Go(func() {
				defer c.Close()
				start := sync.OnceFunc(func() { started.Add(1) })
				for ctx.Err() == nil {
					for range c.PollFetches(ctx).NumRecords() { // the next poll accepts it
						start()
						time.Sleep(job)
						jobs.Add(1)
					}
				}
			})
		}
		testenv.Eventually(b, "all workers have started", func() bool { return started.Load() == workers })
		before := jobs.Load()
		for b.Loop() {
			time.Sleep(window)
		}
		rate := float64(jobs.Load()-before) / b.Elapsed().Seconds()
		b.ReportMetric(rate, "jobs/s")
		b.ReportMetric(100*rate*job.Seconds()/workers, "%-of-ideal")
		b.ReportMetric(0, "ns/op")
	})
}

// BenchmarkShare_Resume kills the leader or the coordinator of a busy queue in a cluster of three, and reports the
// longest time without a confirmed acknowledgement. A new coordinator has 5,000 saves to replay.
func BenchmarkShare_Resume(b *testing.B) {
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
	c := brokertest.Start(b, brokertest.Brokers(3), spreadCoordinators, brokertest.Topic("jobs", 1))
	defer c.PowerOff()
	ctx, cancel := context.WithTimeout(b.Context(), testTimeout)
	defer cancel()
	admin := quickClient(ctx, b, c.Addrs(), kgo.DefaultProduceTopic("jobs"), kgo.ProducerBatchMaxBytes(1<<10))
	defer admin.Close()
	group, index := groupCoordinatedApart(b, c, kadm.NewClient(admin))
	configureShareGroup(b, admin, group, "share.auto.offset.reset=earliest")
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
	worker := quickClient(ctx, b, c.Addrs(), kgo.ShareGroup(group), kgo.ConsumeTopics("jobs"), kgo.ShareMaxRecords(1),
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
	if running.Wait(); ctx.Err() != nil {
		b.Fatal("the queue did not resume")
	}
	cancel()
	worker.Close()
	return longest
}
