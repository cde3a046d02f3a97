// Package hang is a test watchdog. It aborts a hung test binary with a stack dump long before go test's timeout, which
// can be half an hour.
package hang

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/internal/cputime"
)

// Runner is a testing.M.
type Runner interface{ Run() int }

// Guard wraps m, in TestMain, so that deadlocked tests panic with the stacks of all goroutines.
func Guard(m Runner) Runner { return guard{m, 3 * time.Minute, time.Second, cpuDemand, abort} }

func abort(why string) {
	debug.SetTraceback("all")
	panic(why)
}

// guard considers tests hung if they demand less than minCPU in one interval.
type guard struct {
	m                Runner
	interval, minCPU time.Duration
	cpuDemand        func() time.Duration // cumulative; 0 if unknown
	abort            func(why string)
}

// Run runs the tests.
func (g guard) Run() int {
	done := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { g.watch(done) })
	defer watching.Wait()
	defer close(done)
	return g.m.Run()
}

func (g guard) watch(done <-chan struct{}) {
	ticker := time.NewTicker(g.interval)
	defer ticker.Stop()
	for before := g.cpuDemand(); before > 0; {
		select {
		case <-done:
			return
		case <-ticker.C:
		}
		now := g.cpuDemand()
		if n := now - before; n >= 0 && n < g.minCPU { // a decrease means that a thread exited, which is progress
			g.abort(fmt.Sprintf("the tests hang: in the last %v they demanded only %v of CPU time", g.interval, n))
		}
		before = now
	}
}

// cpuDemand returns the time that the threads of this process and its descendants have spent running or runnable, so
// that starvation on a busy machine is not mistaken for a hang.
func cpuDemand() time.Duration { return demandOf("self") }

func demandOf(process string) (total time.Duration) {
	threads, _ := filepath.Glob("/proc/" + process + "/task/*") // the pattern is valid
	for _, thread := range threads {
		var had, waited time.Duration
		stat, _ := os.ReadFile(thread + "/schedstat") // empty if the thread has exited
		_, _ = fmt.Sscan(string(stat), &had, &waited)
		total += had + waited
		children, _ := os.ReadFile(thread + "/children")
		for child := range strings.FieldsSeq(string(children)) {
			total += demandOf(child)
		}
	}
	return total
}

// Until spins until cond is true. Its timeout is in CPU time, because the wall clock keeps running on a busy machine
// and stands still in a synctest bubble.
func Until(cond func() bool) {
	const timeout = 2 * time.Minute
	for begun := cputime.Used(); !cond(); runtime.Gosched() {
		if cputime.Used()-begun > timeout {
			abort("the tests hang: the awaited condition never became true")
		}
	}
}
