package decisions

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

func TestMayAct(t *testing.T) {
	c := newCluster(t, 3)
	mode := AutopilotHeal
	c.policy.Autopilot = func() AutopilotSettings { return AutopilotSettings{Mode: mode} }
	want := func(reason string) {
		t.Helper()
		if ok, why := c.policy.MayAct(c.image); ok != (reason == "") || !strings.Contains(why, reason) {
			t.Errorf("MayAct returns %v, %q; want the reason %q", ok, why, reason)
		}
	}
	want("features set autopilot.version=1") // as after an upgrade
	c.do([]meta.Change{meta.SetLevel(meta.AutopilotVersion, 1)}, nil)
	want("")
	mode = AutopilotOff
	want("autopilot.mode is off")
}

// Turning the autopilot off must not speed up the moves in progress.
func TestMoveRate(t *testing.T) {
	c := newCluster(t, 4)
	c.policy.Autopilot = func() AutopilotSettings { return AutopilotSettings{Mode: AutopilotOff, Rate: 1000} }
	c.reassign(1, 2, 4)
	rate := func(node int32) int64 { return c.policy.MoveRate(c.image, node, Partition{Topic: meta.UUID{1}}) }
	if got := rate(4); got != -1 {
		t.Errorf("before the feature is enabled: %d", got)
	}
	c.do([]meta.Change{meta.SetLevel(meta.AutopilotVersion, 1)}, nil)
	if added, old := rate(4), rate(2); added != 1000 || old != -1 {
		t.Errorf("the added replica has the rate %d, and an old one %d", added, old)
	}
	c.fence(2, 3)
	if rate(4) != -1 {
		t.Errorf("below min ISR: %d", rate(4))
	}
}
