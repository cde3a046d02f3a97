//go:build linux

package bench

import (
	"context"
	"crypto/rand"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/child"
)

var (
	degraded      = flag.Bool("degraded", false, "run BenchmarkDegraded_*, which take about 2 minutes")
	degradedOther = flag.String("degraded.other", "", "another release's broker, for BenchmarkDegraded_CatchUp")
)

// trio is a cluster of three brokers with a min ISR of 2.
type trio struct {
	servers    []*server
	failpoints []*os.File
	client     *kgo.Client
}

// startTrio starts a broker from each program. If link is not nil, it is broker 3's.
func startTrio(b *testing.B, programs [3]string, link *slowLink) *trio {
	if !*degraded {
		b.Skip("needs -degraded: run make benchmark-degraded")
	}
	c, peers := &trio{}, []string{freeAddr(b), freeAddr(b), freeAddr(b)}
	for i, peer := range peers {
		s, failpoints := startWithFailpoints(b, programs[i], func(addr string) []string {
			settings := append(child.Member{ID: i + 1, Client: addr, Peer: peer}.Settings(peers...), "min.insync.replicas=2",
				"log.retention.check.interval.ms=1000")
			if i == 2 && link != nil {
				settings = append(settings, fmt.Sprintf("inter.broker.address.overrides=%s=%s,%s=%s",
					peers[0], link.proxy(b, peers[0]), peers[1], link.proxy(b, peers[1])))
			}
			return settings
		})
		c.servers, c.failpoints = append(c.servers, s), append(c.failpoints, failpoints)
	}
	for _, s := range c.servers {
		check(b, s.AwaitReady(b.Context()))
	}
	c.client = c.connect(b)
	return c
}

// startWithFailpoints starts a broker that ends with the benchmark, and returns the connection that takes failpoint
// requests.
func startWithFailpoints(b testing.TB, program string, settings func(addr string) []string) (*server, *os.File) {
	b.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	check(b, err)
	parent, inherited := os.NewFile(uintptr(fds[0]), "failpoints"), os.NewFile(uintptr(fds[1]), "failpoints")
	b.Cleanup(func() { _, _ = parent.Close(), inherited.Close() })
	_, err = parent.WriteString("1 delay=0s full=false skew=0s\n")
	check(b, err)
	return startDedicated(b, func(dir, addr string) (*exec.Cmd, error) {
		cmd, err := harness.StreamBus(program, append(settings(addr), "commit.log.file.bytes=16777216")...)(dir, addr)
		if err == nil {
			cmd.Env, cmd.ExtraFiles = append(os.Environ(), "STREAMBUS_FAILPOINTS=3"), []*os.File{inherited}
		}
		return cmd, err
	}), parent
}

func (c *trio) connect(b testing.TB) *kgo.Client {
	return newClient(b, c.servers[0].Addr, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MaxBufferedBytes(32<<20))
}

// create creates a topic with three replicas, whose leaders the controller chooses.
func (c *trio) create(b *testing.B, name string, partitions int32, settings map[string]*string) {
	_, err := kadm.NewClient(c.client).CreateTopic(b.Context(), partitions, 3, settings, name)
	check(b, err)
}

// demoted counts the demoted brokers.
func (c *trio) demoted(b *testing.B) (n int) {
	all, err := kadm.NewClient(c.client).DescribeBrokerConfigs(b.Context(), 1, 2, 3)
	check(b, err)
	for _, broker := range all {
		at := slices.IndexFunc(broker.Configs, func(c kadm.Config) bool { return c.Key == "broker.demotion" })
		if at < 0 {
			b.Fatalf("broker %s does not report its demotion: %v", broker.Name, broker.Err)
		}
		if broker.Configs[at].MaybeValue() != "none" {
			n++
		}
	}
	return n
}

func medianOf(all []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(all))[len(all)/2]
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1e3 }

// steadyRate is the records per second of steady.
const steadyRate = 200

