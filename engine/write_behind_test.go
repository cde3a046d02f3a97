package engine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/logdir"
	"github.com/streambus/streambus/engine/internal/pace"
	"github.com/streambus/streambus/tools/testenv"
)

const (
	burstFile  = 2 << 20 // so the commit log has 8 MiB, and up to 32 MiB during a burst
	burstFlush = 20 * time.Millisecond
	burstLogs  = 4
	burstBatch = 180_000
)

// burstLoad is a closed loop on a disk whose flushes are slow. It must be used in a synctest bubble.
type burstLoad struct {
	t        *testing.T
	e        *Engine
	mem      *disk.Mem
	logs     []*Log
	watchers []*watcher
	longest  time.Duration // of the rounds, in simulated time
}

func burstOptions(fs disk.FS) Options {
	o := smallOptions(fs, "/d")
	o.CommitFileBytes, o.CommitFiles, o.CacheBytes, o.BurstTime, o.WriteOnceBytes = burstFile, 0, 16<<20, time.Minute, -1
	return o
}

func newBurstLoad(t *testing.T, adjust func(*Options)) *burstLoad {
	x := &burstLoad{t: t, mem: disk.NewMem()}
	o := burstOptions(disk.Inject(x.mem, func(op disk.Op, name string) error {
		if op == "sync" && path.Base(path.Dir(name)) == logdir.CommitDir {
			time.Sleep(burstFlush)
		}
		return nil
	}))
	adjust(&o)
	x.e = mustOpen(t, o)
	for i := range burstLogs {
		w := newWatcher()
		x.watchers, x.logs = append(x.watchers, w), append(x.logs, mustLog(t, x.e, fmt.Sprint("t-", i), LogOptions{Observer: w}))
	}
	return x
}

// run appends about n bytes, in rounds of one batch for each log, and stops at the first error.
func (x *burstLoad) run(n int) error {
	value := strings.Repeat("x", burstBatch)
	for range n / (burstLogs * burstBatch) {
		began := time.Now()
		for _, l := range x.logs {
			if _, err := l.Append(makeBatch(value, 1, 0), 0, nil); err != nil {
				return err
			}
		}
		for i, l := range x.logs {
			must(x.t, x.watchers[i].Wait(l.EndOffset()))
		}
		x.longest = max(x.longest, time.Since(began))
	}
	return nil
}

func (x *burstLoad) commitFiles() int {
	entries, err := x.mem.ReadDir(path.Join("/d", logdir.CommitDir))
	must(x.t, err)
	return len(entries)
}

// checkPowerCut recovers a copy of the disk, and expects every flushed record there.
func (x *burstLoad) checkPowerCut(seed uint64, keep float64) {
	x.t.Helper()
	e := mustOpen(x.t, burstOptions(x.mem.Crash(rand.New(rand.NewPCG(seed, 1)), keep)))
	for _, l := range x.logs {
		if got := values(x.t, mustLog(x.t, e, l.name, LogOptions{}), 0, 1<<20); len(got) != int(l.FlushedEnd()) {
			x.t.Fatalf("seed %d: %s has %d of %d records after a power cut", seed, l.name, len(got), l.FlushedEnd())
		}
	}
	must(x.t, e.Close())
}

