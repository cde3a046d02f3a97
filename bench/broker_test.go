package bench

import (
	"errors"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/internal/benchrun"
	"github.com/streambus/streambus/tools/testenv"
)

var gib = flag.Int("gib", 1, "GiB stored before BenchmarkBroker_Start and produced by BenchmarkBroker_Burst")

// BenchmarkBroker_Idle measures the memory and CPU use of a broker with partitions but no clients. It has no baseline.
func BenchmarkBroker_Idle(b *testing.B) {
	for _, partitions := range []int{1, 1000, 5000} {
		b.Run(fmt.Sprintf("partitions=%d", partitions), func(b *testing.B) {
			server := newBroker(b, partitions)
			server.quiesce(b)
			s := bare.Samples{}
			for b.Loop() {
				elapsed, cpu, err := server.Timed(func() error {
					time.Sleep(time.Second)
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
		empty, full := newBroker(b, 0), newBroker(b, partitions)
		fill(b, full.Addr, partitions, 64, scaled(*gib<<30))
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
		for b.Loop() {
			x, y := burst(b, fmt.Sprint("commit.log.files=", files)), burst(b)
			s.Add("MB/s", x.MBPerSecond())
			s.Add("CPU-s/GB", x.CPUPerGB())
			benchrun.Baseline{Name: "default"}.Compare(s, &x, &y)
			s.Quantiles("", &x.Latency)
			s.Quantiles("default-", &y.Latency)
		}
		s.Report(b.ReportMetric)
		b.ReportMetric(0, "ns/op") // meaningless for a round
	})
}

// burst starts a new broker, loads it once and removes it.
func burst(b *testing.B, settings ...string) bare.Run {
	p := producers{n: 16, partitions: 16, records: 64, bytes: 1000, inFlight: 5}
	server := newBroker(b, p.partitions, settings...)
	server.quiesce(b)
	r, err := server.timed(p.to(b, server.Addr))(benchrun.Bytes(int64(scaled(*gib << 30))))
	check(b, errors.Join(err, server.stop()))
	return r
}

// newBroker starts a broker process that stops with the benchmark. It has the topic, unless partitions is 0.
func newBroker(b *testing.B, partitions int, settings ...string) *server {
	testenv.Heavy(b)
	server := startDedicated(b, harness.StreamBus(program(b), settings...))
	check(b, server.AwaitReady(b.Context()))
	if partitions > 0 {
		check(b, harness.CreateTopic(server.Addr, harness.Topic{Name: topic, Partitions: partitions}))
	}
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
