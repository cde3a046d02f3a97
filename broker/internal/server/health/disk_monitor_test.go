package health

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// An intermittent stall is logged once.
func TestStallIsLoggedOnce(t *testing.T) {
	var output bytes.Buffer
	s, now := stallMonitor{log: slog.New(slog.NewTextHandler(&output, nil))}, time.Now()
	for _, x := range []struct {
		pending      time.Duration
		warned, over int
	}{
		{0, 0, 0}, {stallThreshold, 0, 0}, {stallThreshold + 1, 1, 0}, {time.Minute, 1, 0}, {0, 1, 0}, {stallThreshold + 1, 1, 0},
		{0, 1, 0}, {time.Second, 1, 0}, {0, 1, 1}, {0, 1, 1}, {time.Minute, 2, 1},
	} {
		now = now.Add(stallClearAfter/3 + 1)
		s.observe(x.pending, now)
		if w, o := strings.Count(output.String(), "level=WARN"), strings.Count(output.String(), "level=INFO"); w != x.warned || o != x.over {
			t.Fatalf("after %v: %d warnings and %d all-clears, want %d and %d", x.pending, w, o, x.warned, x.over)
		}
	}
}

// The loss and the return of the data directory are each logged once.
func TestDirectoryIsGone(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	var output strings.Builder
	d, h := directoryMonitor{log: slog.New(slog.NewTextHandler(&output, nil))}, New(dir)
	d.observe(h.writable())
	d.observe(h.writable())
	if got := output.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "level=ERROR") || !strings.Contains(got, dir) {
		t.Errorf("while it is gone: %q", got)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	d.observe(h.writable())
	d.observe(h.writable())
	if got := output.String(); strings.Count(got, "\n") != 2 || !strings.Contains(got, "level=INFO") {
		t.Errorf("when it is back: %q", got)
	}
}
