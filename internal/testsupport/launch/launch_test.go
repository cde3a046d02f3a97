package launch

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestAwaitReady(t *testing.T) {
	for script, want := range map[string]string{
		"printf 'broker is '; echo ready listen=a:1,b:2 io=uring; exec sleep 600":                            "a:1,b:2",
		"echo node=1 broker is ready listen=a:1; echo brokers are ready bootstrap.servers=c; exec sleep 600": "c",
		"echo the disk is full; exit 3": "the process exited (exit status 3): the disk is full",
	} {
		p, got := Run(t, exec.Command("sh", "-c", script)), ""
		if err := p.AwaitReady(t.Context()); err != nil {
			got = err.Error()
		} else {
			got = p.Listeners()
		}
		p.Kill()
		if got != want || p.Running() {
			t.Errorf("%s: got %q, want %q; running: %v", script, got, want, p.Running())
		}
	}
}

func TestShutdownRequiresExitCodeZero(t *testing.T) {
	for code, want := range []string{"<nil>", "the process exited (exit status 1): started"} {
		p := Run(t, exec.Command("sh", "-c", fmt.Sprintf("trap 'exit %d' TERM; echo started; while :; do sleep 0.01; done", code)))
		if err := p.AwaitLog(t.Context(), "^started"); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(p.Shutdown()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// failures records the errors of a test instead of failing it.
type failures struct {
	testing.TB
	text string
}

func (f *failures) Error(args ...any) { f.text += fmt.Sprint(args...) }

// failed is a test that has failed, and records its log.
type failed struct{ failures }

func (f *failed) Failed() bool                    { return true }
func (f *failed) Logf(format string, args ...any) { f.text += fmt.Sprintf(format, args...) }

func TestFailureNamesTheLogFile(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("CI", "")
	var log Log
	fmt.Fprint(&log, "a line")
	log.SaveIfFailed(t, "broker 1")
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("a passing test left %v", files)
	}
	f := &failed{failures{TB: t}}
	log.SaveIfFailed(f, "broker 1")
	if saved, err := os.ReadFile(strings.TrimPrefix(f.text, "the log of broker 1 is in ")); string(saved) != "a line" {
		t.Errorf("logged %q; the file has %q, %v", f.text, saved, err)
	}
}

func TestLoggedBugFailsTheTest(t *testing.T) {
	for line, bug := range map[string]bool{
		"level=DEBUG msg=fine": false, `level=ERROR msg="BUG: a handler failed"`: true, "panic: nil map": true, "WARNING: DATA RACE": true,
	} {
		f := &failures{}
		t.Run("", func(t *testing.T) {
			f.TB = t
			if _, err := Run(f, exec.Command("printf", `first\n%s\n`, line)).Wait(); err != nil {
				t.Fatal(err)
			}
		})
		if (f.text != "") != bug || bug && f.text != "a broker logged a bug:\n"+line+"\n" {
			t.Errorf("%s: reported %q", line, f.text)
		}
	}
}

func TestTail(t *testing.T) {
	var l Log
	fmt.Fprint(&l, "first\nsecond\nthird\n")
	for n, want := range map[int]string{100: "first\nsecond\nthird", 14: "second\nthird", 8: "third", 3: "ird"} {
		if got := l.Tail(n); got != want {
			t.Errorf("Tail(%d) = %q, want %q", n, got, want)
		}
	}
}

func TestFailedStartCancelsTheOthers(t *testing.T) {
	err := Together(t.Context(), 3, func(ctx context.Context, i int) error {
		if i == 2 {
			return errors.New("the port is in use")
		}
		<-ctx.Done()
		return ctx.Err()
	})
	if !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "the port is in use") {
		t.Error(err)
	}
}
