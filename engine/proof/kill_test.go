//go:build e2e

package proof

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

var killsFlag = flag.Int("proof.kills", testenv.Size(24, 200), "number of times that TestKill kills the victim")

// killPoints lists the points, as WHEN:OP:PATTERN, at which the victim kills itself, and about how often each is
// reached in one run.
var killPoints = []struct {
	point string
	limit int
}{
	{"before:write:*.commit", 60}, // before a commit
	{"after:write:*.commit", 60},  // written, not flushed
	{"after:sync:*.commit", 60},   // flushed, not acknowledged
	{"before:write:*.log", 60},
	{"after:write:*.log", 60},
	{"before:create:*.log", 10}, // a roll
	{"after:create:*.log", 10},
	{"after:sync:*.log", 20}, // of a roll or a checkpoint
	{"after:syncdir:t-*", 10},
	{"before:allocate:*.log", 10},
	{"before:create:checkpoint.tmp", 4},
	{"after:write:checkpoint.tmp", 4},
	{"after:sync:checkpoint.tmp", 4},
	{"before:rename:checkpoint.tmp", 4},
	{"after:rename:checkpoint.tmp", 4},
	{"after:syncdir:data", 6},     // a checkpoint, a new log or a dropped log
	{"before:rename:*.commit", 4}, // recycling
	{"after:rename:*.commit", 4},  //
	{"after:write:*.spare", 4},    // the new header
	{"before:rename:*.spare", 4},  //
	{"after:rename:*.spare", 4},   //
	{"after:syncdir:commit", 6},   //
	{"after:mkdir:*.new", 4},      // a log is created
	{"after:rename:log.meta.tmp", 4},
	{"before:rename:*.new", 4},
	{"after:rename:*.new", 4},
	{"before:rename:t-*", 2}, // a log is dropped
	{"after:rename:t-*", 2},
	{"after:remove:*.log", 3},
	{"before:remove:*.deleted", 2},
	{"before:*:*", 2000},
	{"after:*:*", 2000},
}

// TestKill sends SIGKILL to a real process at random times and at every named point, and checks the acknowledged
// batches after each restart. It also kills some restarts during recovery.
func TestKill(t *testing.T) {
	kills := *killsFlag
	seed, repeat := seeded(t)
	total := &tally{points: map[string]int{}}
	for round := 0; total.kills < kills; round++ {
		var wg sync.WaitGroup
		errs := make([]error, 2)
		for worker := range errs { // two directories at a time
			wg.Go(func() { errs[worker] = killRound(t, seed+uint64(2*round+worker), total) })
		}
		wg.Wait()
		for worker, err := range errs {
			if err != nil {
				t.Fatalf("%v%s", err, repeat(seed+uint64(2*round+worker), "-proof.kills=1"))
			}
		}
	}
	named := 0
	for _, p := range killPoints {
		if total.points[p.point] > 0 {
			named++
		} else if kills >= 1000 {
			t.Errorf("no victim ever died at %s: does the point still exist?", p.point)
		}
	}
	t.Logf("%d kills, %d of them at %d of %d named points; %d clean exits; %d acknowledgements verified, %d batches read; seed %d",
		total.kills, total.atPoint, named, len(killPoints), total.clean, total.acks, total.found, seed)
	if total.acks < 20*total.kills {
		t.Errorf("only %d acknowledgements: the victims died too early", total.acks)
	}
}

type tally struct {
	mu                                 sync.Mutex
	kills, atPoint, clean, acks, found int
	points                             map[string]int
}

