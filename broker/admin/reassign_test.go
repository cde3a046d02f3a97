package admin

import (
	"slices"
	"strings"
	"testing"
)

// TestElectKnowsTopics checks that an unknown topic is an error rather than a no-op.
func TestElectKnowsTopics(t *testing.T) {
	t.Parallel()
	_, c := fake(t, "t")
	for _, unclean := range []bool{false, true} {
		if done, err := c.ElectLeaders(t.Context(), unclean, "t", "typo"); err == nil || !strings.Contains(err.Error(), "typo") {
			t.Errorf("%+v, %v", done, err)
		}
	}
}

// TestDrainKeepsReplicas checks that a broker that is down keeps its replicas if no live broker can take them.
func TestDrainKeepsReplicas(t *testing.T) {
	t.Parallel()
	all := placed("t", []int32{1, 2, 3}, []int32{3, 2}, []int32{3}, []int32{1, 2})
	for _, c := range []struct {
		here map[int32]string
		want [][]int32
	}{
		{map[int32]string{1: ""}, [][]int32{{1, 2}, {1, 2}, {1}}},               // 2 is down
		{map[int32]string{1: "", 2: ""}, [][]int32{{1, 2}, {1, 2}, {1}}},        // all are up
		{map[int32]string{1: "", 4: ""}, [][]int32{{1, 2, 4}, {1, 4}, {4}}},     // 2 is down, 4 is new
		{map[int32]string{1: "", 2: "", 4: ""}, [][]int32{{1, 2, 4}, nil, nil}}, // enough brokers for all replicas
	} {
		got := planDrain(c.here, all, 3)
		if len(got) != len(c.want) {
			t.Fatalf("live brokers %v: %+v", c.here, got)
		}
		for i, want := range c.want {
			if now := slices.Sorted(slices.Values(got[i].Replicas)); want != nil && !slices.Equal(now, want) {
				t.Errorf("live brokers %v: %v becomes %v, want %v", c.here, got[i].Before, now, want)
			}
		}
	}
}
