//go:build e2e

package operations

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// A broker that starts on a completely full disk says what to do.
func TestStartOnFullDisk(t *testing.T) {
	t.Parallel()
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	own, child := os.NewFile(uintptr(pair[0]), "failpoints"), os.NewFile(uintptr(pair[1]), "failpoints")
	defer own.Close()
	defer child.Close()
	if _, err := own.WriteString("1 delay=0s full=true skew=0s\n"); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(harness.Context(t), testenv.Program(t, "streambus"), "broker", "--data-dir",
		t.TempDir(), "--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set", "http.listeners=")
	cmd.Env, cmd.ExtraFiles = append(os.Environ(), "STREAMBUS_FAILPOINTS=3"), []*os.File{child}
	if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != 1 || !strings.Contains(string(out),
		"no space left on device; ") || !strings.Contains(string(out), "free some space") {
		t.Errorf("exit code %d\n%s", cmd.ProcessState.ExitCode(), out)
	}
}

// Without the variable there are no failpoints; with an invalid value the broker does not start.
func TestFailpointsVariable(t *testing.T) {
	t.Parallel()
	br := harness.Start(t, t.TempDir())
	if logs := br.Logs.String(); strings.Contains(logs, "FAILPOINT") || strings.Contains(logs, "with failpoints") {
		t.Errorf("failpoints are on without the variable:\n%s", logs)
	}
	_, stderr, code := output(t, []string{"STREAMBUS_FAILPOINTS=/tmp/control"}, "broker", "--data-dir", t.TempDir(),
		"--set", "listeners=PLAINTEXT://127.0.0.1:0", "--set", "http.listeners=")
	if code != 78 || !strings.Contains(stderr, "STREAMBUS_FAILPOINTS=/tmp/control") || !strings.Contains(stderr, "unset it") {
		t.Errorf("exit code %d\n%s", code, stderr)
	}
	if _, stderr, code := output(t, []string{"STREAMBUS_FAILPOINTS=3"}, "config", "check"); code != 0 {
		t.Errorf("the variable is not a setting, but config check exits with %d\n%s", code, stderr)
	}
}
