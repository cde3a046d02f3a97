package launch

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/child"
)

// timeout bounds each wait for a process. It only ends a hang: a JVM on a busy machine starts slowly.
const timeout = 3 * time.Minute

// Process is a running program.
type Process struct {
	*child.Process
	Log *Log // its standard error, and its standard output unless the command redirects that

	ready  *readiness
	killed atomic.Bool
}

// Start starts a command and does not wait until it is ready.
func Start(cmd *exec.Cmd) (*Process, error) {
	ready := &readiness{log: &Log{}, done: make(chan struct{})}
	cmd.Stderr = ready
	if cmd.Stdout == nil {
		cmd.Stdout = ready
	}
	p, err := child.Start(cmd)
	if err != nil {
		return nil, err
	}
	return &Process{Process: p, Log: ready.log, ready: ready}, nil
}

// Run is Start for a test. When the test ends, it kills the process and checks its log for internal errors. A failed
// test names a file with the log, unless the test has killed the process.
func Run(t testing.TB, cmd *exec.Cmd) *Process {
	t.Helper()
	p, err := Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		killed := p.killed.Load()
		p.Kill()
		CheckLog(t, p.Log.String())
		if !killed {
			p.Log.SaveIfFailed(t, fmt.Sprintf("%s, process %d,", cmd.Path, p.Pid()))
		}
	})
	return p
}

// Kill sends SIGKILL and waits for the exit.
func (p *Process) Kill() {
	p.killed.Store(true)
	p.Process.Kill()
}

// Wait returns the exit code, which is -1 after a fatal signal. It fails only if the process does not exit.
func (p *Process) Wait() (code int, err error) {
	if !p.ExitsWithin(timeout) {
		return -1, fmt.Errorf("the process has not exited after %v: %s", timeout, p.Log.Tail(tailBytes))
	}
	return p.State().ExitCode(), nil
}

// Shutdown sends SIGTERM and requires exit code 0.
func (p *Process) Shutdown() error {
	p.Signal(syscall.SIGTERM)
	code, err := p.Wait()
	if err == nil && code != 0 {
		return p.exitError()
	}
	return err
}

func (p *Process) exitError() error {
	return fmt.Errorf("the process exited (%v): %s", p.State(), p.Log.Tail(tailBytes))
}

// AwaitReady returns as soon as StreamBus logs that it is ready. Unlike Await, it is exact enough to time a start.
func (p *Process) AwaitReady(ctx context.Context) error {
	select {
	case <-p.ready.done:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("the broker is not ready: %w: %s", ctx.Err(), p.Log.Tail(tailBytes))
	case <-p.Exited():
		return p.exitError()
	case <-time.After(timeout):
		return fmt.Errorf("the broker is not ready after %v: %s", timeout, p.Log.Tail(tailBytes))
	}
}

// Listeners returns the comma-separated addresses of a broker's listeners, or the bootstrap addresses of the brokers
// of `--nodes`. Call it after AwaitReady has succeeded.
func (p *Process) Listeners() string { return p.ready.listeners }

// Await calls try until it succeeds or the process exits.
func (p *Process) Await(ctx context.Context, try func() error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("still failing after %v", timeout))
	defer cancel()
	switch err := p.Process.Await(ctx, try); {
	case errors.Is(err, child.ErrExited):
		return p.exitError()
	case err != nil:
		return fmt.Errorf("%w: %s", err, p.Log.Tail(tailBytes))
	}
	return nil
}

// AwaitListener waits until a TCP address accepts connections.
func (p *Process) AwaitListener(ctx context.Context, addr string) error {
	return p.Await(ctx, func() error {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return c.Close()
	})
}

// AwaitLog waits until the output matches a regular expression.
func (p *Process) AwaitLog(ctx context.Context, pattern string) error {
	re := regexp.MustCompile(pattern)
	return p.Await(ctx, func() error {
		if !re.MatchString(p.Log.String()) {
			return fmt.Errorf("the output does not match %s", pattern)
		}
		return nil
	})
}

// ProcField reads a number from one of the process's files in /proc, such as VmRSS from status.
func (p *Process) ProcField(file, name string) (int64, error) {
	path := fmt.Sprintf("/proc/%d/%s", p.Pid(), file)
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	_, after, _ := strings.Cut(string(text), "\n"+name+":")
	if f := strings.Fields(after); len(f) > 0 {
		return strconv.ParseInt(f[0], 10, 64)
	}
	return 0, fmt.Errorf("%s has no %s", path, name)
}

// readyLine matches the readiness line of a broker, and that of the supervisor of `--nodes`.
var readyLine = regexp.MustCompile(`(?:broker is ready.* listen|brokers are ready.* bootstrap\.servers)=(\S+)`)

// readiness copies a process's output to its log, and looks for the readiness line. One goroutine writes to it.
type readiness struct {
	log       *Log
	partial   []byte        // the start of the current line
	listeners string        // set before done is closed
	done      chan struct{} // closed when the line has been found
}

func (r *readiness) Write(p []byte) (int, error) {
	n, err := r.log.Write(p)
	for r.listeners == "" {
		line, rest, complete := bytes.Cut(p, []byte("\n"))
		r.partial, p = append(r.partial, line...), rest
		if !complete {
			break
		}
		// The supervisor relays the lines of its brokers with a prefix.
		if m := readyLine.FindSubmatch(r.partial); m != nil && !bytes.HasPrefix(r.partial, []byte("node=")) {
			r.listeners = string(m[1])
			close(r.done)
		}
		r.partial = r.partial[:0]
	}
	return n, err
}
