package engine

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/volume"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	shortageSeed   = flag.Uint64("shortage.seed", 0, "seed of the first history of TestShortageAnywhere; 0 uses the test tier's seed")
	shortageStates = flag.Int("shortage.states", testenv.Rounds(50, 400), "number of histories that TestShortageAnywhere runs")
)

// scarce fails a random fraction of the operations that need descriptors, memory or disk space.
type scarce struct {
	one int

	mu     sync.Mutex
	rng    *rand.Rand
	struck map[disk.Op]int
}

func (s *scarce) rule(op disk.Op, _ string) error {
	lacks := []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOSPC}
	switch op {
	case "create", "mkdir", "rename":
	case "open", "readdir", "free", "remove":
		lacks = lacks[:3]
	case "allocate":
		lacks = lacks[3:]
	case "syncdir":
		lacks = lacks[:2] // from opening the directory; a failure of the sync itself would be final
	default:
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.rng.IntN(s.one) > 0 {
		return nil
	}
	s.struck[op]++
	return lacks[s.rng.IntN(len(lacks))]
}

// relieve makes shortages rarer, because a start needs all its operations to succeed.
func (s *scarce) relieve() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.one += s.one / 5
}

// TestShortageAnywhere runs the histories of TestCrashAnywhere in a process that randomly runs out of descriptors,
// memory and disk space. That must never fail the disk: rejected calls can be repeated, mandatory work is retried, and
// the state after a restart, with or without a power cut, matches the model.
func TestShortageAnywhere(t *testing.T) {
	testenv.SkipSlowRace(t)
	seed := testenv.Seed(*shortageSeed)
	n := *shortageStates
	struck := map[disk.Op]int{}
	for i := range uint64(n) {
		if err := shortageOnce(rand.New(rand.NewPCG(seed+i, 3)), struck); err != nil {
			t.Fatalf("%v\nrepeat: go test ./engine -run '^TestShortageAnywhere$' -shortage.seed=%d -shortage.states=1", err, seed+i)
		}
	}
	t.Logf("injected: %v, first seed %d", struck, seed)
	for _, op := range []disk.Op{"create", "open", "readdir", "syncdir", "rename", "remove", "allocate"} {
		if struck[op] == 0 && n >= 50 { // fewer histories are only for reproducing one
			t.Errorf("no %s has failed in %d histories", op, n)
		}
	}
}

func shortageOnce(rng *rand.Rand, struck map[disk.Op]int) error {
	mem, logs := disk.NewMem(), map[string]*model{}
	s := &scarce{one: 30 + rng.IntN(300), rng: rand.New(rand.NewPCG(rng.Uint64(), 0)), struck: struck}
	fs := disk.Inject(mem, s.rule)
	for round := range 3 {
		var e *Engine
		var said strings.Builder
		o := crashOptions(fs)
		o.Logger = slog.New(slog.NewTextHandler(&said, &slog.HandlerOptions{Level: slog.LevelError}))
		if err := retry(func() (err error) { s.relieve(); e, err = Open(context.Background(), o); return err }); err != nil {
			return fmt.Errorf("round %d: Open: %w", round, err)
		}
		err := runProcess(rng, e, logs)
		if failed := e.Err(); failed != nil {
			err = errors.Join(err, fmt.Errorf("a temporary shortage failed the engine: %w", failed))
		}
		if err = errors.Join(err, e.Close()); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		if said.Len() > 0 {
			return fmt.Errorf("round %d: %s", round, said.String())
		}
		after := mem
		if rng.IntN(2) == 0 {
			keep := []float64{0, 0.1, 0.5, 0.9, 1}[rng.IntN(5)]
			after = mem.Crash(rng, keep)
			for name, m := range logs {
				if durabilities[name] != Fsync && keep < 1 {
					m.acked = 0
				}
			}
		}
		if err := verify(after, logs); err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
		mem = after
		fs = disk.Inject(mem, s.rule)
	}
	return nil
}

// A shortage is logged once when it begins and once when it ends, however often it occurs, and Shortages lists it
// meanwhile.
func TestShortageIsLoggedOnce(t *testing.T) {
	for _, c := range []struct {
		errno, kind error
		begin, over string
	}{
		{syscall.ENOSPC, ErrFull, "disk is full", "disk space is available again"},
		{syscall.EMFILE, ErrResourceExhausted, "out of file descriptors", "file descriptors and memory are available again"},
	} {
		synctest.Test(t, func(t *testing.T) {
			var lacking atomic.Bool
			var said strings.Builder
			o := smallOptions(disk.Inject(disk.NewMem(), func(op disk.Op, _ string) error {
				if lacking.Load() && (op == "mkdir" || op == "readdir") {
					return c.errno
				}
				return nil
			}), "/d")
			o.Logger = slog.New(slog.NewTextHandler(&said, nil))
			e := mustOpen(t, o)
			lacking.Store(true)
			for range 20 {
				if _, err := e.OpenLog("t-0", LogOptions{}); !errors.Is(err, c.kind) || !errors.Is(err, c.errno) {
					t.Fatalf("%v, want %v", err, c.kind)
				}
				time.Sleep(time.Second)
			}
			if l := e.Shortages(); len(l) != 1 || !errors.Is(l[0].Err, c.kind) || time.Since(l[0].Since) != 20*time.Second {
				t.Errorf("Shortages: %v", l)
			}
			lacking.Store(false)
			time.Sleep(volume.ShortageQuiet + 2*time.Second)
			if l := e.Shortages(); len(l) != 0 {
				t.Errorf("Shortages when it is over: %v", l)
			}
			if err := e.Close(); err != nil {
				t.Fatal(err)
			}
			if log := said.String(); strings.Count(log, "\n") != 2 ||
				!strings.Contains(log, "level=WARN msg=\""+c.begin) || !strings.Contains(log, c.over) {
				t.Errorf("log:\n%s", log)
			}
		})
	}
}
