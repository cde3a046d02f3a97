package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/streambus/streambus/internal/child"
)

// process is one execution of a broker. A restarted node gets a new one.
type process struct {
	*child.Process
	log           string
	failpoints    *failpointConn // nil without failpoints; closed when the process exits or fails to start
	exitRequested atomic.Bool    // the exit was requested
	diskFull      bool           // started with a disk-full fault active
	ready         atomic.Bool    // became ready after Launch
	onCrash       func(*process) // called after an unexpected exit, except one due to a full disk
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
	p.log = log
	p.Process, err = child.Start(cmd)
	if err != nil {
		return fmt.Errorf("cluster: starting %s: %w", cmd.Path, err)
	}
	go func() {
		<-p.Exited()
		if p.failpoints != nil {
			p.failpoints.close()
		}
		if !p.exitRequested.Load() && !p.failedOnFullDisk() {
			p.onCrash(p)
		}
	}()
	return nil
}

// failedOnFullDisk reports whether the process exited during startup because of an injected full disk, which is
// expected.
func (p *process) failedOnFullDisk() bool {
	return !p.Running() && p.diskFull && !p.ready.Load() && !p.exitRequested.Load()
}

// kill kills the process, even if it is paused, and waits for it.
func (p *process) kill() {
	p.exitRequested.Store(true)
	p.Kill()
}

// terminate sends SIGTERM and reports whether the process exited within limit.
func (p *process) terminate(limit time.Duration) bool {
	p.exitRequested.Store(true)
	return p.Terminate(limit)
}

// stateLimit bounds the wait for the kernel to have stopped or continued all threads of a process.
const stateLimit = 10 * time.Second

// freeze stops or continues the process and waits until the kernel reports the new state.
func (p *process) freeze(ctx context.Context, stop bool) error {
	sig, verb := syscall.SIGCONT, "continue"
	if stop {
		sig, verb = syscall.SIGSTOP, "stop"
	}
	p.Signal(sig)
	ctx, cancel := context.WithTimeout(ctx, stateLimit)
	defer cancel()
	err := p.Await(ctx, func() error {
		stopped, err := isStopped(p.Pid())
		if err == nil && stopped != stop {
			return errors.New("its state has not changed")
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("cluster: process %d did not %s: %w", p.Pid(), verb, err)
	}
	return nil
}

// exit returns the exit status and log tail, or "" if the process is running or its exit was requested.
func (p *process) exit() string {
	if p.Running() || p.exitRequested.Load() {
		return ""
	}
	return p.State().String() + "; its log ends with:\n" + tail(p.log)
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
	lines := strings.Split(strings.TrimSpace(strings.TrimPrefix(string(b), LogHeader)), "\n")
	if len(lines) > tailLines {
		lines = lines[len(lines)-tailLines:]
	}
	if len(lines) == 1 && lines[0] == "" {
		return "(the log is empty)"
	}
	return "  " + strings.Join(lines, "\n  ")
}

// awaitReady polls ready until it succeeds, the process exits, or ctx ends.
func (p *process) awaitReady(ctx context.Context, what string, ready func() error) error {
	switch err := p.Await(ctx, ready); {
	case errors.Is(err, child.ErrExited):
		return fmt.Errorf("cluster: %s exited before it was ready: %s", what, p.exit())
	case err != nil:
		return fmt.Errorf("cluster: %s did not respond: %w; its log ends with:\n%s", what, err, tail(p.log))
	}
	return nil
}
