package child

import (
	"bufio"
	"context"
	"errors"
	"os/exec"
	"syscall"
	"testing"
	"time"
)

// shell starts a script, and returns when it has printed a line.
func shell(t *testing.T, script string) *Process {
	t.Helper()
	cmd := exec.Command("sh", "-c", script)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p, err := Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	if _, err := bufio.NewReader(out).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestTerminateEndsAStoppedProcess(t *testing.T) {
	p := shell(t, `trap 'exit 3' TERM; echo; while :; do sleep 0.01; done`)
	p.Signal(syscall.SIGSTOP)
	if !p.Terminate(time.Minute) || p.Running() || p.State().ExitCode() != 3 || p.Err() == nil {
		t.Fatal("the process did not handle SIGTERM")
	}
}

func TestTerminateReportsAProcessThatKeepsRunning(t *testing.T) {
	p := shell(t, `trap '' TERM; echo; exec sleep 600`)
	if p.Terminate(10*time.Millisecond) || !p.Running() {
		t.Fatal("the process exited although it ignores SIGTERM")
	}
}

func TestAwaitEndsWithTheContextOrTheProcess(t *testing.T) {
	p, refused := shell(t, `echo; exec sleep 600`), errors.New("refused")
	ctx, cancel := context.WithCancel(t.Context())
	if err := p.Await(ctx, func() error { cancel(); return refused }); !errors.Is(err, context.Canceled) || !errors.Is(err, refused) {
		t.Errorf("after the context ended: %v", err)
	}
	if err := p.Await(t.Context(), func() error { p.Kill(); return refused }); !errors.Is(err, ErrExited) {
		t.Errorf("after the process exited: %v", err)
	}
}
