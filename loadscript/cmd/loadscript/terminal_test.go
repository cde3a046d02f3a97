package main

import (
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/testenv"
)

// screen emulates a terminal with the features that the display uses: line feed, carriage return, cursor up, erase
// below and colors. Anything else is an error.
type screen struct {
	lines   []string
	row     int
	column  int
	redrawn int // times that the cursor went up
	most    int // lines at any time
	bad     []string
}

func (s *screen) write(text string) {
	for len(text) > 0 {
		switch {
		case strings.HasPrefix(text, "\x1b["):
			end := strings.IndexFunc(text[2:], func(r rune) bool { return r >= '@' && r <= '~' })
			if end < 0 {
				s.bad = append(s.bad, text)
				return
			}
			s.escape(text[2:2+end], text[2+end])
			text = text[3+end:]
			continue
		case text[0] == '\n':
			s.row++
		case text[0] == '\r':
			s.column = 0
		default:
			s.put(text[0])
		}
		text = text[1:]
	}
}

func (s *screen) escape(arg string, command byte) {
	n, _ := strconv.Atoi(arg)
	switch {
	case command == 'A':
		s.row -= max(n, 1)
		s.redrawn++
		if s.row < 0 {
			s.bad = append(s.bad, "above the first line")
			s.row = 0
		}
	case command == 'J' && n == 0:
		if s.row < len(s.lines) {
			s.lines[s.row] = s.lines[s.row][:min(s.column, len(s.lines[s.row]))]
			s.lines = s.lines[:s.row+1]
		}
	case command == 'm':
	default:
		s.bad = append(s.bad, "escape "+arg+string(command))
	}
}

func (s *screen) put(b byte) {
	for len(s.lines) <= s.row {
		s.lines = append(s.lines, "")
	}
	line := s.lines[s.row]
	for len(line) < s.column {
		line += " "
	}
	s.lines[s.row] = line[:s.column] + string(rune(b)) + line[min(s.column+1, len(line)):]
	s.column++
	s.most = max(s.most, len(s.lines))
}

func TestDisplayOnATerminal(t *testing.T) {
	testenv.RealTime(t)
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	master, tty, err := pty.Open()
	if err != nil {
		t.Skipf("no terminals here: %v", err)
	}
	defer master.Close()
	if err := pty.Setsize(tty, &pty.Winsize{Rows: 40, Cols: 100}); err != nil {
		t.Fatal(err)
	}
	var seen strings.Builder
	var wg sync.WaitGroup
	wg.Go(func() {
		_, err := io.Copy(&seen, master)
		if err != nil && !errors.Is(err, syscall.EIO) { // how Linux says that the other end is closed
			t.Error(err)
		}
	})
	p := tinyPlan()
	p.Scenarios[0].Stages[0].Duration = 2200 * time.Millisecond
	if code := runPlan(t.Context(), p, runOptions{Brokers: c.ListenAddrs(), Out: t.TempDir(), Format: "text",
		Stdout: io.Discard, Stderr: tty}); code != plan.ExitPass {
		t.Errorf("exit code %d", code)
	}
	tty.Close()
	wg.Wait()

	var s screen
	s.write(seen.String())
	if len(s.bad) > 0 {
		t.Errorf("the terminal was sent what it does not know: %q", s.bad)
	}
	if s.redrawn < 3 || s.most < 3 || s.most > 7 {
		t.Errorf("redrawn %d times, at most %d lines", s.redrawn, s.most)
	}
	if left := strings.TrimSpace(strings.Join(s.lines, "\n")); left != "" || s.row != 0 || s.column != 0 {
		t.Errorf("left on the screen, cursor at %d, %d: %q", s.row, s.column, left)
	}
	for _, want := range []string{"tiny", "offered", "p99", "lag", "errors", "left", "\x1b[1m"} {
		if !strings.Contains(seen.String(), want) {
			t.Errorf("%q was never shown", want)
		}
	}
}

// onTerminal is what a command writes to a terminal of 80 columns.
func onTerminal(t *testing.T, write func(tty *os.File)) []string {
	t.Helper()
	master, tty, err := pty.Open()
	if err != nil {
		t.Skipf("cannot open a terminal: %v", err)
	}
	defer master.Close()
	if err := pty.Setsize(tty, &pty.Winsize{Rows: 24, Cols: 80}); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer tty.Close()
		write(tty)
	}()
	text, _ := io.ReadAll(master) // it ends with an error, as the terminal is closed
	return strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")
}

// Help texts, lists and the reference fit the terminal.
func TestTextsFitATerminal(t *testing.T) {
	for _, args := range [][]string{{"run", "--help"}, {"run", "@std/spike.star", "--help"}, {"list"}, {"doc"}, {"--help"},
		{"sweep", "--help"}, {"doc", "produce"}, {"doc", "thresholds"}, {"doc", "std"}, {"plan", "@std/cross_region.star"},
		{"plan", "@std/failover.star"}} {
		lines := onTerminal(t, func(tty *os.File) {
			if code := execute(t.Context(), args, tty, io.Discard); code != plan.ExitPass {
				t.Errorf("%q: exit code %d", args, code)
			}
		})
		if len(lines) < 10 {
			t.Errorf("%q shows %d lines", args, len(lines))
		}
		for _, l := range lines {
			if len([]rune(l)) > 80 {
				t.Errorf("%q, %d columns: %q", args, len([]rune(l)), l)
			}
		}
	}
}

func TestDumbTerminalGetsNoEscapeSequences(t *testing.T) {
	testenv.RealTime(t)
	t.Setenv("TERM", "dumb")
	opts := runOptions{Brokers: fakeCluster(t), Out: t.TempDir(), Format: "text"}
	p := tinyPlan()
	p.Scenarios[0].Stages[0].Duration = time.Second // long enough to show progress
	shown := strings.Join(onTerminal(t, func(tty *os.File) {
		opts.Stdout, opts.Stderr = tty, tty
		runPlan(t.Context(), p, opts)
	}), "\n")
	if strings.Contains(shown, "\x1b") || !strings.Contains(shown, "scenario tiny") {
		t.Errorf("the terminal got %q", shown)
	}
}
