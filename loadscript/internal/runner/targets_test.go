package runner

import (
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestMissedTargetsDoNotFailTheRun(t *testing.T) {
	t.Parallel()
	s, _ := traffic(t, scripted(t, `produce(t, linger = "100ms", partition = 0), consume(t, group = "g"), rate = 200, duration = "1s",
		targets = ["e2e.latency.p50 < 5ms", "e2e.latency.p50 < 1s"]`, plan.Defaults{}))
	if len(s.Targets) != 2 || s.Targets[0].Pass || s.Targets[0].Skipped || !s.Targets[1].Pass || len(s.Warnings) > 0 {
		t.Errorf("targets %+v, warnings %v", s.Targets, s.Warnings)
	}
}