// steady produces to 12 partitions at steadyRate, whatever the latency, until ctx ends. It sends the median latency of each
// second's records, in order, once they are acknowledged.
func (c *trio) steady(ctx context.Context, b *testing.B) <-chan time.Duration {
	type second struct {
		acked     sync.WaitGroup
		latencies [steadyRate]time.Duration
	}
	sent, medians := make(chan *second, 60), make(chan time.Duration)
	go func() {
		defer close(sent)
		ticker := time.NewTicker(time.Second / steadyRate)
		defer ticker.Stop()
		for ctx.Err() == nil {
			s := new(second)
			s.acked.Add(steadyRate)
			for n := range steadyRate {
				<-ticker.C
				began := time.Now()
				c.client.Produce(ctx, &kgo.Record{Topic: topic, Partition: int32(n % 12), Value: make([]byte, 200)}, func(_ *kgo.Record, err error) {
					s.latencies[n] = time.Since(began)
					if err != nil && ctx.Err() == nil {
						b.Error(err)
					}
					s.acked.Done()
				})
			}
			sent <- s
		}
	}()
	go func() {
		for s := range sent {
			s.acked.Wait()
			select {
			case medians <- medianOf(s.latencies[:]):
			case <-ctx.Done():
			}
		}
	}()
	return medians
}

// BenchmarkDegraded_SlowDisk adds 200 ms to each write and each sync of one broker of three, under a steady acks=all load.
// Its figures are medians of each second's latencies. From the fault until the broker is demoted, first-p50-ms is the first
// of them, slow-p50-ms their median and worst-p50-ms the highest. The demotion proves that the disk was slow.
func BenchmarkDegraded_SlowDisk(b *testing.B) {
	for _, role := range []string{"follower", "controller"} {
		b.Run("slow="+role, func(b *testing.B) {
			c := startTrio(b, [3]string{program(b), program(b), program(b)}, nil)
			c.create(b, topic, 12, nil)
			ctx, cancel := context.WithCancel(b.Context())
			defer cancel()
			medians := c.steady(ctx, b)
			<-medians // warm-up
			healthy := medianOf([]time.Duration{<-medians, <-medians, <-medians})

			m, err := kadm.NewClient(c.client).BrokerMetadata(ctx)
			check(b, err)
			slow := m.Controller - 1
			if role == "follower" {
				slow = (slow + 1) % 3
			}
			_, err = c.failpoints[slow].WriteString("2 delay=200ms full=false skew=0s\n")
			check(b, err)
			before := []time.Duration{<-medians}
			for c.demoted(b) == 0 {
				if len(before) > 40 {
					b.Fatalf("the slow broker has not been demoted; the latencies were %v", before)
				}
				before = append(before, <-medians)
			}
			after := medianOf([]time.Duration{<-medians, <-medians, <-medians, <-medians, <-medians})

			b.ReportMetric(0, "ns/op")
			b.ReportMetric(milliseconds(healthy), "healthy-p50-ms")
			b.ReportMetric(milliseconds(before[0]), "first-p50-ms")
			b.ReportMetric(milliseconds(medianOf(before)), "slow-p50-ms")
			b.ReportMetric(milliseconds(slices.Max(before)), "worst-p50-ms")
			b.ReportMetric(milliseconds(after), "demoted-p50-ms")
			b.ReportMetric(float64(len(before)), "demotion-s")
		})
	}
}

