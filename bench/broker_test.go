package bench

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
)

var gib = flag.Int("gib", 1, "GiB stored before BenchmarkBroker_Start and produced by BenchmarkBroker_Burst")

// BenchmarkBroker_Idle measures the memory and CPU use of a broker with partitions but no clients. It has no baseline.
func BenchmarkBroker_Idle(b *testing.B) {
	for _, partitions := range []int{1, 1000, 5000} {
		b.Run(fmt.Sprintf("partitions=%d", partitions), func(b *testing.B) {
			server := setup{}.dedicated(b)
			createTopic(b, server.Addr, topic, partitions)
			server.quiesce(b)
			s := bare.Samples{}
			for b.Loop() {
				elapsed, cpu, err := server.Timed(func() error {
					time.Sleep(2 * *round)
					return nil
				})
				check(b, err)
				s.Add("cores", cpu.Seconds()/elapsed.Seconds())
				s.Add("peak-RSS-MiB", server.peakMiB(b))
			}
			s.Report(b.ReportMetric)
		})
	}
}

// BenchmarkBroker_Start measures the time from process start to readiness after a clean shutdown. The baseline is a
// broker without partitions.
func BenchmarkBroker_Start(b *testing.B) {
	const partitions = 1000
	b.Run(fmt.Sprintf("partitions=%d/GiB=%d", partitions, *gib), func(b *testing.B) {
		empty, full := setup{}.dedicated(b), setup{}.dedicated(b)
		createTopic(b, full.Addr, topic, partitions)
		fill(b, full.Addr, topic, partitions, 64, *gib<<30)
		s := bare.Samples{}
		for b.Loop() {
			x, y := full.restart(b), empty.restart(b)
			s.Add("s/start", x.Seconds())
			s.Add("empty-s/start", y.Seconds())
			s.Add("x-empty", x.Seconds()/y.Seconds())
		}
		s.Report(b.ReportMetric)
	})
}

// BenchmarkBroker_Burst produces -gib GiB to a new broker at full speed, over 16 connections with five 64 KiB batches
// in flight each. It compares 16 commit log files with the default of 4.
func BenchmarkBroker_Burst(b *testing.B) {
	const files = 16
	b.Run(fmt.Sprintf("files=%d/GiB=%d", files, *gib), func(b *testing.B) {
		s := bare.Samples{}
		var xs, ys bare.Histogram
		for b.Loop() {
			x, y := setup{files: files}.burst(b), setup{}.burst(b)
			s.Add("MB/s", x.mbPerSecond())
			s.Add("CPU-s/GB", x.cpuPerGB())
			s.Add("default-MB/s", y.mbPerSecond())
			s.Add("default-CPU-s/GB", y.cpuPerGB())
			s.Add("x-default", x.mbPerSecond()/y.mbPerSecond())
			s.Add("x-default-CPU", x.cpuPerGB()/y.cpuPerGB())
			s.Add("x-default-p99", bare.Ratio(x.Latency.Quantile(0.99), y.Latency.Quantile(0.99)))
			xs.Merge(&x.Latency)
			ys.Merge(&y.Latency)
		}
		s.Quantiles("", &xs)
		s.Quantiles("default-", &ys)
		s.Report(b.ReportMetric)
		b.ReportMetric(0, "ns/op") // meaningless for a round
	})
}

// burst starts a new broker, loads it once and removes it.
func (s setup) burst(b *testing.B) roundResult {
	b.Helper()
	const connections, partitions = 16, 16
	server := s.run(b)
	defer func() { check(b, server.Stop()) }()
	createTopic(b, server.Addr, topic, partitions)
	if _, err := bare.FillCache(scratch, bare.LeaveFree); err != nil {
		b.Fatal(err)
	}
	server.quiesce(b)
	pumps, _ := pumps(connections, partitions, 64, 1000, 5)
	for _, p := range pumps {
		p.maxBytes = int64(*gib) << 30 / connections
	}
	return side{server, concurrently(b, server.Addr, pumps)}.round(b)
}

// dedicated starts a broker that is not shared and stops with the benchmark.
func (s setup) dedicated(b *testing.B) *server {
	b.Helper()
	server := s.run(b)
	b.Cleanup(func() { check(b, server.Stop()) })
	return server
}

// restart stops the broker cleanly, starts it with the same arguments and returns the time until it is ready.
func (s *server) restart(b *testing.B) time.Duration {
	b.Helper()
	check(b, s.Shutdown())
	check(b, bare.Flush(scratch))
	begin := time.Now()
	check(b, s.Restart())
	check(b, s.AwaitReady(b.Context()))
	return time.Since(begin)
}
