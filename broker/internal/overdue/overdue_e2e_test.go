//go:build e2e

package overdue

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestAHangIsTold has a process of its own run a test that hangs, for whom the time is nearly up.
func TestAHangIsTold(t *testing.T) {
	const variable = "OVERDUE_HANGS"
	if os.Getenv(variable) != "" {
		Watch(t)
		watched.Lock()
		watched.seconds[t] = limit
		watched.Unlock()
		waitsForEver()
	}
	command := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestAHangIsTold$")
	command.Env = append(os.Environ(), variable+"=yes")
	out, err := command.CombinedOutput()
	if text := string(out); err == nil || !strings.Contains(text, "TestAHangIsTold has gone on for") || !strings.Contains(text, "overdue.waitsForEver") {
		t.Errorf("%v\n%s", err, text)
	}
}

func waitsForEver() { <-make(chan int) }
