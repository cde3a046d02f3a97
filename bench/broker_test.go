//go:build linux

package bench

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/bench/support/benchrun"
	"github.com/streambus/streambus/tools/testenv"
)

var gib = flag.Int("gib", 1, "GiB stored before BenchmarkBroker_Start")

// BenchmarkBroker_Idle measures the memory and CPU use of a broker with partitions but no clients. It has no baseline.
func BenchmarkBroker_Idle(b *testing.B) {
	for _, partitions := range []int{1, 1000, 5000} {
		b.Run(fmt.Sprintf("partitions=%d", partitions), func(b *testing.B) {
			if benchrun.Listing() {
				return
			}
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
		if benchrun.Listing() {
			return
		}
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

// newBroker starts a broker process that stops with the benchmark. It has the topic, unless partitions is 0.
func newBroker(b *testing.B, partitions int) *server {
	testenv.Heavy(b)
	server := startDedicated(b, harness.StreamBus(program(b)))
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
