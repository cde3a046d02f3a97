package broker_test

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/broker/internal/bucket"
	"github.com/streambus/streambus/broker/internal/bucket/buckettest"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/tier/format"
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

// eachLatency runs f with a store that adds 0 and 30 ms to each request. The baselines call that store directly.
func eachLatency(b *testing.B, f func(b *testing.B, store bucket.Store)) {
	open := func(b *testing.B) bucket.Store { return bucket.Dir(b.TempDir()) }
	if *tierS3 {
		server := buckettest.Start(b, buckettest.SeaweedFS)
		open = func(b *testing.B) bucket.Store { return server.Open(b, fmt.Sprint(time.Now().UnixNano())) }
	}
	for _, delay := range []time.Duration{0, 30 * time.Millisecond} {
		b.Run(fmt.Sprint("latency=", delay), func(b *testing.B) {
			store := buckettest.Wrap(open(b))
			store.Inject(buckettest.Fault{Ops: buckettest.Any, Delay: delay})
			f(b, store)
			_ = store.List(b.Context(), "", func(o bucket.Object) error { return store.Delete(b.Context(), o.Name) })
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
	cl := quickClient(b.Context(), b, addrs, manualPartitions, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(256))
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
	started, err := broker.New(b.Context(), broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)}.WithBucket(store))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = started.Close() })
	return newBenchClient(b, started.Addr().String())
}

func (c benchClient) must(err error) {
	if c.b.Helper(); err != nil {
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
	for deadline := time.Now().Add(testTimeout); time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
		resp, err := req.RequestWith(c.b.Context(), c)
		if c.must(err); !slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.ListOffsetsResponseTopicPartition) bool {
			return p.Offset != want
		}) {
			return
		}
	}
	c.b.Fatalf("ListOffsets(%d) never became %d", timestamp, want)
}

// backlog creates a topic with records that are not uploaded, and returns how many each partition has.
func (c benchClient) backlog(partitions int) (each int64) {
	createWith(c.b, c.adm, "t", int32(partitions), "remote.log.copy.disable=true")
	createWith(c.b, c.adm, "probe", 1)
	c.await("probe", 1, earliestUpload, c.fill("probe", 1, 1)) // uploads have begun
	return c.fill("t", partitions, *tierMiB)
}

func timed(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began)
}

func reportRates(b *testing.B, took, bare time.Duration) {
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(*tierMiB)/took.Seconds(), "MiB/s")
	b.ReportMetric(float64(*tierMiB)/bare.Seconds(), "baseline-MiB/s")
	b.ReportMetric(bare.Seconds()/took.Seconds(), "x-baseline")
}

// BenchmarkTier_Upload uploads a backlog. The baseline computes the MD5 of objects in memory and PUTs them, with the same
// size and concurrency. Run it with -benchtime=1x, like the others.
func BenchmarkTier_Upload(b *testing.B) {
	eachLatency(b, func(b *testing.B, store bucket.Store) {
		c := benchBroker(b, store)
		end := c.backlog(1)
		took := timed(func() {
			c.must(alterWith(b, c.adm, "t", "remote.log.copy.disable=false"))
			c.await("t", 1, earliestUpload, end)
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

// BenchmarkTier_Read consumes remote records with a cold cache. The baseline GETs the same objects and discards them, one
// at a time for each partition, and at most 32. local-MiB/s is the same consumer before the upload. x-relay compares with
// a baseline that also sends the bytes over loopback, as any broker must: that matters if the store shares the CPUs.
func BenchmarkTier_Read(b *testing.B) {
	for _, partitions := range []int{1, 50} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			eachLatency(b, func(b *testing.B, store bucket.Store) { benchRead(b, store, partitions) })
		})
	}
}

func benchRead(b *testing.B, store bucket.Store, partitions int) {
	c := benchBroker(b, store)
	each := c.backlog(partitions)
	consume := func() {
		consumer := quickClient(b.Context(), b, c.addrs, kgo.ConsumeTopics("t"), kgo.DisableFetchCRCValidation())
		defer consumer.Close()
		for left := int(each) * partitions; left > 0; {
			fetches := consumer.PollFetches(b.Context())
			c.must(fetches.Err())
			left -= fetches.NumRecords()
		}
	}
	b.ReportMetric(float64(*tierMiB)/timed(consume).Seconds(), "local-MiB/s")
	c.must(alterWith(b, c.adm, "t", "remote.log.copy.disable=false", "local.retention.ms=1"))
	c.await("t", partitions, earliestLocal, each)
	took := timed(consume)
	gets, downloaded := store.(*buckettest.Faulty).Calls(buckettest.Get, ".log"), int64(0)
	gets = slices.DeleteFunc(gets, func(c buckettest.Call) bool { return !readsRecords(c) })
	for _, call := range gets {
		downloaded += call.Length
	}
	b.ReportMetric(float64(downloaded)/float64(int(each)*partitions*benchRecord), "downloaded/consumed")
	b.ReportMetric(float64(downloaded>>20)/float64(len(gets)), "MiB/GET")
	objects, err := bucket.Objects(b.Context(), store, format.TopicsDir)
	c.must(err)
	objects = slices.DeleteFunc(objects, func(o bucket.Object) bool {
		return !strings.HasSuffix(o.Name, ".log") || !strings.HasPrefix(o.Name, format.TopicsDir+"t-")
	})
	getAll := func(use func(io.Reader) error) time.Duration {
		return timed(func() {
			var g errgroup.Group
			g.SetLimit(min(partitions, 32))
			for _, o := range objects {
				g.Go(func() error {
					body, err := store.Get(b.Context(), o.Name, 0, bucket.ToEnd)
					if err != nil {
						return err
					}
					defer body.Close()
					return use(body)
				})
			}
			c.must(g.Wait())
		})
	}
	reportRates(b, took, getAll(func(body io.Reader) error { return copyPlainly(io.Discard, body) }))
	b.ReportMetric(getAll(relayOverLoopback).Seconds()/took.Seconds(), "x-relay")
}

// copyPlainly is io.Copy through a buffer of a chunk's size.
func copyPlainly(to io.Writer, from io.Reader) error {
	_, err := io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, format.ChunkBytes))
	return err
}

