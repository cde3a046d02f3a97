//go:build linux

package engine_test

import (
	"context"
	"errors"
	"math"
	"os"
	"testing"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/support/benchrun"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
)

// Each benchmark of this file measures one technique on the load that it was built for. In a suite, the baseline is the
// same engine without that technique.

// withAndWithout runs a case on an engine with the default options, and on one whose options remove has changed.
func withAndWithout(b *testing.B, name string, remove func(*engine.Options), setUp func(*benchrun.Scope, engine.Options) benchrun.Case) {
	benchrun.Run(b, name, func(s *benchrun.Scope) benchrun.Case {
		return benchrun.Technique(func(with bool) benchrun.Case {
			o := engine.Options{Dir: s.TempDir()}
			if !with {
				remove(&o)
			}
			return setUp(s, o)
		})
	})
}

// setUp opens an engine whose commit log is complete, so that no round pays for it, and returns the warm load.
func (c writeCase) setUp(s *benchrun.Scope, o engine.Options) benchrun.Case {
	fillMemory(s)
	o.CommitFileBytes, o.CommitFiles = 64<<20, 4
	e, err := engine.Open(context.Background(), o)
	benchrun.Check(s, err)
	s.Cleanup(func() { benchrun.Check(s, e.Close()) })

	// These batches are too small to bypass the commit log.
	newLoad(openLogs(s, e, "settle", 1, engine.LogOptions{}), 1, 1, 200, 1024).fill(s, 5*o.CommitFileBytes)
	benchrun.Check(s, e.Drop("settle-0"))

	l := newLoad(openLogs(s, e, "bench", c.partitions, engine.LogOptions{}), c.writers, c.inFlight, c.records, c.bytes)
	if c.variant == sustained {
		l.finish = func() error { return engine.Checkpoint(e) }
	}
	l.fill(s, 1<<20)
	flush := func() { benchrun.Check(s, errors.Join(engine.Checkpoint(e), bare.Flush(os.TempDir()))) }
	return benchrun.Case{Load: l.run, Before: flush}
}

// BenchmarkStorage_GroupCommit has 64 producers that each wait for their acknowledgement. The baseline flushes each batch.
func BenchmarkStorage_GroupCommit(b *testing.B) {
	c := writeCase{records: 1, bytes: 1 << 10, writers: 64, inFlight: 1, partitions: 64}
	withAndWithout(b, "record=1KiB/writers=64", func(o *engine.Options) { o.GroupBytes = 1 }, c.setUp)
}

// BenchmarkStorage_WriteOnce writes large batches until they are in their segments. The baseline also writes each to the
// commit log.
func BenchmarkStorage_WriteOnce(b *testing.B) {
	c := writeCase{records: 256, bytes: 1 << 10, writers: 8, inFlight: 4, partitions: 8, variant: sustained}
	withAndWithout(b, "batch=256KiB/sustained", func(o *engine.Options) { o.WriteOnceBytes = -1 }, c.setUp)
}

// BenchmarkStorage_Uring has the loads with many operations in flight. The baseline makes system calls from several threads.
func BenchmarkStorage_Uring(b *testing.B) {
	if backEnds()[0] != "uring" {
		b.Skip("io_uring is not available")
	}
	systemCalls := func(o *engine.Options) { o.IO = "sync" }
	withAndWithout(b, "cold-reads/readers=64", systemCalls, func(s *benchrun.Scope, o engine.Options) benchrun.Case {
		return newColdLogs(s, o, engine.LogOptions{}, 64, 16, 64).sequential(s, firstReader)
	})
	// Each of these batches is written straight to its segment, so a group commit syncs up to 64 files.
	c := writeCase{records: 256, bytes: 1 << 10, writers: 64, inFlight: 1, partitions: 64}
	withAndWithout(b, "syncs/partitions=64", systemCalls, c.setUp)
}

// unmapped is a disk that cannot map files, so the engine reads its indexes into the heap.
type unmapped struct{ disk.OS }

func (unmapped) Map(string) (*disk.Mapping, error) { return nil, errors.ErrUnsupported }

// BenchmarkStorage_Index looks up cached records in sealed segments. index-MiB/GiB is what opening the log adds to the heap.
func BenchmarkStorage_Index(b *testing.B) {
	withAndWithout(b, "cached/batch=4KiB", func(o *engine.Options) { o.FS = unmapped{} }, func(s *benchrun.Scope, o engine.Options) benchrun.Case {
		c := newColdLogs(s, o, engine.LogOptions{SegmentBytes: dataBytes() / 16}, 1, 4, 1)
		_, err := bare.Sequential(c.files, readBlock)
		benchrun.Check(s, err)
		return benchrun.Case{Load: c.lookUp(math.MaxInt), Figures: func(out bare.Samples, _ *bare.Run) { out.Add("index-MiB/GiB", c.heap) }}
	})
}
