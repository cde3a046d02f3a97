//go:build linux

package harness

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/streambus/streambus/internal/testsupport/launch"
)

// Process is a server under measurement. It is killed if the benchmark dies.
type Process struct {
	*launch.Process
	Addr string
	Dir  string

	args []string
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
		p.args = cmd.Args
		p.Process, err = launch.Start(cmd)
	}
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(p.Dir))
	}
	return p, nil
}

// StartAll starts each command under its root, or none. The addresses are those for clients.
func StartAll(roots []string, commands []Command, certs Certificates) (all []*Process, err error) {
	for i, command := range commands {
		p, err := Start(roots[i], command)
		if err != nil {
			return nil, errors.Join(err, Each(all, (*Process).Stop))
		}
		p.Addr, all = certs.Addr(p.Addr), append(all, p)
	}
	return all, nil
}

// Each calls f for all processes concurrently.
func Each(processes []*Process, f func(*Process) error) error {
	var all errgroup.Group
	for _, p := range processes {
		all.Go(func() error { return f(p) })
	}
	return all.Wait()
}

// Stop kills the process and removes its directory.
func (p *Process) Stop() error {
	p.Kill()
	return os.RemoveAll(p.Dir)
}

// Restart runs the same command line again after Shutdown.
func (p *Process) Restart() error {
	next, err := launch.Start(exec.Command(p.args[0], p.args[1:]...))
	if err == nil {
		p.Process = next
	}
	return err
}

// CPU returns the process's user and system CPU time (clock_getcpuclockid(3)).
func (p *Process) CPU() (time.Duration, error) {
	const scheduled = 2 // CPUCLOCK_SCHED
	var t unix.Timespec
	err := unix.ClockGettime(^int32(p.Pid())<<3|scheduled, &t)
	return time.Duration(t.Nano()), err
}

// Timed is the package's Timed for this process.
func (p *Process) Timed(work func() error) (elapsed, cpu time.Duration, err error) {
	return Timed([]*Process{p}, work)
}

// Timed runs work, and returns its duration and the CPU time that the processes use during it.
func Timed(processes []*Process, work func() error) (elapsed, cpu time.Duration, err error) {
	total := func() (sum time.Duration, err error) {
		for _, p := range processes {
			used, e := p.CPU()
			sum, err = sum+used, errors.Join(err, e)
		}
		return sum, err
	}
	before, err := total()
	if err != nil {
		return 0, 0, err
	}
	begin := time.Now()
	if err := work(); err != nil {
		return 0, 0, err
	}
	elapsed = time.Since(begin)
	after, err := total()
	return elapsed, after - before, err
}

// MemoryMiB returns the process's RSS.
func (p *Process) MemoryMiB() (float64, error) {
	kib, err := p.ProcField("status", "VmRSS")
	return float64(kib) / 1024, err
}

// PeakMiB returns the process's highest RSS since its start or ResetPeak.
func (p *Process) PeakMiB() (float64, error) {
	kib, err := p.ProcField("status", "VmHWM")
	return float64(kib) / 1024, err
}

// ResetPeak sets the peak RSS to the current RSS.
func (p *Process) ResetPeak() error {
	const peak = "5" // proc_pid_clear_refs(5)
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", p.Pid()), []byte(peak), 0)
}

// DiskRead returns the bytes read from disk on behalf of the process.
func (p *Process) DiskRead() (int64, error) { return p.ProcField("io", "read_bytes") }
