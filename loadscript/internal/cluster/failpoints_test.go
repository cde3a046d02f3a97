//go:build e2e

package cluster

import (
	"context"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// startWithFailpoints starts the fake broker with failpoints.
func startWithFailpoints(t *testing.T, fault string, opts Options) (*Cluster, error) {
	opts.Failpoints = true
	return start(t, fault, opts)
}

// requests returns the failpoint requests, without IDs, that the fake broker received since its last start.
func requests(t *testing.T, c *Cluster) (words []string) {
	t.Helper()
	text, err := os.ReadFile(c.opts.Log)
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(string(text), "\n") {
		if strings.HasPrefix(line, "starting on ") {
			words = nil
		}
		if rest, ok := strings.CutPrefix(line, "points: "); ok {
			_, word, _ := strings.Cut(rest, " ")
			words = append(words, word)
		}
	}
	return words
}

// count returns how often text occurs in the fake broker's log.
func count(t *testing.T, c *Cluster, text string) int {
	t.Helper()
	log, err := os.ReadFile(c.opts.Log)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(log), text)
}

func expectRequests(t *testing.T, c *Cluster, want ...string) {
	t.Helper()
	if got := requests(t, c); !slices.Equal(got, want) {
		t.Errorf("the broker received\n  %s\nwant\n  %s", strings.Join(got, "\n  "), strings.Join(want, "\n  "))
	}
}

// disk injects a disk fault and fails the test on error.
func disk(t *testing.T, c *Cluster, delay time.Duration, full bool) (heal func() int64) {
	t.Helper()
	f, err := c.Disk(t.Context(), c.Addrs()[0], delay, full)
	if err != nil {
		t.Fatal(err)
	}
	return func() int64 {
		t.Helper()
		n, err := f(t.Context())
		if err != nil {
			t.Error(err)
		}
		return n
	}
}

const healthy = "delay=0s full=false skew=0s"

// Disk faults add up, and each heals independently (C4).
func TestDiskFaultsAddUp(t *testing.T) {
	c, err := startWithFailpoints(t, "", Options{})
	if err != nil {
		t.Fatal(err)
	}
	slow := disk(t, c, 100*time.Millisecond, false)
	slower := disk(t, c, 50*time.Millisecond, false)
	full := disk(t, c, 0, true)
	if n := slow(); n != 30 {
		t.Errorf("%d operations were slowed, want 30", n)
	}
	if n := full(); n != 40 {
		t.Errorf("%d requests were refused, want 40", n)
	}
	forever := disk(t, c, time.Hour, false)
	slower()
	forever()
	expectRequests(t, c, healthy, "delay=100ms full=false skew=0s", "delay=150ms full=false skew=0s",
		"delay=150ms full=true skew=0s", "delay=50ms full=true skew=0s", "delay=50ms full=false skew=0s",
		"delay=1h0m0s full=false skew=0s", "delay=1h0m0s full=false skew=0s", healthy)
	if _, err := c.Disk(t.Context(), "127.0.0.1:1", 0, true); err == nil || !strings.Contains(err.Error(), "not a broker of this run") {
		t.Errorf("a broker that is not ours: %v", err)
	}
}

// Clock skews add up to at most ten years, independently of disk faults.
func TestClockFaultsAddUp(t *testing.T) {
	c, err := startWithFailpoints(t, "", Options{})
	if err != nil {
		t.Fatal(err)
	}
	clock := func(skew time.Duration) func() {
		f, err := c.Clock(t.Context(), c.Addrs()[0], skew)
		if err != nil {
			t.Fatal(err)
		}
		return func() {
			if n, err := f(t.Context()); n <= 0 || err != nil {
				t.Errorf("it looked at the clock %d times, %v", n, err)
			}
		}
	}
	ahead := clock(maxSkew)
	further := clock(time.Hour)
	full := disk(t, c, 0, true)
	further()
	behind := clock(-5 * time.Second)
	full()
	ahead()
	behind()
	expectRequests(t, c, healthy, "delay=0s full=false skew=87600h0m0s", "delay=0s full=false skew=87600h0m0s",
		"delay=0s full=true skew=87600h0m0s", "delay=0s full=true skew=87600h0m0s",
		"delay=0s full=true skew=87599h59m55s", "delay=0s full=false skew=87599h59m55s", "delay=0s full=false skew=-5s", healthy)
}

