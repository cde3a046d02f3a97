//go:build linux

package engine_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/support/benchrun"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// readBlock is the read size of a consumer that is catching up.
const readBlock = 1 << 20

// readSpan reads like a broker that sends a fetch response over TLS: it finds the span and copies its bytes to memory.
func readSpan(l *engine.Log, from, end batch.Offset, most int, buf []byte) (next batch.Offset, out []byte, err error) {
	span, err := l.Read(from, end, most)
	if err != nil {
		return from, buf, err
	}
	defer span.Release()
	out, err = span.AppendTo(buf[:0])
	if err == nil && len(out) == 0 {
		err = fmt.Errorf("nothing to read at %d below %d", from, end)
	}
	return span.Next(), out, err
}

// unlessShort returns all cases, or with -short the first.
func unlessShort[T any](cases []T) []T {
	if testing.Short() {
		return cases[:1]
	}
	return cases
}

// BenchmarkStorage_Read reads the last batch of a log, as a consumer at the tail does. Latency is per batch. The baseline
// is one pread of as many cached bytes.
func BenchmarkStorage_Read(b *testing.B) {
	for _, records := range unlessShort([]int{1, 16, 64}) {
		benchrun.Run(b, fmt.Sprintf("hot/batch=%dKiB", records), func(s *benchrun.Scope) benchrun.Case {
			parts := openLogs(s, openSmall(s, engine.Options{Dir: s.TempDir(), IO: backEnds()[0]}), "bench", 1, engine.LogOptions{})
			l, cached := newLoad(parts, 1, 1, records, 1024), filepath.Join(s.TempDir(), "cached")
			l.fill(s, 256<<10)
			benchrun.Check(s, os.WriteFile(cached, bare.Payload(4<<20), 0o600))
			pread := benchrun.Baseline{
				Name:    "bare-pread",
				Load:    func(*benchrun.Quota) (bare.Run, error) { return bare.Random(cached, 1, 8000, l.bytes, bare.Unique()) },
				Columns: []benchrun.Column{{Of: "p50-us", Own: "bare-pread-p50-us", Ratio: "x-bare-pread"}},
			}
			return benchrun.Case{Load: readTail(parts[0].log, int64(records)), Baselines: []benchrun.Baseline{pread}}
		})
	}
}

func readTail(l *engine.Log, records int64) benchrun.Load {
	end, buf := l.FlushedEnd(), make([]byte, 0, readBlock)
	return func(q *benchrun.Quota) (bare.Run, error) {
		return bare.Round(0, 1, func(_ int, t *bare.Tally, _ *atomic.Bool) (err error) {
			for i := 0; err == nil && q.Take(records, 0); i++ {
				// Reading the clock costs about as much as reading a small batch, so only a sample is timed.
				var begin time.Time
				if i%32 == 0 {
					begin = time.Now()
				}
				_, buf, err = readSpan(l, end-batch.Offset(records), end, readBlock, buf)
				if !begin.IsZero() {
					t.Latency.Add(time.Since(begin))
				}
				t.Ops += records
				t.Bytes += int64(len(buf))
			}
			return err
		})
	}
}

// coldLogs are logs with dataBytes in total, in an engine that has cached none of it.
type coldLogs struct {
	parts []*partition
	files []string
	bufs  [][]byte // by reader
	heap  float64  // MiB that opening the logs has added to the heap, per GiB
}

func newColdLogs(tb testing.TB, o engine.Options, lo engine.LogOptions, logs, batchKiB, readers int) *coldLogs {
	fillMemory(tb)
	e := openSmall(tb, o)
	newLoad(openLogs(tb, e, "bench", logs, lo), 64, 8, batchKiB, 1024).fill(tb, dataBytes())
	benchrun.Check(tb, e.Close())
	e = openSmall(tb, o)
	before := testenv.LiveHeap()
	c := &coldLogs{parts: openLogs(tb, e, "bench", logs, lo)}
	c.heap, c.files = 1024*float64(testenv.LiveHeap()-before)/float64(dataBytes()), segmentFiles(tb, o.Dir)
	for range readers {
		c.bufs = append(c.bufs, bare.Payload(readBlock))
	}
	return c
}

// read tallies one read of a reader, except for its records.
func (c *coldLogs) read(reader int, t *bare.Tally, from batch.Offset, most int) (next batch.Offset, err error) {
	l, begin := c.parts[reader%len(c.parts)].log, time.Now()
	next, c.bufs[reader], err = readSpan(l, from, l.FlushedEnd(), most, c.bufs[reader])
	t.Latency.Add(time.Since(begin))
	t.Bytes += int64(len(c.bufs[reader]))
	return next, err
}

// The first reader of a range bypasses the page cache. If the range is read from the disk again, the engine expects further
// readers, and loads the page cache for them.
const firstReader, laterReader = "first", "cold"

