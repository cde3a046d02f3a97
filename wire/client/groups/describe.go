package groups

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describers has the request of each type, the oldest first. An error explains the groups that a result lacks.
var describers = []func(context.Context, *kgo.Client, []string) (map[string]Group, error){
	describeClassic, describeConsumer, describeShare, describeStreams,
}

func describeClassic(ctx context.Context, cl *kgo.Client, names []string) (map[string]Group, error) {
	described, err := kadm.NewClient(cl).DescribeGroups(ctx, names...)
	all := map[string]Group{}
	for name, d := range described {
		g := Group{Type: Classic, State: d.State, Assignor: d.Protocol, Subscribed: d.JoinTopics(), Err: d.Err}
		for _, m := range d.Members {
			var assigned kadm.TopicsSet
			if a, ok := m.Assigned.AsConsumer(); ok {
				for _, t := range a.Topics {
					assigned.Add(t.Topic, t.Partitions...)
				}
			}
			g.Members = append(g.Members, Member{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned})
		}
		all[name] = g
	}
	return all, err
}

func describeConsumer(ctx context.Context, cl *kgo.Client, names []string) (map[string]Group, error) {
	described, err := kadm.NewClient(cl).DescribeConsumerGroups(ctx, names...)
	all := map[string]Group{}
	for name, d := range described {
		g := Group{Type: Consumer, State: d.State, Assignor: d.AssignorName, Err: d.Err}
		for _, m := range d.Members {
			g.Members = append(g.Members, Member{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, m.Assignment})
		}
		all[name] = g
	}
	return all, err
}

func describeShare(ctx context.Context, cl *kgo.Client, names []string) (map[string]Group, error) {
	described, err := kadm.NewClient(cl).DescribeShareGroups(ctx, names...)
	all := map[string]Group{}
	for name, d := range described {
		g := Group{Type: Share, State: d.GroupState, Assignor: d.Assignor, Err: d.Err}
		for _, m := range d.Members {
			g.Members = append(g.Members, Member{m.MemberID, nil, m.ClientID, m.ClientHost, m.Assignment})
		}
		all[name] = g
	}
	return all, err
}

// describeStreams finds the coordinators itself, because franz-go does not route this request.
func describeStreams(ctx context.Context, cl *kgo.Client, names []string) (all map[string]Group, failure error) {
	all = map[string]Group{}
	byCoordinator := map[int32][]string{}
	for name, found := range kadm.NewClient(cl).FindGroupCoordinators(ctx, names...) {
		if found.Err != nil {
			all[name] = Group{Err: found.Err}
		} else {
			byCoordinator[found.NodeID] = append(byCoordinator[found.NodeID], name)
		}
	}
	for id, names := range byCoordinator {
		resp, err := cl.Broker(int(id)).RetriableRequest(ctx, &kmsg.StreamsGroupDescribeRequest{Groups: names})
		if err != nil {
			failure = cmp.Or(failure, err)
			continue
		}
		for _, d := range resp.(*kmsg.StreamsGroupDescribeResponse).Groups {
			all[d.Group] = streamsGroup(d)
		}
	}
	return all, failure
}

// streamsGroup converts tasks to partitions: task N of a subtopology reads partition N of each of its input topics.
func streamsGroup(d kmsg.StreamsGroupDescribeResponseGroup) Group {
	inputs := map[string][]string{}
	if d.Topology != nil {
		for _, s := range d.Topology.Subtopologies {
			topics := slices.Clone(s.SourceTopics)
			for _, t := range s.RepartitionSourceTopics {
				topics = append(topics, t.Topic)
			}
			inputs[s.SubtopologyID] = topics
		}
	}
	g := Group{Type: Streams, State: d.State, Err: kerr.ErrorForCode(d.ErrorCode)}
	for _, m := range d.Members {
		var assigned kadm.TopicsSet
		for _, tasks := range m.Assignment.ActiveTasks {
			for _, topic := range inputs[tasks.SubtopologyID] {
				assigned.Add(topic, tasks.Partitions...)
			}
		}
		g.Members = append(g.Members, Member{m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned})
	}
	slices.SortFunc(g.Members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return g
}
