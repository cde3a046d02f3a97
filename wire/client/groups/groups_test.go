package groups

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

func connect(t *testing.T, opts ...kfake.Opt) (*kfake.Cluster, *kgo.Client) {
	cluster := kfake.MustCluster(append(opts, kfake.NumBrokers(1))...)
	t.Cleanup(cluster.Close)
	cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cluster, cl
}

func TestMissingGroup(t *testing.T) {
	for _, versions := range []*kversion.Versions{kversion.V2_8_0(), kversion.Tip()} {
		_, cl := connect(t, kfake.MaxVersions(versions))
		if all, err := Describe(t.Context(), cl, "g"); err != nil || !errors.Is(all["g"].Err, kerr.GroupIDNotFound) {
			t.Errorf("%+v, %v", all, err)
		}
	}
}

// A caller may delete a group that it takes for its own, so a failed request must not pass for a missing group.
func TestFailureIsNoAbsence(t *testing.T) {
	cluster, cl := connect(t)
	cluster.ControlKey(int16(kmsg.ConsumerGroupDescribe), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
		resp.Groups = []kmsg.ConsumerGroupDescribeResponseGroup{{Group: "g", ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return resp, nil, true
	})
	if _, err := DescribeOne(t.Context(), cl, "g"); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Error(err)
	}
}

func TestStreamsTasksArePartitions(t *testing.T) {
	g := streamsGroup(kmsg.StreamsGroupDescribeResponseGroup{
		Topology: &kmsg.StreamsGroupDescribeResponseGroupTopology{Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"orders"}},
			{SubtopologyID: "1", RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "repartition"}}},
		}},
		Members: []kmsg.StreamsGroupDescribeResponseGroupMember{{Assignment: kmsg.StreamsAssignment{
			ActiveTasks:  []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{0, 2}}, {SubtopologyID: "1", Partitions: []int32{1}}},
			StandbyTasks: []kmsg.TaskIDs{{SubtopologyID: "0", Partitions: []int32{1}}},
		}}},
	})
	if got := fmt.Sprint(g.Members[0].Assigned.Sorted()); got != "[{orders [0 2]} {repartition [1]}]" {
		t.Error(got)
	}
}