// sequential returns a case in which each reader reads its own log from start to end, with cold caches.
func (c *coldLogs) sequential(tb testing.TB, reader string) benchrun.Case {
	readers := int64(len(c.parts))
	each, at := c.parts[0].log.FlushedEnd(), make([]batch.Offset, readers)
	readTo := func(end batch.Offset) (bare.Run, error) {
		return bare.Round(0, len(at), func(i int, t *bare.Tally, _ *atomic.Bool) (err error) {
			for at[i] < end && err == nil {
				at[i], err = c.read(i, t, at[i], min(readBlock, int(end-at[i])<<11))
			}
			t.Ops = int64(at[i])
			return err
		})
	}
	pass := func(q *benchrun.Quota) (bare.Run, error) {
		return readTo(batch.Offset((q.TakeUpTo(readers*int64(each)) + readers - 1) / readers))
	}
	rewind := func() {
		// A partial pass is finished first, or the next one would find what the engine has read ahead.
		if at[0] > 0 {
			_, err := readTo(each)
			benchrun.Check(tb, err)
		}
		clear(at)
		dropCaches(tb, c.files)
		if reader == firstReader {
			for _, p := range c.parts {
				engine.ForgetReads(p.log)
			}
		}
	}
	return benchrun.Case{Load: pass, Before: rewind}
}

// BenchmarkStorage_Sequential has 64 readers each read their own log of 1 KiB records from start to end, with cold caches.
// Latency is per read of 1 MiB. The baseline is as many goroutines that pread the same files.
func BenchmarkStorage_Sequential(b *testing.B) {
	const readers = 64
	io := backEnds()[0]
	for _, reader := range []string{firstReader, laterReader} {
		benchrun.Run(b, fmt.Sprintf("%s/readers=%d/io=%s", reader, readers, io), func(s *benchrun.Scope) benchrun.Case {
			c := newColdLogs(s, engine.Options{Dir: s.TempDir(), IO: io}, engine.LogOptions{}, readers, 16, readers)
			out := c.sequential(s, reader)
			out.Baselines = []benchrun.Baseline{{
				Name:    "bare",
				Load:    func(*benchrun.Quota) (bare.Run, error) { return bare.Sequential(c.files, readBlock) },
				Columns: []benchrun.Column{{Of: "MB/s", Own: "bare-MB/s", Ratio: "x-bare-reads"}},
			}}
			return out
		})
	}
}

// lookUp returns a load in which each reader reads at most so many random records of the first log.
func (c *coldLogs) lookUp(reads int) benchrun.Load {
	return func(q *benchrun.Quota) (bare.Run, error) {
		return bare.Round(0, len(c.bufs), func(i int, t *bare.Tally, _ *atomic.Bool) (err error) {
			for ; t.Ops < int64(reads) && err == nil && q.Take(1, 0); t.Ops++ {
				_, err = c.read(i, t, rand.N(c.parts[0].log.FlushedEnd()), 1)
			}
			return err
		})
	}
}

// BenchmarkStorage_Random looks up records at random offsets of one large log, with cold caches. The batches are 4 KiB, the
// smallest size that gets an index entry each. The baseline reads 4 KiB; the engine verifies a batch on two pages, and
// copies it. index-MiB/GiB is what opening the log adds to the heap.
func BenchmarkStorage_Random(b *testing.B) {
	const readers = 8
	reads := max(int(dataBytes()>>22), 1) // by each reader, before the caches are dropped: pages are rarely read twice
	io := backEnds()[0]
	benchrun.Run(b, fmt.Sprintf("cold/batch=4KiB/readers=%d/io=%s", readers, io), func(s *benchrun.Scope) benchrun.Case {
		c := newColdLogs(s, engine.Options{Dir: s.TempDir(), IO: io}, engine.LogOptions{}, 1, 4, readers)
		preads := benchrun.Baseline{
			Name: "bare",
			Load: func(*benchrun.Quota) (bare.Run, error) {
				return bare.Random(c.files[0], readers, reads, 4096, bare.Unique())
			},
			Columns: []benchrun.Column{{Of: "records/s", Own: "bare-reads/s", Ratio: "x-bare-reads"}},
		}
		return benchrun.Case{Load: c.lookUp(reads), Before: func() { dropCaches(s, c.files) }, Baselines: []benchrun.Baseline{preads},
			Figures: func(out bare.Samples, _ *bare.Run) { out.Add("index-MiB/GiB", c.heap) }}
	})
}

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
			unclean := openAll(b, dir, logs, false)
			b.StopTimer()
			clean := openAll(b, dir, logs, true)
			s.Add("ns/op", float64(unclean.Nanoseconds()))
			s.Add("unclean-s", unclean.Seconds())
			s.Add("clean-s", clean.Seconds())
			s.Add("x-clean", bare.Ratio(unclean, clean))
			s.Add("GiB", float64(total)/(1<<30))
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
func openAll(b *testing.B, dir string, logs int, clean bool) time.Duration {
	b.Helper()
	begin := time.Now()
	e, err := engine.Open(context.Background(), engine.Options{Dir: dir})
	benchrun.Check(b, err)
	openLogs(b, e, "bench", logs, engine.LogOptions{})
	took := time.Since(begin)
	found := e.Summary()
	if found.Clean != clean || found.Logs != logs || clean && found.Frames > 0 {
		b.Fatalf("clean stop: %v, but Open reports %+v", clean, found)
	}
	benchrun.Check(b, e.Close())
	return took
}