// killRound runs and kills several victims, one after another, on one directory.
func killRound(t *testing.T, seed uint64, total *tally) error {
	rng := newRand(seed, 2)
	dir := filepath.Join(t.TempDir(), "data")
	defer func() { _ = os.RemoveAll(dir) }() // thousands of rounds would otherwise accumulate until the test ends
	l := newLedger()
	var history []string
	for range 8 {
		l.run++
		point := ""
		if rng.IntN(4) > 0 {
			p := killPoints[rng.IntN(len(killPoints))]
			point = fmt.Sprintf("%s:%d", p.point, 1+rng.IntN(p.limit))
		}
		status, err := l.runVictim(rng, dir, point, total)
		history = append(history, fmt.Sprintf("run %d %s: %s", l.run, point, status))
		if err == nil && rng.IntN(3) > 0 {
			err = l.check(disk.OS{}, dir)
		}
		if err != nil {
			return fmt.Errorf("%w\n%s", err, strings.Join(history, "\n"))
		}
	}
	if err := l.check(disk.OS{}, dir); err != nil {
		return fmt.Errorf("%w\n%s", err, strings.Join(history, "\n"))
	}
	total.mu.Lock()
	defer total.mu.Unlock()
	total.acks += l.acks
	total.found += l.found
	return nil
}

// runVictim runs one victim until it exits, kills itself or is killed.
func (l *ledger) runVictim(rng *rand.Rand, dir, point string, total *tally) (status string, err error) {
	args := []string{"-dir", dir, "-life", fmt.Sprint(l.run), "-seed", fmt.Sprint(rng.Uint64()), "-batches", "1500"}
	if point != "" {
		args = append(args, "-die", point)
	}
	v, err := startVictim(args...)
	if err != nil {
		return "", err
	}
	defer v.reap()
	acks := 1 + rng.IntN(200) // kill it after this many acknowledgements, unless it dies first
	if point != "" {
		acks = 600
	}
	moment := time.Duration(rng.IntN(10_000)) * time.Microsecond // kill between two acknowledgements
	if rng.IntN(8) == 0 {                                        // possibly before it is ready
		defer time.AfterFunc(6*moment, v.kill).Stop()
	}
	defer time.AfterFunc(hangTimeout, v.dumpStacks).Stop()
	problem, closed, err := l.listen(v.out, func(word string) {
		if word != "a" {
			return
		}
		acks--
		if acks == 0 {
			time.AfterFunc(moment, v.kill)
		}
	})
	status = v.reap()
	if err == nil && (problem != "" || status != "signal: killed" && (status != "exit status 0" || !closed)) {
		err = fmt.Errorf("victim printed %q and ended with %s; stderr: %s", problem, status, v.errs.String())
	}
	total.mu.Lock()
	defer total.mu.Unlock()
	switch {
	case closed:
		total.clean++
	case v.killed.Load():
		total.kills++
	default:
		total.kills++
		total.atPoint++
		i := strings.LastIndexByte(point, ':')
		total.points[point[:max(i, 0)]]++
	}
	return status, err
}

// process is a running victim.
type process struct {
	cmd  *exec.Cmd
	out  *os.File
	errs strings.Builder

	once   sync.Once
	status string
	killed syncFlag
}

// syncFlag is a flag that can be set once, safely from any goroutine.
type syncFlag struct {
	mu  sync.Mutex
	set bool
}

func (f *syncFlag) Load() bool { f.mu.Lock(); defer f.mu.Unlock(); return f.set }
func (f *syncFlag) Set()       { f.mu.Lock(); defer f.mu.Unlock(); f.set = true }

func startVictim(args ...string) (*process, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	v := &process{cmd: exec.Command(exe, args...), out: r}
	v.cmd.Env = append(os.Environ(), victimEnv+"=1")
	v.cmd.Stdout, v.cmd.Stderr = w, &v.errs
	v.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	err = v.cmd.Start()
	_ = w.Close() // the child has its own copy
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return v, nil
}

// kill sends SIGKILL to this victim only.
func (v *process) kill() {
	v.killed.Set()
	_ = v.cmd.Process.Kill() // it may have exited already
}

// dumpStacks ends a hung victim with SIGQUIT, which writes its goroutine stacks to stderr.
func (v *process) dumpStacks() { _ = v.cmd.Process.Signal(syscall.SIGQUIT) }

// reap closes the victim's output and waits for it to exit, killing it after hangTimeout. It is idempotent.
func (v *process) reap() string {
	v.once.Do(func() {
		alarm := time.AfterFunc(hangTimeout, v.kill)
		defer alarm.Stop()
		_ = v.out.Close()
		_ = v.cmd.Wait() // ProcessState holds the exit status
		v.status = v.cmd.ProcessState.String()
	})
	return v.status
}