func TestWhatAbsorbsABurst(t *testing.T) {
	testenv.SkipSlowRace(t)
	for name, c := range map[string]struct {
		adjust           func(*Options)
		absorbs, mayGrow bool
	}{
		"a burst time":             {func(*Options) {}, true, true},
		"a fixed number of files":  {func(o *Options) { o.CommitFiles = 4 }, false, false},
		"many fixed files":         {func(o *Options) { o.CommitFiles = 16 }, true, true},
		"little memory":            {func(o *Options) { o.BurstBytes = 4 << 20 }, false, false},
		"a short time":             {func(o *Options) { o.BurstTime = 100 * time.Millisecond }, false, true},
		"never":                    {func(o *Options) { o.BurstTime = -1 }, false, false},
		"the default, a slow disk": {func(o *Options) { o.BurstTime = 0 }, false, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			x := newBurstLoad(t, c.adjust)
			must(t, x.run(4e6))
			before := x.e.Stats().Background[pace.WriteBack].Bytes
			must(t, x.run(8e6))
			written := x.e.Stats().Background[pace.WriteBack].Bytes - before
			absorbed, grown := written < 2e6, x.commitFiles() > 4
			if absorbed != c.absorbs || absorbed && !grown || grown && !c.mayGrow {
				t.Errorf("%s: %d of 8 MB were written back, and the commit log has %d files", name, written, x.commitFiles())
			}
		})
	}
}

func TestALastingOverloadIsAbsorbedOnceAndNeverStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newBurstLoad(t, func(*Options) {})
		must(t, x.run(45e6))
		for range 10 {
			must(t, x.run(3e6))
			if s := x.e.Stats(); s.ReplayBytes > 5*burstFile || s.Background[pace.WriteBack].UrgentBytes > 0 {
				t.Fatalf("%d bytes are uncovered, and write-back has done %+v", s.ReplayBytes, s.Background[pace.WriteBack])
			}
		}
		if x.longest > 8*burstFlush || x.commitFiles() > 16 {
			t.Errorf("the longest round took %v of simulated time, and the commit log has %d files", x.longest, x.commitFiles())
		}
	})
}

func TestAPowerCutInABurstLosesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newBurstLoad(t, func(*Options) {})
		var largest int64
		for seed := range uint64(6) { // while the log absorbs, during the checkpoint, and afterwards
			must(t, x.run(6e6))
			largest = max(largest, x.e.Stats().ReplayBytes)
			x.checkPowerCut(seed, float64(seed%2)/2)
		}
		if largest < 7*burstFile {
			t.Errorf("at most %d bytes were uncovered", largest)
		}
	})
}

func TestABurstIsCheckpointedAndItsSpaceGivenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newBurstLoad(t, func(o *Options) { o.TidyInterval = time.Second })
		must(t, x.run(13e6))
		time.Sleep(5 * time.Second)
		if uncovered := x.e.Stats().ReplayBytes; uncovered > 2*burstFile || x.commitFiles() < 7 {
			t.Errorf("after a burst, %d bytes are uncovered, and %d files remain for the next one", uncovered, x.commitFiles())
		}

		x.setCapacity(64 << 20)
		time.Sleep(2 * time.Second)
		if x.commitFiles() > 4 {
			t.Errorf("the commit log keeps %d files although the disk is short", x.commitFiles())
		}
		must(t, x.run(6e6))
		x.checkPowerCut(1, 0)
	})
}

func TestAFullDiskInABurstLosesNothingAndCanBeFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newBurstLoad(t, func(o *Options) { o.ReserveBytes = 4 << 20 })
		must(t, x.run(13e6))
		x.setCapacity(40 << 20)
		if err := x.run(100e6); !errors.Is(err, ErrFull) {
			t.Fatalf("the load ended with %v, want ErrFull", err)
		}
		time.Sleep(time.Second)
		x.checkPowerCut(1, 0)

		must(t, x.e.Drop("t-0"))
		time.Sleep(5 * time.Second)
		appendAll(t, x.logs[1], x.watchers[1], makeBatch(strings.Repeat("x", 500_000), 1, 0))
		if x.commitFiles() > 4 {
			t.Errorf("the commit log keeps %d files on a full disk", x.commitFiles())
		}
	})
}

// setCapacity shrinks the disk, as another program would by filling it.
func (x *burstLoad) setCapacity(bytes int64) {
	synctest.Wait()
	x.mem.Capacity = bytes
	_, _ = x.mem.Free("/d") // This takes the lock that orders the write before the engine's reads.
}
