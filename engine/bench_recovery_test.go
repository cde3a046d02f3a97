//go:build linux

package engine_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/benchrun"
	"github.com/streambus/streambus/tools/testenv"
)

// refillBytes is about what is written between two checkpoints. More would only grow the data from round to round.
const refillBytes = commitFileBytes

// BenchmarkStorage_Recovery measures Open and OpenLog of 1,000 logs after an unclean stop and after a clean one, with
// warm page cache as after kill -9. An op is the unclean one. -short leaves it out.
func BenchmarkStorage_Recovery(b *testing.B) {
	testenv.Heavy(b)
	if testing.Short() {
		b.Skip("it takes minutes")
	}
	const logs = 1000
	b.Run(fmt.Sprintf("partitions=%d", logs), func(b *testing.B) {
		if benchrun.Listing() {
			return
		}
		dir := b.TempDir()
		total := dataBytes()
		writeAndPull(b, dir, logs, total)
		s := bare.Samples{}
		for first := true; b.Loop(); first = false {
			b.StopTimer()
			if !first { // after a clean stop, crash again with one checkpoint interval's data to replay
				total += writeAndPull(b, dir, logs, min(dataBytes(), refillBytes))
			}
			b.StartTimer()
			unclean, found := openAll(b, dir, logs, false)
			b.StopTimer()
			clean, _ := openAll(b, dir, logs, true)
			gib := float64(total) / (1 << 30)
			s.Add("ns/op", float64(unclean.Nanoseconds()))
			s.Add("unclean-s", unclean.Seconds())
			s.Add("clean-s", clean.Seconds())
			s.Add("unclean-s/GiB", unclean.Seconds()/gib)
			s.Add("clean-s/GiB", clean.Seconds()/gib)
			s.Add("unclean-replay-s", found.Duration.Seconds())
			s.Add("replayed-frames", float64(found.Frames))
			s.Add("x-clean", bare.Ratio(unclean, clean))
			s.Add("GiB", gib)
			b.StartTimer()
		}
		s.Report(b.ReportMetric)
	})
}

// writeAndPull appends the given bytes in 16 KiB batches over all logs, and stops like kill -9.
func writeAndPull(b *testing.B, dir string, logs int, bytes int64) int64 {
	var pulled atomic.Bool
	e, err := engine.Open(context.Background(), engine.Options{Dir: dir, FS: disk.Inject(disk.OS{}, func(disk.Op, string) error {
		if pulled.Load() {
			return errors.New("the disk was pulled")
		}
		return nil
	})})
	benchrun.Check(b, err)
	l := newLoad(openLogs(b, e, "bench", logs, engine.LogOptions{}), logs, 1, 16, 1024)
	r, err := l.run(benchrun.Bytes(bytes))
	pulled.Store(true)
	_ = e.Close() // always fails; the next Open confirms the unclean stop
	benchrun.Check(b, err)
	return r.Bytes
}

// openAll opens the directory and all its logs, and closes them cleanly.
func openAll(b *testing.B, dir string, logs int, clean bool) (took time.Duration, found engine.Summary) {
	b.Helper()
	begin := time.Now()
	e, err := engine.Open(context.Background(), engine.Options{Dir: dir})
	benchrun.Check(b, err)
	openLogs(b, e, "bench", logs, engine.LogOptions{})
	took = time.Since(begin)
	found = e.Summary()
	if found.Clean != clean || found.Logs != logs || clean && found.Frames > 0 {
		b.Fatalf("clean stop: %v, but Open reports %+v", clean, found)
	}
	benchrun.Check(b, e.Close())
	return took, found
}
