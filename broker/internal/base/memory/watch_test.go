package memory

import (
	"log/slog"
	"strings"
	"testing"
)

func TestChangedMemoryLimitIsReportedOnce(t *testing.T) {
	var log strings.Builder
	w := NewLimitWatcher(1<<30, slog.New(slog.NewTextHandler(&log, nil)))
	for _, step := range []struct {
		mib   int64
		level string
	}{{1024, ""}, {1000, ""}, {512, "WARN"}, {512, ""}, {768, "WARN"}, {1024, "INFO"}, {2048, "INFO"}, {2048, ""}} {
		log.Reset()
		w.Observe(Bound{Bytes: step.mib << 20})
		if got := log.String(); (got == "") != (step.level == "") || !strings.Contains(got, step.level) {
			t.Errorf("at %d MiB, want %q: %s", step.mib, step.level, got)
		}
	}
}
