package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// patience bounds each wait for a server. A JVM on a busy machine starts slowly.
const patience = 3 * time.Minute

// Process is a server under measurement. It is killed if the benchmark dies.
type Process struct {
	Addr string
	Dir  string

	cmd    *exec.Cmd
	log    *output
	exited chan struct{}
	exit   error // valid once exited is closed
}

// Start runs a command in a new directory under root. It does not wait until the server is ready.
func Start(root string, command Command) (_ *Process, err error) {
	p := &Process{}
	if p.Addr, err = FreeAddr(); err != nil {
		return nil, err
	}
	if p.Dir, err = os.MkdirTemp(root, "server-"); err != nil {
		return nil, err
	}
	cmd, err := command(p.Dir, p.Addr)
	if err == nil {
		err = p.launch(cmd)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(p.Dir))
	}
	return p, nil
}

func (p *Process) launch(cmd *exec.Cmd) error {
	log, exited := &output{ready: make(chan struct{})}, make(chan struct{})
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	p.cmd, p.log, p.exited = cmd, log, exited
	go func() {
		p.exit = cmd.Wait()
		close(exited)
	}()
	return nil
}

// Stop kills the process and removes its directory.
func (p *Process) Stop() error {
	_ = p.cmd.Process.Kill() // it may have exited
	<-p.exited
	return os.RemoveAll(p.Dir)
}

// Shutdown ends the process cleanly and keeps its directory.
func (p *Process) Shutdown() error {
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // if it has exited, its status says why
	if <-p.exited; p.exit != nil {
		return p.exitError()
	}
	return nil
}

// Restart runs the same command line again after Shutdown.
func (p *Process) Restart() error { return p.launch(exec.Command(p.cmd.Path, p.cmd.Args[1:]...)) }

func (p *Process) exitError() error {
	return fmt.Errorf("the server exited (%v): %s", p.cmd.ProcessState, p.Log())
}

// AwaitReady returns as soon as a StreamBus broker logs that it is ready. Unlike Await, it is exact enough to time a
// start.
func (p *Process) AwaitReady(ctx context.Context) error {
	select {
	case <-p.log.ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-p.exited:
		return p.exitError()
	case <-time.After(patience):
		return fmt.Errorf("the broker is not ready after %v: %s", patience, p.Log())
	}
}

// Await calls try until it succeeds or the process ends.
func (p *Process) Await(ctx context.Context, try func() error) error {
	limit := time.After(patience)
	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(10 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		case <-p.exited:
			return p.exitError()
		case <-limit:
			return fmt.Errorf("still failing after %v: %w: %s", patience, err, p.Log())
		}
	}
}

// Log returns the end of the process's output.
func (p *Process) Log() string { return p.log.String() }

// CPU returns the process's user and system CPU time (clock_getcpuclockid(3)).
func (p *Process) CPU() (time.Duration, error) {
	const scheduled = 2 // CPUCLOCK_SCHED
	var t unix.Timespec
	err := unix.ClockGettime(^int32(p.cmd.Process.Pid)<<3|scheduled, &t)
	return time.Duration(t.Nano()), err
}

// Timed runs work and returns its duration and the process's CPU time during it.
func (p *Process) Timed(work func() error) (elapsed, cpu time.Duration, err error) {
	before, err := p.CPU()
	if err != nil {
		return 0, 0, err
	}
	begin := time.Now()
	if err := work(); err != nil {
		return 0, 0, err
	}
	elapsed = time.Since(begin)
	after, err := p.CPU()
	return elapsed, after - before, err
}

// MemoryMiB returns the process's RSS.
func (p *Process) MemoryMiB() (float64, error) {
	kib, err := p.procField("status", "VmRSS")
	return float64(kib) / 1024, err
}

// PeakMiB returns the process's highest RSS since its start or ResetPeak.
func (p *Process) PeakMiB() (float64, error) {
	kib, err := p.procField("status", "VmHWM")
	return float64(kib) / 1024, err
}

// ResetPeak sets the peak RSS to the current RSS.
func (p *Process) ResetPeak() error {
	const peak = "5" // proc_pid_clear_refs(5)
	return os.WriteFile(p.procFile("clear_refs"), []byte(peak), 0)
}

// DiskRead returns the bytes read from disk on behalf of the process.
func (p *Process) DiskRead() (int64, error) { return p.procField("io", "read_bytes") }

func (p *Process) procFile(name string) string {
	return fmt.Sprintf("/proc/%d/%s", p.cmd.Process.Pid, name)
}

// procField reads a number from one of the process's files in /proc.
func (p *Process) procField(file, name string) (int64, error) {
	text, err := os.ReadFile(p.procFile(file))
	if err != nil {
		return 0, err
	}
	_, after, ok := strings.Cut(string(text), "\n"+name+":")
	if f := strings.Fields(after); ok && len(f) > 0 {
		return strconv.ParseInt(f[0], 10, 64)
	}
	return 0, fmt.Errorf("%s has no %s", p.procFile(file), name)
}

// output keeps the last 4 KiB that a process has written. It is safe for concurrent use.
type output struct {
	ready chan struct{} // closed when StreamBus has logged that it is ready

	mu      sync.Mutex
	tail    []byte
	isReady bool
}

func (o *output) Write(p []byte) (int, error) {
	const maxBytes = 4 << 10
	o.mu.Lock()
	defer o.mu.Unlock()
	o.tail = append(o.tail, p...)
	if !o.isReady && bytes.Contains(o.tail, []byte("broker is ready")) {
		o.isReady = true
		close(o.ready)
	}
	o.tail = o.tail[max(len(o.tail)-maxBytes, 0):]
	return len(p), nil
}

func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return string(bytes.TrimSpace(o.tail))
}
