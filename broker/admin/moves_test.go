package admin

import (
	"slices"
	"strings"
	"testing"
)

// TestElectKnowsTopics: a topic that there is not is an error, not one that has nothing to change.
func TestElectKnowsTopics(t *testing.T) {
	t.Parallel()
	_, c := fake(t, "t")
	for _, unclean := range []bool{false, true} {
		if done, err := c.Elect(t.Context(), unclean, "t", "typo"); err == nil || !strings.Contains(err.Error(), "typo") {
			t.Errorf("%+v, %v", done, err)
		}
	}
}

// TestDrainKeepsCopies: a broker that is away while another one is drained keeps its copies where nobody else could have them.
func TestDrainKeepsCopies(t *testing.T) {
	t.Parallel()
	all := placed("t", []int32{1, 2, 3}, []int32{3, 2}, []int32{3}, []int32{1, 2})
	for _, c := range []struct {
		here map[int32]string
		want [][]int32
	}{
		{map[int32]string{1: ""}, [][]int32{{1, 2}, {1, 2}, {1}}},               // 2 is away
		{map[int32]string{1: "", 2: ""}, [][]int32{{1, 2}, {1, 2}, {1}}},        // nobody is
		{map[int32]string{1: "", 4: ""}, [][]int32{{1, 2, 4}, {1, 4}, {4}}},     // 2 is, and there is a fourth one
		{map[int32]string{1: "", 2: "", 4: ""}, [][]int32{{1, 2, 4}, nil, nil}}, // there is one for each
	} {
		got := drained(c.here, all, 3)
		if len(got) != len(c.want) {
			t.Fatalf("%v here: %+v", c.here, got)
		}
		for i, want := range c.want {
			if now := slices.Sorted(slices.Values(got[i].Replicas)); want != nil && !slices.Equal(now, want) {
				t.Errorf("%v here: %v becomes %v, not %v", c.here, got[i].Before, now, want)
			}
		}
	}
}
