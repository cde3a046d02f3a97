//go:build e2e

package broker_test

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/overdue"
	"github.com/streambus/streambus/tools/testenv"
)

// process is a broker that runs as a subprocess.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	addr   string
	stderr *safeBuffer
	exited chan struct{}
	ready  chan struct{}
}

// spawn starts streambus. The ready channel is closed when it logs that it is ready.
func spawn(t *testing.T, args ...string) *process {
	t.Helper()
	return spawnProgram(t, testenv.Program(t, "streambus"), args...)
}

func spawnProgram(t *testing.T, program string, args ...string) *process {
	t.Helper()
	return spawnCommand(t, exec.Command(program, args...))
}

func spawnCommand(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	overdue.Watch(t)
	p := &process{t: t, cmd: cmd, stderr: &safeBuffer{}, exited: make(chan struct{}), ready: make(chan struct{})}
	out, err := p.cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	p.cmd.Stdout = p.stderr
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { // ends with the process; wait and kill wait for it
		p.read(bufio.NewScanner(out))
		_ = p.cmd.Wait()
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.kill()
		checkNoBugsLogged(t, p.stderr.String())
	})
	return p
}

var listening = regexp.MustCompile(`broker is ready.* listen=(\S+)`)

func (p *process) read(lines *bufio.Scanner) {
	for lines.Scan() {
		fmt.Fprintln(p.stderr, lines.Text())
		if m := listening.FindStringSubmatch(lines.Text()); m != nil {
			p.addr = m[1]
			close(p.ready)
		}
	}
}

func spawnBroker(t *testing.T, dir, listener string, set ...string) *process {
	t.Helper()
	return spawn(t, brokerArgs(dir, listener, set...)...)
}

func brokerArgs(dir, listener string, set ...string) []string {
	args := []string{"broker", "--data-dir", dir}
	for _, s := range append(append([]string{"listeners=" + listener}, small...), set...) {
		args = append(args, "--set", s)
	}
	return args
}

func (p *process) waitReady() {
	p.t.Helper()
	select {
	case <-p.ready:
	case <-p.exited:
		p.t.Fatalf("the broker did not start:\n%s", p.stderr)
	case <-time.After(testTimeout):
		p.t.Fatalf("the broker is not ready:\n%s", p.stderr)
	}
}

// wait returns the exit code.
func (p *process) wait() int {
	p.t.Helper()
	select {
	case <-p.exited:
		return p.cmd.ProcessState.ExitCode()
	case <-time.After(testTimeout):
		p.t.Fatalf("the program did not exit:\n%s", p.stderr)
		return -1
	}
}

func (p *process) signal(s os.Signal) { _ = p.cmd.Process.Signal(s) }

// freeze stops the process until the test ends. It waits for the stop, because other threads may keep responding for a
// while after the signal.
func (p *process) freeze() {
	p.t.Helper()
	p.signal(syscall.SIGSTOP)
	p.t.Cleanup(func() { p.signal(syscall.SIGCONT) })
	testenv.Eventually(p.t, "stopped", func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
		return err != nil || strings.HasPrefix(string(stat[bytes.LastIndexByte(stat, ')')+1:]), " T")
	})
}

func (p *process) kill() {
	p.signal(syscall.SIGKILL)
	<-p.exited
}
