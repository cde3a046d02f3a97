//go:build linux

package bench

import (
	"cmp"
	"context"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/internal/harness"
	"github.com/streambus/streambus/bench/support/benchrun"
)

var volumesCase = flag.String("volumes", "", "run BenchmarkVolumes on the three volumes of bench/volume, under this name")

// BenchmarkVolumes measures end-to-end latency under a light load, on three brokers with TLS that each have a model
// volume of their own. An iteration is a round. volumes.sh defines the cases.
func BenchmarkVolumes(b *testing.B) {
	const rate, partitions, recordBytes = 250, 18, 1 << 10
	dirs := filepath.SplitList(os.Getenv("STREAMBUS_BENCH_VOLUME_DIRS"))
	if *volumesCase == "" || len(dirs) != 3 {
		b.Skip("needs -volumes and three volumes: run make benchmark-volumes")
	}

	b.Run("disks="+*volumesCase, func(b *testing.B) {
		with := setup{tls: true}
		commands, err := harness.StreamBusCluster(program(b), 3, append(with.certificates(b).Settings(true), "min.insync.replicas=2")...)
		check(b, err)
		s := with.startNodes(b, commands, dirs)
		b.Cleanup(func() { check(b, s.stop()) })
		check(b, harness.CreateTopic(s.Addr, harness.Topic{Name: topic, Partitions: partitions, ReplicationFactor: 3}))
		p, err := harness.NewPipeline(s.Addr, topic, 0)
		check(b, err)
		b.Cleanup(p.Close)

		length := cmp.Or(benchrun.Round, 6*time.Second)
		load := harness.FixedRate{Rate: rate, Records: int(rate * length.Seconds()), Values: harness.Values(recordBytes)}
		round := func(out bare.Samples) {
			ctx, cancel := context.WithTimeout(b.Context(), length+time.Minute)
			defer cancel()
			var late, acks, received bare.Histogram
			elapsed, cpu, err := harness.Timed(s.nodes, func() error { return p.Offer(ctx, load, late.Add, acks.Add, received.Add) })
			check(b, err)
			out.Quantiles("", &received)
			out.Quantiles("ack-", &acks)
			out.Quantiles("late-", &late)
			out.Add("cores", bare.Ratio(cpu, elapsed))
		}

		// The first round warms up the clients, and lets the new brokers prepare their files.
		round(bare.Samples{})
		out := bare.Samples{}
		for b.Loop() {
			round(out)
		}
		b.ReportMetric(0, "ns/op")
		out.Report(b.ReportMetric)

		// Without the third broker in the ISR, the figures would show a demotion and not the commit rule.
		c := trio{client: newClient(b, s.Addr)}
		check(b, c.checkISR(b, topic, 3))
	})
}
