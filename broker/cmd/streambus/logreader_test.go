//go:build e2e && linux

package main

import (
	"bufio"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/tools/testenv"
)

// brokenLog returns a pipe on which the first write fails, or blocks forever.
func brokenLog(t *testing.T, stalled bool) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	if !stalled {
		_ = r.Close()
		return w
	}
	size, err := unix.FcntlInt(w.Fd(), unix.F_GETPIPE_SZ, 0)
	if err == nil {
		_, err = w.Write(make([]byte, size))
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// tiedToTest returns child.Attr, and keeps the test on its thread: the kernel kills the child when that thread exits,
// which another test's goroutine could otherwise cause.
func tiedToTest(t *testing.T) *syscall.SysProcAttr {
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	return child.Attr()
}

// A broker starts, serves and exits with the right code, whatever the reader of its log does.
func TestLogReaderCannotStopBroker(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		stalled bool
		args    string
		code    int
	}{
		"closed":                 {},
		"stalled":                {stalled: true},
		"stalled, with nodes":    {stalled: true, args: "--nodes 1"},
		"closed, with an error":  {args: "--set no.such.setting=1", code: exitConfig},
		"stalled, with an error": {stalled: true, args: "--set no.such.setting=1", code: exitConfig},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cmd := exec.CommandContext(t.Context(), testenv.Program(t, "streambus"), strings.Fields("broker --dev --port 0 "+c.args)...)
			cmd.Env = append(os.Environ(), "TMPDIR="+testenv.MemDir(t))
			cmd.Stderr, cmd.SysProcAttr = brokenLog(t, c.stalled), tiedToTest(t)
			stdout, err := cmd.StdoutPipe()
			if err == nil {
				err = cmd.Start()
			}
			if err != nil {
				t.Fatal(err)
			}
			if address, err := bufio.NewReader(stdout).ReadString('\n'); err == nil {
				roundTrip(t, strings.TrimSpace(address))
				_ = cmd.Process.Signal(syscall.SIGTERM) // Wait reports an earlier exit
			}
			if err := cmd.Wait(); cmd.ProcessState.ExitCode() != c.code {
				t.Errorf("the broker ended with %v, want exit code %d", err, c.code)
			}
		})
	}
}

// A terminal that closes sends SIGHUP, also to a broker that has nothing to reload yet.
func TestHangupBeforeStartup(t *testing.T) {
	t.Parallel()
	cmd := exec.CommandContext(t.Context(), testenv.Program(t, "streambus"), "broker", "--wait-for-config", "--config", t.TempDir()+"/later.yaml")
	cmd.SysProcAttr = tiedToTest(t)
	log, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	line, _ := bufio.NewReader(log).ReadString('\n') // Wait reports an earlier exit
	_, _ = cmd.Process.Signal(syscall.SIGHUP), cmd.Process.Signal(syscall.SIGTERM)
	if err := cmd.Wait(); err != nil {
		t.Errorf("after %q, the broker ended with %v", line, err)
	}
}
