//go:build e2e

package cluster

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/tools/testenv"
)

// start starts the fake broker with a fault.
func start(t *testing.T, fault string, opts Options) (*Cluster, error) {
	t.Helper()
	t.Setenv("FAKE_STREAMBUS", fault)
	opts.Binary, opts.Dir, opts.Log = testenv.Program(t, "fakestreambus"), t.TempDir(), filepath.Join(t.TempDir(), "broker.log")
	c, err := Start(t.Context(), opts)
	t.Cleanup(func() {
		if err == nil {
			c.Stop()
		}
		if left, _ := os.ReadDir(opts.Dir); len(left) > 0 {
			t.Errorf("left behind (C2): %v", left)
		}
	})
	return c, err
}

// ask sends one Metadata request.
func ask(t *testing.T, addr string) error {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RequestRetries(0), kgo.RequestTimeoutOverhead(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	return err
}

func gone(pid int) bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }

func TestStartAnswersAndStops(t *testing.T) { // C1, C2
	c, err := start(t, "", Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := ask(t, c.Addrs()[0]); err != nil {
		t.Errorf("the broker does not respond: %v", err)
	}
	if c.Exit() != "" {
		t.Errorf("it runs, and Exit says %q", c.Exit())
	}
	if forced := c.Stop(); forced || !gone(c.Nodes()[0].PID) {
		t.Errorf("after Stop: forced %t, gone %t", forced, gone(c.Nodes()[0].PID))
	}
	c.Stop() // twice is fine
	if c.Exit() != "" {
		t.Errorf("a broker that was stopped did not die: %q", c.Exit())
	}
	select {
	case <-c.Dead():
		t.Error("Dead is closed after a Stop")
	default:
	}
}

func TestCrashIsReportedWithTheLog(t *testing.T) { // C3
	c, err := start(t, "crash", Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := ask(t, c.Addrs()[0]); err == nil {
		t.Error("it responded, and should have crashed")
	}
	select {
	case <-c.Dead():
	case <-time.After(time.Minute):
		t.Fatal("the crash was not detected")
	}
	if e := c.Exit(); !strings.Contains(e, "exit status 3") || !strings.Contains(e, "something terrible") {
		t.Errorf("Exit says %q", e)
	}
}

func TestDeafBrokerIsKilled(t *testing.T) { // C1
	c, err := start(t, "deaf", Options{Stop: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	if !c.Stop() || !gone(c.Nodes()[0].PID) {
		t.Error("a broker that ignores SIGTERM is still there")
	}
}

func TestNeverReady(t *testing.T) { expectStartError(t, "mute", "starting on", Options{}) }

// expectStartError starts the fake broker with a fault that keeps it from becoming ready, and expects a matching error.
// The time needed to reach the fault depends on the machine, so the timeout grows with each attempt.
func expectStartError(t *testing.T, fault, want string, opts Options) {
	t.Helper()
	for opts.Ready = time.Second; ; opts.Ready *= 4 {
		_, err := start(t, fault, opts)
		if err != nil && strings.Contains(err.Error(), want) {
			return
		}
		if err == nil || opts.Ready > time.Minute {
			t.Fatalf("%s: error %v, want one that says %q", fault, err, want)
		}
	}
}

func TestEndsAtOnce(t *testing.T) {
	if _, err := start(t, "refuse", Options{}); err == nil || !strings.Contains(err.Error(), "data directory is locked") {
		t.Errorf("error %v, want one that quotes the log", err)
	}
}

func TestInterruptedWhileStarting(t *testing.T) {
	t.Setenv("FAKE_STREAMBUS", "mute")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Start(ctx, Options{Binary: testenv.Program(t, "fakestreambus"), Dir: t.TempDir(),
		Log: filepath.Join(t.TempDir(), "log")}); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v, want one that wraps context.Canceled", err)
	}
}

// A relaunched broker is a new process with the same address and data (C4).
func TestKillAndLaunch(t *testing.T) {
	c, err := start(t, "", Options{})
	if err != nil {
		t.Fatal(err)
	}
	addr := c.Addrs()[0]
	for name, end := range map[string]func(string) error{"kill": c.Kill, "shutdown": c.Shutdown} {
		pid := c.Nodes()[0].PID
		if err := end(addr); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if !gone(pid) || ask(t, addr) == nil {
			t.Errorf("after %s: gone %t", name, gone(pid))
		}
		if err := end(addr); err == nil || !strings.Contains(err.Error(), "already down") {
			t.Errorf("%s of a broker that is down: %v", name, err)
		}
		if err := c.Launch(t.Context(), addr); err != nil {
			t.Fatal(err)
		}
		if err := ask(t, addr); err != nil || c.Nodes()[0].PID == pid {
			t.Errorf("after Launch: %v, pid %d as before", err, pid)
		}
		// The fault that stopped a broker can find that another has restarted it.
		pid = c.Nodes()[0].PID
		if err := c.Launch(t.Context(), addr); err != nil || c.Nodes()[0].PID != pid {
			t.Errorf("Launch of a running broker: %v, pid %d instead of %d", err, c.Nodes()[0].PID, pid)
		}
	}
	select {
	case <-c.Dead():
		t.Errorf("a broker that was killed on purpose is reported dead: %s", c.Exit())
	default:
	}
	if err := c.Kill("127.0.0.1:1"); err == nil {
		t.Error("killed a broker that is not in the cluster")
	}
}

func TestShutdownOfADeafBroker(t *testing.T) {
	c, err := start(t, "deaf", Options{Stop: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Shutdown(c.Addrs()[0]); err == nil || !strings.Contains(err.Error(), "was killed") {
		t.Errorf("error %v, want one that says it was killed", err)
	}
}

// A paused broker keeps its connections but does not respond until it resumes. Stop works in either state.
func TestPauseAndResume(t *testing.T) {
	c, err := start(t, "", Options{})
	if err != nil {
		t.Fatal(err)
	}
	addr := c.Addrs()[0]
	if err := c.Pause(t.Context(), addr); err != nil {
		t.Fatal(err)
	}
	responded := make(chan error, 1)
	go func() { responded <- ask(t, addr) }()
	select {
	case err := <-responded:
		t.Errorf("a paused broker responded: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	if err := c.Resume(t.Context(), addr); err != nil {
		t.Fatal(err)
	}
	if err := <-responded; err != nil {
		t.Error(err)
	}
	if err := c.Pause(t.Context(), addr); err != nil {
		t.Fatal(err)
	}
	if err := c.Kill(addr); err != nil || !c.Down(addr) {
		t.Errorf("killing a paused broker: %v, down %t", err, c.Down(addr))
	}
	if err := c.Resume(t.Context(), addr); err != nil {
		t.Errorf("resuming one that was killed meanwhile: %v", err)
	}
	if err := c.Launch(t.Context(), addr); err != nil || c.Down(addr) {
		t.Errorf("launching it: %v, down %t", err, c.Down(addr))
	}
	if err := c.Pause(t.Context(), addr); err != nil {
		t.Fatal(err)
	}
	if c.Stop() {
		t.Error("a paused broker had to be killed")
	}
}
