package child

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"
)

// ErrExited reports that a process exited while Await waited for it.
var ErrExited = errors.New("the process exited")

// Process is a program that has been started. It is safe for concurrent use.
type Process struct {
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // the result of cmd.Wait; set before exited is closed
}

// Start starts a command, with the attributes of Attr unless it has its own. Ctrl-C thus reaches only the parent, which
// decides when the process stops.
func Start(cmd *exec.Cmd) (*Process, error) {
	if cmd.SysProcAttr == nil {
		cmd.SysProcAttr = Attr()
	}
	p := &Process{cmd: cmd, exited: make(chan struct{})}
	started := make(chan error)
	go func() {
		// The kernel kills the process when the thread that started it exits (golang/go#27505). This goroutine keeps
		// that thread for as long as the process runs.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			p.err = cmd.Wait()
			close(p.exited)
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

// Pid returns the process ID.
func (p *Process) Pid() int { return p.cmd.Process.Pid }

// Exited is closed when the process has exited and its output has been copied.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Running reports whether the process has not exited.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Err waits for the exit, and returns nil after exit code 0.
func (p *Process) Err() error {
	<-p.exited
	return p.err
}

// State waits for the exit, and returns its status.
func (p *Process) State() *os.ProcessState {
	<-p.exited
	return p.cmd.ProcessState
}

// Signal sends a signal, unless the process has exited.
func (p *Process) Signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }

// Kill sends SIGKILL and waits for the exit.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	<-p.exited
}

// Terminate sends SIGTERM, and reports whether the process exited within the timeout.
func (p *Process) Terminate(timeout time.Duration) bool {
	p.Signal(syscall.SIGCONT) // a stopped process does not handle signals
	p.Signal(syscall.SIGTERM)
	return p.ExitsWithin(timeout)
}

// ExitsWithin waits for the exit, and reports whether it came within the timeout.
func (p *Process) ExitsWithin(timeout time.Duration) bool {
	select {
	case <-p.exited:
		return true
	case <-time.After(timeout):
		return false
	}
}

// Await calls try until it succeeds. It returns ErrExited if the process exits first. If ctx ends first, it returns the
// cause together with the last error of try.
func (p *Process) Await(ctx context.Context, try func() error) error {
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-p.exited:
			return ErrExited
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		}
	}
}