// relayOverLoopback sends a body to a client that discards it.
func relayOverLoopback(body io.Reader) error {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		return err
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		return err
	}
	var receiver errgroup.Group
	receiver.Go(func() error { return copyPlainly(io.Discard, client) })
	return errors.Join(copyPlainly(server, body), server.Close(), receiver.Wait())
}

// BenchmarkTier_ProduceWithHungStore compares the p99 latency of 1 KiB records with that of a broker without tiered
// storage, in interleaved rounds.
func BenchmarkTier_ProduceWithHungStore(b *testing.B) {
	const partitions = 50
	store := buckettest.Wrap(bucket.Dir(b.TempDir()))
	sides, latencies := []benchClient{benchBroker(b, store), benchBroker(b, nil)}, make([][]time.Duration, 2)
	for _, c := range sides {
		createWith(b, c.adm, "t", partitions)
	}
	sides[0].await("t", partitions, earliestUpload, sides[0].fill("t", partitions, 8)) // uploads have begun
	sides[1].fill("t", partitions, 8)
	defer store.Inject(buckettest.Fault{Ops: buckettest.Put, Hang: true})()
	value := make([]byte, 1<<10)
	for n, began := 0, time.Now(); time.Since(began) < 10*time.Second; n++ {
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
	cluster := brokertest.Start(b, brokertest.Brokers(3), brokertest.OnDisk(),
		brokertest.Set(append([]string{"remote.storage.url=" + b.TempDir(), "min.insync.replicas=1"}, eagerTiering...)...))
	c, names := newBenchClient(b, cluster.Addrs()...), []string{"short", "long"}
	assign := func(topic string, brokers ...int32) {
		var to kadm.AlterPartitionAssignmentsReq
		to.Assign(topic, 0, brokers)
		_, err := c.adm.AlterPartitionAssignments(b.Context(), to)
		for c.must(err); ; time.Sleep(2 * time.Millisecond) {
			m, err := c.adm.Metadata(b.Context(), topic)
			if c.must(err); slices.Equal(slices.Sorted(slices.Values(m.Topics[topic].Partitions[0].ISR)), brokers) {
				return
			}
		}
	}
	for n, topic := range names {
		createWith(b, c.adm, topic, 1)
		assign(topic, 1)
		c.await(topic, 1, earliestLocal, c.fill(topic, 1, max(*tierMiB/100, 1)*[]int{1, 100}[n]))
		c.must(alterWith(b, c.adm, topic, "local.retention.ms=-1", "remote.log.copy.disable=true"))
		c.fill(topic, 1, *tierMiB/10)
	}
	took := make([][]time.Duration, 2)
	for n := range 10 {
		took[n%2] = append(took[n%2], timed(func() { assign(names[n%2], 1, 2) }))
		assign(names[n%2], 1)
	}
	median := func(all []time.Duration) float64 { slices.Sort(all); return all[len(all)/2].Seconds() * 1000 }
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(median(took[1]), "ms")
	b.ReportMetric(median(took[0]), "baseline-ms")
	b.ReportMetric(median(took[1])/median(took[0]), "x-baseline")
}
