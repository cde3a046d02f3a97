//go:build e2e

package harness

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/internal/child"
	"github.com/streambus/streambus/internal/testsupport/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// Process is a broker that runs as a subprocess. Its methods fail the test instead of returning errors.
type Process struct {
	*launch.Process
	T        *testing.T
	Endpoint string // set by WaitReady
}

// Spawn starts streambus, and does not wait for it.
func Spawn(t *testing.T, args ...string) *Process {
	t.Helper()
	return SpawnCommand(t, exec.Command(testenv.Program(t, "streambus"), args...))
}

// SpawnCommand starts a command that runs a broker, and does not wait for it.
func SpawnCommand(t *testing.T, cmd *exec.Cmd) *Process {
	t.Helper()
	overdue.Watch(t)
	return &Process{Process: launch.Run(t, cmd), T: t}
}

// SpawnBroker starts a broker with a small data directory, and does not wait for it.
func SpawnBroker(t *testing.T, dir, listener string, set ...string) *Process {
	t.Helper()
	return SpawnCommand(t, BrokerCommand(t, dir, append([]string{"listeners=" + listener}, set...)...))
}

// BrokerCommand returns the command of a broker with a small data directory.
func BrokerCommand(t *testing.T, dir string, set ...string) *exec.Cmd {
	t.Helper()
	return child.Broker(testenv.Program(t, "streambus"), dir, slices.Concat(SmallDisk, set)...)
}

// WaitReady waits until the broker is ready, and sets Endpoint.
func (p *Process) WaitReady() {
	p.T.Helper()
	if err := p.AwaitReady(p.T.Context()); err != nil {
		p.T.Fatal(err)
	}
	p.Endpoint = p.Listeners()
}

// WaitExit returns the exit code.
func (p *Process) WaitExit() int {
	p.T.Helper()
	code, err := p.Wait()
	if err != nil {
		p.T.Fatal(err)
	}
	return code
}

// Freeze stops the process until the test ends. It waits for the stop, because other threads may keep responding for a
// while after the signal.
func (p *Process) Freeze() {
	p.T.Helper()
	p.Signal(syscall.SIGSTOP)
	p.T.Cleanup(func() { p.Signal(syscall.SIGCONT) })
	testenv.Eventually(p.T, "stopped", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid()))
		return err != nil || strings.HasPrefix(string(stat[bytes.LastIndexByte(stat, ')')+1:]), " T")
	})
}
