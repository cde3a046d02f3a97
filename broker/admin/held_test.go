package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestHeldBy: whoever waits for copies is told which brokers must come back for that, and only of those.
func TestHeldBy(t *testing.T) {
	t.Parallel()
	nodes := []Node{{ID: 1, State: "here"}, {ID: 2, State: "away"}, {ID: 3, State: "here"}}
	for _, c := range []struct {
		what          string
		leader        int32
		replicas, isr []int32
		leaving       []int32
		says          []string
	}{
		{"a target is away", 1, []int32{1, 2, 3}, []int32{1, 3}, []int32{3}, []string{"waits for broker 2", "cluster drain 2`"}},
		{"who lets go is away", 1, []int32{1, 3, 2}, []int32{1}, []int32{2}, nil},
		{"the only copy is away", -1, []int32{3, 2}, nil, []int32{2}, []string{"t-0 cannot be copied", "elect --unclean t`"}},
	} {
		name := "t"
		topics := []kmsg.MetadataResponseTopic{{Topic: &name, Partitions: []kmsg.MetadataResponseTopicPartition{
			{Partition: 0, Leader: c.leader, Replicas: c.replicas, ISR: c.isr},
			{Partition: 1, Leader: -1, Replicas: []int32{2}}, // does not move
		}}}
		got := heldBy(nodes, topics, map[place]reassignment{{"t", 0}: {removing: c.leaving}})
		if len(c.says) == 0 && got != "" || strings.Contains(got, "t-1") {
			t.Errorf("%s: %s", c.what, got)
		}
		for _, s := range c.says {
			if !strings.Contains(got, s) {
				t.Errorf("%s: %q, without %q", c.what, got, s)
			}
		}
	}
}
