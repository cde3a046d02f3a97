package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/procfs"

	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/loadscript/internal/pace"
)

// process is one execution of a broker. A restarted node gets a new one.
type process struct {
	cmd           *exec.Cmd
	log           string
	failpoints    *failpointConn // nil without failpoints; closed when the process exits or fails to start
	ended         chan struct{}  // closed when the process exits
	waitErr       error          // valid once ended is closed
	exitRequested atomic.Bool    // the exit was requested
	diskFull      bool           // started with a disk-full fault active
	ready         atomic.Bool    // became ready after Launch
	onCrash       func(*process) // called after ended on an unexpected exit, except one due to a full disk
}

// spawn starts cmd and appends its output to the file log. The caller must set p.onCrash, and p.failpoints and
// p.diskFull if they apply.
func (p *process) spawn(cmd *exec.Cmd, log string) error {
	out, err := os.OpenFile(log, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		return fmt.Errorf("cluster: the broker's log: %w", err)
	}
	defer out.Close()
	cmd.Stdout, cmd.Stderr = out, out
	// A separate process group keeps Ctrl-C from reaching the broker, which must live until the report is done.
	cmd.SysProcAttr = child.Attr()
	p.cmd, p.log, p.ended = cmd, log, make(chan struct{})
	started := make(chan error, 1)
	go func() {
		// The parent death signal fires when the forking thread exits, so this goroutine stays locked to its thread
		// until the process is gone (golang/go#27505).
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err != nil {
			return
		}
		p.waitErr = cmd.Wait()
		close(p.ended)
		if p.failpoints != nil {
			p.failpoints.close()
		}
		if !p.exitRequested.Load() && !p.failedOnFullDisk() {
			p.onCrash(p) // after ended, so that exit can report the status
		}
	}()
	if err := <-started; err != nil {
		return fmt.Errorf("cluster: starting %s: %w", cmd.Path, err)
	}
	return nil
}

func (p *process) gone() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// failedOnFullDisk reports whether the process exited during startup because of an injected full disk, which is
// expected.
func (p *process) failedOnFullDisk() bool {
	return p.gone() && p.diskFull && !p.ready.Load() && !p.exitRequested.Load()
}

// kill kills the process, even if it is paused, and waits for it.
func (p *process) kill() {
	p.exitRequested.Store(true)
	_ = p.cmd.Process.Kill() // it may have just exited
	<-p.ended
}

// terminate sends SIGTERM and reports whether the process exited within limit.
func (p *process) terminate(limit time.Duration) bool {
	p.exitRequested.Store(true)
	_ = p.cmd.Process.Signal(syscall.SIGCONT) // a stopped process does not handle signals
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have just exited
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-p.ended:
		return true
	case <-t.C:
		return false
	}
}

// stateLimit bounds the wait for the kernel to have stopped or continued all threads of a process.
const stateLimit = 10 * time.Second

// freeze stops or continues the process and waits until /proc shows the new state.
func (p *process) freeze(ctx context.Context, stop bool) error {
	sig, verb := syscall.SIGCONT, "continue"
	if stop {
		sig, verb = syscall.SIGSTOP, "stop"
	}
	if err := p.cmd.Process.Signal(sig); err != nil {
		return fmt.Errorf("cluster: %s the process %d: %w", verb, p.cmd.Process.Pid, err)
	}
	ctx, cancel := context.WithTimeout(ctx, stateLimit)
	defer cancel()
	for {
		proc, err := procfs.NewProc(p.cmd.Process.Pid)
		if err != nil {
			return fmt.Errorf("cluster: %s the process: %w", verb, err)
		}
		stat, err := proc.Stat()
		if err != nil {
			return fmt.Errorf("cluster: %s the process: %w", verb, err)
		}
		if (stat.State == "T") == stop {
			return nil
		}
		if err := pace.Sleep(ctx, 5*time.Millisecond); err != nil {
			return fmt.Errorf("cluster: process %d did not %s: it is in state %s after %s", p.cmd.Process.Pid, verb, stat.State, stateLimit)
		}
	}
}

// exit returns the exit status and log tail, or "" if the process is running or its exit was requested.
func (p *process) exit() string {
	if !p.gone() || p.exitRequested.Load() {
		return ""
	}
	how := "exit status 0"
	if p.waitErr != nil {
		how = p.waitErr.Error()
	}
	return how + "; its log ends with:\n" + tail(p.log)
}

// tailBytes and tailLines bound how much of the log a message quotes.
const (
	tailBytes = 8 << 10
	tailLines = 20
)

func tail(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return "(no log: " + err.Error() + ")"
	}
	defer f.Close()
	if st, err := f.Stat(); err == nil && st.Size() > tailBytes {
		_, _ = f.Seek(-tailBytes, io.SeekEnd) // on error, the start of the log is quoted
	}
	b, err := io.ReadAll(io.LimitReader(f, tailBytes))
	if err != nil {
		return "(log unreadable: " + err.Error() + ")"
	}
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	if len(lines) > tailLines {
		lines = lines[len(lines)-tailLines:]
	}
	if len(lines) == 1 && lines[0] == "" {
		return "(the log is empty)"
	}
	return "  " + strings.Join(lines, "\n  ")
}

// await polls ready until it succeeds, the process exits, or ctx ends.
func (p *process) await(ctx context.Context, what string, ready func(context.Context) error) error {
	for {
		err := ready(ctx)
		if err == nil {
			return nil
		}
		t := time.NewTimer(20 * time.Millisecond)
		select {
		case <-t.C:
		case <-p.ended:
			t.Stop()
			return fmt.Errorf("cluster: %s exited before it was ready: %s", what, p.exit())
		case <-ctx.Done():
			t.Stop()
			return fmt.Errorf("cluster: %s did not respond: %w; its log ends with:\n%s", what, errors.Join(ctx.Err(), err), tail(p.log))
		}
	}
}
