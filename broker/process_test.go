//go:build e2e

package broker_test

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
	"github.com/streambus/streambus/internal/launch"
	"github.com/streambus/streambus/tools/testenv"
)

// process is a broker that runs as a subprocess. Its methods fail the test instead of returning errors.
type process struct {
	*launch.Process
	t    *testing.T
	addr string // set by waitReady
}

// spawn starts streambus, and does not wait for it.
func spawn(t *testing.T, args ...string) *process {
	t.Helper()
	return spawnCommand(t, exec.Command(testenv.Program(t, "streambus"), args...))
}

func spawnCommand(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	overdue.Watch(t)
	return &process{Process: launch.Run(t, cmd), t: t}
}

func spawnBroker(t *testing.T, dir, listener string, set ...string) *process {
	t.Helper()
	return spawnCommand(t, brokerCommand(t, dir, append([]string{"listeners=" + listener}, set...)...))
}

// brokerCommand returns the command of a broker with a small data directory.
func brokerCommand(t *testing.T, dir string, set ...string) *exec.Cmd {
	t.Helper()
	return launch.Broker(testenv.Program(t, "streambus"), dir, slices.Concat(small, set)...)
}

func (p *process) waitReady() {
	p.t.Helper()
	if err := p.AwaitReady(p.t.Context()); err != nil {
		p.t.Fatal(err)
	}
	p.addr = p.Listeners()
}

// wait returns the exit code.
func (p *process) wait() int {
	p.t.Helper()
	code, err := p.Wait()
	if err != nil {
		p.t.Fatal(err)
	}
	return code
}

// freeze stops the process until the test ends. It waits for the stop, because other threads may keep responding for a
// while after the signal.
func (p *process) freeze() {
	p.t.Helper()
	p.Signal(syscall.SIGSTOP)
	p.t.Cleanup(func() { p.Signal(syscall.SIGCONT) })
	testenv.Eventually(p.t, "stopped", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.Pid()))
		return err != nil || strings.HasPrefix(string(stat[bytes.LastIndexByte(stat, ')')+1:]), " T")
	})
}
