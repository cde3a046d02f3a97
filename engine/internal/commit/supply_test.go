package commit

import (
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

var fullSeed = flag.Uint64("full.seed", 0, "seed of TestLogRotatesOnAFullDisk; 0 uses the test tier's seed")

// TestLogRotatesOnAFullDisk injects ENOSPC and EMFILE, intermittently or permanently, while checkpoints arrive at any
// moment, even between a failure and its handling. The log must keep rotating through its first two files, and survive
// a power cut at any failure.
func TestLogRotatesOnAFullDisk(t *testing.T) {
	testenv.SkipSlowRace(t)
	seed := testenv.Seed(*fullSeed)
	refused, rounds := 0, testenv.Rounds(100, 100)
	for i := range uint64(rounds) {
		synctest.Test(t, func(t *testing.T) { // the supply retries after a second
			n, err := rotateWithFaults(t, rand.New(rand.NewPCG(seed+i, 3)))
			if err != nil {
				t.Fatalf("%v\nrepeat: go test ./engine/internal/commit -run '^TestLogRotatesOnAFullDisk$' -full.seed=%d", err, seed+i)
			}
			refused += n
		})
	}
	if refused < rounds {
		t.Errorf("only %d faults were injected", refused)
	}
}

// A directory sync that started and failed cannot be retried (disk.D3). One that failed for lack of a descriptor never
// started.
func TestFailedSyncIsFatal(t *testing.T) {
	for cause, final := range map[error]bool{syscall.ENOMEM: true, syscall.ENOSPC: true, syscall.EMFILE: false} {
		synctest.Test(t, func(t *testing.T) {
			var second atomic.Bool // the second file is created, but its name is not durable
			below := disk.Inject(newDisk(t), func(op disk.Op, name string) error {
				switch {
				case op == "create" && name == path.Join(testDir, "2"+spareSuffix):
					second.Store(true)
				case op == "syncdir" && second.CompareAndSwap(true, false):
					return &fs.PathError{Op: "sync", Path: name, Err: cause}
				}
				return nil
			})
			c := start(t, below, newRecorder(), 0)
			synctest.Wait()
			err := c.Close()
			if (err != nil) != final || final && !errors.Is(err, cause) {
				t.Errorf("directory sync failed with %v; Close returned %v", cause, err)
			}
		})
	}
}

// checkpointer is a recorder that takes a checkpoint whenever the committer asks for one, as the engine does.
type checkpointer struct {
	*recorder
	checkpoint func()
	// lags makes Flushed return only after the test has seen the group. Durable advances after that, so the test's own
	// checkpoints miss the group.
	lags bool
}

func (c checkpointer) Full() { c.checkpoint() }

func (c checkpointer) Flushed(at LSN, group []Entry) error {
	if c.lags {
		defer time.Sleep(time.Nanosecond)
	}
	return c.recorder.Flushed(at, group)
}

func rotateWithFaults(t *testing.T, rng *rand.Rand) (refused int, err error) {
	var (
		mu    sync.Mutex
		begun bool
		last  Checkpoint
		known int            // entries flushed at that checkpoint, including all below its LSN
		cuts  []func() error // checks of the crashed disks
		put   []string
	)
	odds := map[disk.Op]float64{"create": rng.Float64() * 1.2, "allocate": rng.Float64(), "open": rng.Float64(),
		"rename": rng.Float64() / 2, "syncdir": rng.Float64() / 2}
	causes := map[disk.Op]error{"create": syscall.ENOSPC, "allocate": syscall.EDQUOT, "open": syscall.EMFILE,
		"rename": syscall.ENOSPC, "syncdir": syscall.EMFILE}
	r := newRecorder()
	recycle := func() {
		last = Checkpoint{LSN: r.c.Durable(), File: r.c.File()}
		known = r.numFlushed()
		r.c.Recycle(&last)
	}
	checkpoint := func() {
		mu.Lock()
		defer mu.Unlock()
		recycle()
	}
	inner := newDisk(t)
	cut := func() {
		flushed, before, from := r.numFlushed(), known, last.LSN
		left := inner.Crash(rng, rng.Float64())
		cuts = append(cuts, func() error {
			got, _, err := replay(left, from, false)
			switch {
			case err != nil:
				return fmt.Errorf("after a power cut: %w", err)
			case len(got) == 0 && flushed <= before:
				return nil
			case len(got) == 0:
				return fmt.Errorf("after a power cut: replayed nothing from LSN %d; %d entries were flushed, at most %d below that LSN",
					from, flushed, before)
			}
			n := slices.Index(put, got[0])
			if end := n + len(got); n < 0 || n > before || end < flushed || end > len(put) || !slices.Equal(got, put[n:end]) {
				return fmt.Errorf("after a power cut: replayed entries [%d, %d) from LSN %d; %d were flushed, at most %d below that LSN",
					n, end, from, flushed, before)
			}
			return nil
		})
	}
	fs := disk.Inject(inner, func(op disk.Op, name string) error {
		mu.Lock()
		defer mu.Unlock()
		if !begun || rng.Float64() >= odds[op] {
			return nil
		}
		refused++
		if rng.IntN(2) == 0 {
			recycle()
		}
		if rng.IntN(8) == 0 && len(cuts) < 3 {
			cut()
		}
		return causes[op]
	})
	c, err := Start(Options{FS: fs, Dir: testDir, InitialBytes: 64 << 10, FileBytes: 64 << 10 << rng.IntN(3), Files: 3,
		GroupBytes: 8 << 10, QueueBytes: 1 << 20, Target: checkpointer{r, checkpoint, rng.IntN(2) == 0}}, 0)
	if err != nil {
		return 0, err
	}
	r.c = c
	mu.Lock()
	begun = true
	mu.Unlock()
	for i := range 200 {
		e := appendEntry(1, batch.Offset(i), 4000)
		put = append(put, describe(e))
		if err := errors.Join(c.Admit(len(e.Batch), keepWaiting), c.Enqueue(e)); err != nil {
			return refused, errors.Join(err, c.Close())
		}
		if i%8 == 7 {
			if err := r.waitFor(i - 6); err != nil {
				return refused, errors.Join(err, c.Close())
			}
			checkpoint()
		}
	}
	if err := errors.Join(r.waitFor(len(put)), c.Close()); err != nil {
		return refused, err
	}
	if !slices.Equal(r.flushed, put) {
		return refused, fmt.Errorf("%d entries were put and %d flushed", len(put), len(r.flushed))
	}
	for _, check := range cuts {
		if err := check(); err != nil {
			return refused, err
		}
	}
	got, _, err := replay(inner, last.LSN, false)
	if n := len(put) - len(got); err != nil || n < 0 || !slices.Equal(got, put[n:]) {
		return refused, fmt.Errorf("the %d entries replayed from LSN %d are not the last ones: %w", len(got), last.LSN, err)
	}
	return refused, nil
}