// BenchmarkDegraded_CatchUp restarts a broker with a backlog of 100 MB, behind a link of 40 Mbit/s with 40 ms of queue.
// Meanwhile one record at a time goes to a quiet partition that has the broker in its ISR. With -degraded.other it also
// measures that release, and a mixed cluster in which only the restarted broker is this one.
func BenchmarkDegraded_CatchUp(b *testing.B) {
	run := func(name, leaders, follower string) {
		b.Run("release="+name, func(b *testing.B) {
			c := startTrio(b, [3]string{leaders, leaders, follower}, &slowLink{rate: 5e6, queue: 40 * time.Millisecond})
			for name, partitions := range map[string]int{"quiet": 1, "bulk": 10} {
				check(b, harness.CreateTopic(c.servers[0].Addr, harness.Topic{Name: name, Partitions: partitions, Replicas: []int32{1, 2, 3}}))
			}
			c.writeQuiet(b, 0) // warm-up
			healthy := c.writeQuiet(b, 200*time.Millisecond)
			check(b, c.servers[2].Shutdown())
			for n := range 1000 {
				c.client.Produce(b.Context(), &kgo.Record{Topic: "bulk", Partition: int32(n % 10), Value: make([]byte, 100_000)}, nil)
			}
			check(b, c.client.Flush(b.Context()))
			check(b, c.servers[2].Restart())
			check(b, c.servers[2].Await(b.Context(), func() error { return c.checkISR(b, "quiet", 3) }))
			during := c.writeQuiet(b, 5*time.Second)
			if err := c.checkISR(b, "quiet", 3); err != nil || c.checkISR(b, "bulk", 3) == nil {
				b.Fatalf("the quiet partition has left the ISR, or the catch-up has ended: %v", err)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(milliseconds(medianOf(healthy)), "healthy-p50-ms")
			b.ReportMetric(milliseconds(medianOf(during)), "p50-ms")
			b.ReportMetric(milliseconds(slices.Max(during)), "max-ms")
		})
	}
	run("this", program(b), program(b))
	if *degradedOther != "" {
		run("other", *degradedOther, *degradedOther)
		run("mixed", *degradedOther, program(b))
	}
}

// writeQuiet writes one record at a time, at least once, and returns the latencies.
func (c *trio) writeQuiet(b *testing.B, d time.Duration) (latencies []time.Duration) {
	for end := time.Now().Add(d); len(latencies) == 0 || time.Now().Before(end); {
		began := time.Now()
		check(b, c.client.ProduceSync(b.Context(), &kgo.Record{Topic: "quiet", Value: []byte("x")}).FirstErr())
		latencies = append(latencies, time.Since(began))
	}
	return latencies
}

// checkISR returns an error unless each partition of a topic has an ISR of that size.
func (c *trio) checkISR(b *testing.B, name string, size int) error {
	m, err := kadm.NewClient(c.client).Metadata(b.Context(), name)
	for _, p := range m.Topics[name].Partitions {
		if len(p.ISR) != size {
			return fmt.Errorf("%s-%d has the ISR %v", name, p.Partition, p.ISR)
		}
	}
	return err
}

// BenchmarkDegraded_HealthyLoad produces at full speed to healthy disks for twice as long as a demotion takes, while busy
// loops compete for every core. It fails if a broker is demoted.
func BenchmarkDegraded_HealthyLoad(b *testing.B) {
	const duration = 30 * time.Second
	c := startTrio(b, [3]string{program(b), program(b), program(b)}, nil)
	c.create(b, topic, 12, map[string]*string{"retention.bytes": kadm.StringPtr("67108864"), "segment.bytes": kadm.StringPtr("33554432")})
	ctx, cancel := context.WithTimeout(b.Context(), duration)
	defer cancel()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2 * runtime.NumCPU()))
	for range runtime.NumCPU() {
		go func() {
			for ctx.Err() == nil {
			}
		}()
	}
	value, producer := make([]byte, 10_000), c.connect(b)
	_, _ = rand.Read(value) // it never fails
	var acked atomic.Int64
	for n := int32(0); ctx.Err() == nil; n++ {
		producer.Produce(ctx, &kgo.Record{Topic: topic, Partition: n % 12, Value: value}, func(r *kgo.Record, err error) {
			if err == nil {
				acked.Add(int64(len(r.Value)))
			}
		})
	}
	demoted := c.demoted(b) // a demotion lasts for longer than the load
	if demoted > 0 || acked.Load() == 0 {
		b.Errorf("%d brokers are demoted after %d bytes", demoted, acked.Load())
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(acked.Load())/1e6/duration.Seconds(), "MB/s")
	b.ReportMetric(float64(demoted), "demoted")
}
