package harness

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/internal/child"
)

// Process is a running server.
type Process struct {
	Cmd    *exec.Cmd
	Addr   string
	Dir    string
	exited chan struct{}
	Log    tail
}

// Start runs a command in a new directory under root.
func Start(root, name string, build func(dir, addr string) ([]string, error)) (*Process, error) {
	dir, err := os.MkdirTemp(root, name+"-")
	if err != nil {
		return nil, err
	}
	p := &Process{Dir: dir, exited: make(chan struct{})}
	if p.Addr, err = child.FreeAddr("127.0.0.1"); err != nil {
		return nil, err
	}
	command, err := build(filepath.Join(dir, "data"), p.Addr)
	if err != nil {
		return nil, err
	}
	p.Cmd = exec.Command(command[0], command[1:]...)
	p.Cmd.Stdout, p.Cmd.Stderr = &p.Log, &p.Log
	p.Cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := p.Cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = p.Cmd.Wait() // its log shows why it exited
		close(p.exited)
	}()
	return p, nil
}

// Stop kills the process and removes its data.
func (p *Process) Stop() error {
	_ = p.Cmd.Process.Kill() // its data is disposable
	<-p.exited
	return os.RemoveAll(p.Dir)
}

// Await calls try until it succeeds, the process ends, or three minutes have passed.
func (p *Process) Await(ctx context.Context, try func() error) error {
	limit := time.After(3 * time.Minute)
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
			return fmt.Errorf("the broker exited: %s", p.Log.String())
		case <-limit:
			return fmt.Errorf("still failing after three minutes: %w: %s", err, p.Log.String())
		}
	}
}

// CPU returns the process's CPU time (clock_getcpuclockid(3)).
func (p *Process) CPU() (time.Duration, error) {
	const scheduled = 2 // CPUCLOCK_SCHED
	var t unix.Timespec
	err := unix.ClockGettime(^int32(p.Cmd.Process.Pid)<<3|scheduled, &t)
	return time.Duration(t.Nano()), err
}

// MemoryMiB returns the process's RSS.
func (p *Process) MemoryMiB() (float64, error) {
	kib, err := p.procField("status", "VmRSS")
	return float64(kib) / 1024, err
}

// DiskRead returns the bytes read from disk on behalf of the process.
func (p *Process) DiskRead() (int64, error) { return p.procField("io", "read_bytes") }

// procField reads a number from one of the process's files in /proc.
func (p *Process) procField(file, name string) (int64, error) {
	path := fmt.Sprintf("/proc/%d/%s", p.Cmd.Process.Pid, file)
	text, err := os.ReadFile(path)
	if err != nil {
		return 0, err
	}
	_, after, ok := strings.Cut(string(text), "\n"+name+":")
	if f := strings.Fields(after); ok && len(f) > 0 {
		return strconv.ParseInt(f[0], 10, 64)
	}
	return 0, fmt.Errorf("%s has no %s", path, name)
}

// tail keeps the last 4 KiB of a process's output. It is safe for concurrent use.
type tail struct {
	mu sync.Mutex
	b  []byte
}

func (t *tail) Write(p []byte) (int, error) {
	const maxBytes = 4 << 10
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.b = append(t.b, p...); len(t.b) > maxBytes {
		t.b = t.b[len(t.b)-maxBytes:]
	}
	return len(p), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(bytes.TrimSpace(t.b))
}
