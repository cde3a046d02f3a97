package broker

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/memory"
)

// Requests forwarded by two other brokers leave the controller memory for inter-broker requests, even under a small
// memory limit.
func TestForwardedRequestsLeaveMemory(t *testing.T) {
	for _, container := range []int64{128 << 20, 512 << 20, 8 << 30} {
		plan := memory.Divide(container, memory.Sizes{Requests: 512 << 20})
		if forwarded, all := 2*forwardBytes(plan), peerBytes(plan); forwarded > all/2 {
			t.Errorf("in %d MiB, clients may have %d bytes of %d", container>>20, forwarded, all)
		}
	}
}

func TestChangedMemoryLimitIsReportedOnce(t *testing.T) {
	var log strings.Builder
	w := limitWatcher{1 << 30, 1 << 30, slog.New(slog.NewTextHandler(&log, nil))}
	for _, step := range []struct {
		mib   int64
		level string
	}{{1024, ""}, {1000, ""}, {512, "WARN"}, {512, ""}, {768, "WARN"}, {1024, "INFO"}, {2048, "INFO"}, {2048, ""}} {
		log.Reset()
		w.observe(memory.Bound{Bytes: step.mib << 20})
		if got := log.String(); (got == "") != (step.level == "") || !strings.Contains(got, step.level) {
			t.Errorf("at %d MiB, want %q: %s", step.mib, step.level, got)
		}
	}
}
