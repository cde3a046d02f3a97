//go:build e2e

package overdue

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestHangIsReported runs a hanging test with an exhausted time limit in a subprocess.
func TestHangIsReported(t *testing.T) {
	const variable = "OVERDUE_HANGS"
	if os.Getenv(variable) != "" {
		Watch(t)
		watched.Lock()
		watched.seconds[t] = limit
		watched.Unlock()
		blockForever()
	}
	command := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestHangIsReported$")
	command.Env = append(os.Environ(), variable+"=yes")
	out, err := command.CombinedOutput()
	if text := string(out); err == nil || !strings.Contains(text, "TestHangIsReported is still running after") ||
		!strings.Contains(text, "overdue.blockForever") {
		t.Errorf("%v\n%s", err, text)
	}
}

func blockForever() { <-make(chan int) }
