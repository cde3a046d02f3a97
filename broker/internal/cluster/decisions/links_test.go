package decisions

import (
	"fmt"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

func TestBypass(t *testing.T) {
	both := func(a, b int32) []Link { return []Link{{a, b}, {b, a}} }
	for _, c := range []struct {
		name     string
		replicas []int32
		links    []Link
		fenced   []int32
		want     string
	}{
		{"the cut follower leaves the ISR", []int32{1, 2, 3}, both(1, 2), nil, "leader 1, ISR [1 3]"},
		{"leadership moves to the broker that both reach", []int32{2, 1, 3}, both(1, 2), nil, "leader 3, ISR [2 1 3]"},
		{"that broker keeps its ISR", []int32{3, 1, 2}, both(1, 2), nil, "leader 3, ISR [3 1 2]"},
		{"a coordinator moves too, though its ISR is fine", []int32{2, 3}, both(1, 2), nil, "leader 3, ISR [2 3]"},
		{"a single replica keeps its leader", []int32{2}, both(1, 2), nil, "leader 2, ISR [2]"},
		{"a follower that can still fetch stays", []int32{1, 2, 3}, []Link{{1, 2}}, nil, "leader 1, ISR [1 2 3]"},
		{"the broker with two cut links yields", []int32{1, 2, 3}, append(both(1, 2), both(1, 4)...), nil, "leader 3, ISR [1 2 3]"},
		{"a link to a fenced broker is no cut", []int32{2, 3}, both(1, 2), []int32{1}, "leader 2, ISR [2 3]"},
	} {
		cl := newCluster(t, 4)
		cl.do(meta.NewTopic(meta.UUID{2}, "b", nil, Assigned(cl.image, 0, c.replicas)), nil)
		cl.fence(c.fenced...)
		cl.do(cl.policy.Bypass(cl.image, c.links), nil)
		at := cl.image.Topics.Get("b").Replicas.At(0)
		if got := fmt.Sprintf("leader %d, ISR %v", at.Leader, at.ISR); got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
		if again := cl.policy.Bypass(cl.image, c.links); len(again) > 0 {
			t.Errorf("%s: a repeated report changes the metadata again", c.name)
		}
	}
}
