package hang

import (
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// tests is a Runner that calls a function.
type tests func()

func (f tests) Run() int { f(); return 7 }

// clock returns a CPU demand that grows by each on every poll.
func clock(each time.Duration) (cpuDemand func() time.Duration, polls *atomic.Int64) {
	polls = new(atomic.Int64)
	return func() time.Duration { return time.Second + time.Duration(polls.Add(1))*each }, polls
}

func TestIdleTestsAreAborted(t *testing.T) {
	aborted := make(chan string, 1)
	cpuDemand, _ := clock(time.Millisecond)
	waits := tests(func() {
		if why := <-aborted; !strings.Contains(why, "hang") {
			t.Errorf("aborted with %q", why)
		}
	})
	code := guard{waits, time.Millisecond, 2 * time.Millisecond, cpuDemand, func(why string) {
		select {
		case aborted <- why:
		default: // once is enough
		}
	}}.Run()
	if code != 7 {
		t.Errorf("exit code %d, want 7", code)
	}
}

func TestBusyTestsAreNotAborted(t *testing.T) {
	cpuDemand, polls := clock(time.Millisecond)
	works := tests(func() { Until(func() bool { return polls.Load() > 5 }) })
	guard{works, time.Millisecond, time.Millisecond, cpuDemand, func(why string) { t.Error(why) }}.Run()
}

// The guard is disabled if the system does not report CPU demand.
func TestUnknownDemandDisablesTheGuard(t *testing.T) {
	works := tests(func() { time.Sleep(20 * time.Millisecond) })
	guard{works, time.Millisecond, time.Hour, func() time.Duration { return 0 }, func(why string) { t.Error(why) }}.Run()
}

func TestDemandGrowsWithWork(t *testing.T) {
	before := cpuDemand()
	if before == 0 {
		t.Skip("this system does not report thread run times")
	}
	Until(func() bool { return cpuDemand() > before })
}

// A test that waits for a compiler demands no CPU time itself.
func TestDemandIncludesChildren(t *testing.T) {
	if lists, _ := filepath.Glob("/proc/self/task/*/children"); len(lists) == 0 || cpuDemand() == 0 {
		t.Skip("this system does not report child processes and their run times")
	}
	enough := 2*cpuDemand() + 50*time.Millisecond
	child := exec.Command("sh", "-c", "while :; do :; done")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = child.Process.Kill(), child.Wait() }()
	for demandOf(strconv.Itoa(child.Process.Pid)) < enough {
		time.Sleep(10 * time.Millisecond)
	}
	if all := cpuDemand(); all < enough {
		t.Errorf("the demand is %v, less than the child's %v", all, enough)
	}
}