// A disk fault survives a restart, and can be healed while the broker is down (C5).
func TestDiskFaultOutlivesTheBroker(t *testing.T) {
	c, err := startWithFailpoints(t, "", Options{})
	if err != nil {
		t.Fatal(err)
	}
	addr := c.Addrs()[0]
	full := disk(t, c, 0, true)
	if err := c.Kill(addr); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Disk(t.Context(), addr, time.Second, false); err == nil || !strings.Contains(err.Error(), "already down") {
		t.Errorf("injected a disk fault into a stopped broker: %v", err)
	}
	if err := c.Launch(t.Context(), addr); err != nil {
		t.Fatal(err)
	}
	expectRequests(t, c, "delay=0s full=true skew=0s")
	slow := disk(t, c, time.Second, false)
	if n := full(); n != -1 {
		t.Errorf("another process says that %d operations of the first one were refused", n)
	}
	expectRequests(t, c, "delay=0s full=true skew=0s", "delay=1s full=true skew=0s", "delay=1s full=false skew=0s")
	if err := c.Shutdown(addr); err != nil {
		t.Fatal(err)
	}
	if n := slow(); n != -1 {
		t.Errorf("a broker that is down says that %d operations were slowed", n)
	}
	if err := c.Launch(t.Context(), addr); err != nil {
		t.Fatal(err)
	}
	expectRequests(t, c, healthy)
}

// A fault on a paused broker times out and is rolled back; the broker sees both requests when it resumes.
func TestDiskOfAPausedBroker(t *testing.T) {
	c, err := startWithFailpoints(t, "", Options{})
	if err != nil {
		t.Fatal(err)
	}
	addr := c.Addrs()[0]
	if err := c.Pause(t.Context(), addr); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := c.Disk(ctx, addr, 0, true); err == nil || !strings.Contains(err.Error(), "does not respond") {
		t.Errorf("error %v, want a response timeout", err)
	}
	if err := c.Resume(t.Context(), addr); err != nil {
		t.Fatal(err)
	}
	heal := disk(t, c, time.Second, false) // earlier responses must not be mistaken for this one
	heal()
	expectRequests(t, c, healthy, "delay=0s full=true skew=0s", healthy, "delay=1s full=false skew=0s", healthy)
}

// A broker that cannot start on a full disk is restarted until there is space, and is not reported as crashed.
func TestLaunchOnAFullDisk(t *testing.T) {
	c, err := startWithFailpoints(t, "starving", Options{})
	if err != nil {
		t.Fatal(err)
	}
	addr := c.Addrs()[0]
	heal := disk(t, c, 0, true)
	if err := c.Kill(addr); err != nil {
		t.Fatal(err)
	}
	launched := make(chan error, 1)
	launchCtx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	go func() { launched <- c.Launch(launchCtx, addr) }()
	deadline := time.After(2 * time.Minute)
	for tries := 0; tries < 4; { // the first start was on a healthy disk
		tries = count(t, c, "starting on")
		select {
		case err := <-launched:
			t.Fatalf("after %d starts: %v", tries, err)
		case <-deadline:
			t.Fatalf("it was started %d times only", tries)
		case <-time.After(10 * time.Millisecond):
		}
	}
	heal()
	if err := <-launched; err != nil {
		t.Fatal(err)
	}
	if err := ask(t, addr); err != nil {
		t.Error(err)
	}
	select {
	case <-c.Dead():
		t.Errorf("a broker that waits for disk space is reported as crashed: %s", c.Exit())
	default:
	}
	heal = disk(t, c, 0, true)
	if err := c.Shutdown(addr); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	before := count(t, c, "no space left")
	go func() { launched <- c.Launch(ctx, addr) }()
	testenv.Eventually(t, "the broker is started on the full disk", func() bool { return count(t, c, "no space left") != before })
	cancel()
	if err := <-launched; err == nil || !strings.Contains(err.Error(), "no space left") {
		t.Errorf("error %v, want the broker's own", err)
	}
	heal()
}

func TestBrokersWithoutFailpoints(t *testing.T) {
	for _, fault := range []string{"no points", "garbled points", "silent points"} {
		expectStartError(t, fault, "does not support the disk and clock failpoints", Options{Failpoints: true})
	}
	c, err := start(t, "", Options{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Disk(t.Context(), c.Addrs()[0], 0, true); err == nil || !strings.Contains(err.Error(), "without failpoints") {
		t.Errorf("error %v, want one that it was started without failpoints", err)
	}
}
