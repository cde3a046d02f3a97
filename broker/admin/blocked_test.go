package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestDescribeBlocked checks that only the brokers that block a reassignment are named.
func TestDescribeBlocked(t *testing.T) {
	t.Parallel()
	nodes := []Node{{ID: 1, State: "here"}, {ID: 2, State: "away"}, {ID: 3, State: "here"}}
	for _, c := range []struct {
		what          string
		leader        int32
		replicas, isr []int32
		leaving       []int32
		wantText      []string
	}{
		{"a target broker is down", 1, []int32{1, 2, 3}, []int32{1, 3}, []int32{3}, []string{"waits for broker 2", "cluster drain 2`"}},
		{"the broker being removed is down", 1, []int32{1, 3, 2}, []int32{1}, []int32{2}, nil},
		{"the only in-sync replica is down", -1, []int32{3, 2}, nil, []int32{2}, []string{"t-0 cannot be replicated", "elect --unclean t`"}},
	} {
		name := "t"
		topics := []kmsg.MetadataResponseTopic{{Topic: &name, Partitions: []kmsg.MetadataResponseTopicPartition{
			{Partition: 0, Leader: c.leader, Replicas: c.replicas, ISR: c.isr},
			{Partition: 1, Leader: -1, Replicas: []int32{2}}, // not being reassigned
		}}}
		got := describeBlocked(nodes, topics, map[partitionKey]reassignment{{"t", 0}: {removing: c.leaving}})
		if len(c.wantText) == 0 && got != "" || strings.Contains(got, "t-1") {
			t.Errorf("%s: %s", c.what, got)
		}
		for _, s := range c.wantText {
			if !strings.Contains(got, s) {
				t.Errorf("%s: got %q, want %q in it", c.what, got, s)
			}
		}
	}
}

func TestDescribeStalled(t *testing.T) {
	running := map[partitionKey]reassignment{{"t", 0}: {adding: []int32{3}, removing: []int32{1}}}
	for name, c := range map[string]struct {
		isr       []int32
		explained bool
		want      string
	}{
		"one source":       {[]int32{1}, false, "only one replica to copy from"},
		"a broker is down": {[]int32{1}, true, ""},
		"two sources":      {[]int32{1, 2}, false, ""},
		"in sync":          {[]int32{1, 2, 3}, true, "all new replicas in sync"},
	} {
		topics := []kmsg.MetadataResponseTopic{{Topic: new("t"),
			Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: []int32{3, 2, 1}, ISR: c.isr}}}}
		got := strings.Join(describeStalled(topics, running, c.explained), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
