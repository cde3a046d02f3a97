package runner

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/rundiscovery"
	"github.com/streambus/streambus/loadscript/internal/cluster/setup"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Identity holds what tells a cluster from another at the same address, and from itself after most changes.
type Identity struct {
	ID      string
	Brokers []int32
	Config  []report.BrokerSetting // nil if the cluster does not disclose it
	APIs    []string               // "broker key version"; most upgrades change them
	Quotas  []string               // nil if the cluster does not disclose them
	Topics  []string               // the layout and settings of the given topics that exist, unless a run has created them
}

// Identify asks a cluster for its identity, without changing the cluster.
func Identify(ctx context.Context, opts Options, topics ...string) (Identity, error) {
	opts.defaults()
	client, err := kgo.NewClient(append(opts.client().Opts("admin"), kgo.RequestRetries(4))...)
	if err != nil {
		return Identity{}, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	ctx, cancel := context.WithTimeout(ctx, opts.Prepare)
	defer cancel()
	meta, err := admin.BrokerMetadata(ctx)
	if err != nil {
		return Identity{}, opts.client().Explain(opts.Prepare, err)
	}
	id := Identity{ID: meta.Cluster, Brokers: slices.Sorted(slices.Values(meta.Brokers.NodeIDs()))}
	id.Config = setup.BrokerConfig(ctx, admin, id.Brokers)
	versions, err := admin.ApiVersions(ctx)
	if err != nil {
		return Identity{}, opts.client().Explain(opts.Prepare, err)
	}
	for _, broker := range versions.Sorted() {
		if broker.Err == nil { // a broker that is down has no versions, which is a change too
			broker.EachKeySorted(func(key, _, newest int16) { id.APIs = append(id.APIs, fmt.Sprint(broker.NodeID, key, newest)) })
		}
	}
	id.Quotas = describeQuotas(ctx, admin)
	if id.Topics, err = describeTopics(ctx, admin, topics); err != nil {
		return Identity{}, opts.client().Explain(opts.Prepare, err)
	}
	return id, nil
}

func describeQuotas(ctx context.Context, admin *kadm.Client) (list []string) {
	quotas, _ := admin.DescribeClientQuotas(ctx, false, nil) // it needs DESCRIBE_CONFIGS on the cluster
	for _, q := range quotas {
		for _, v := range q.Values {
			list = append(list, fmt.Sprint(q.Entity, v))
		}
	}
	slices.Sort(list)
	return list
}

// describeTopics omits the topics that a killed run has left behind, so that they do not keep its sweep from resuming.
func describeTopics(ctx context.Context, admin *kadm.Client, names []string) (list []string, err error) {
	if len(names) == 0 {
		return nil, nil // an empty list would request all topics
	}
	details, err := admin.ListTopics(ctx, names...)
	if err != nil {
		return nil, err
	}
	runs, _ := rundiscovery.New(admin, 0).Others(ctx) // without access to the run list, no run has an entry either
	settings := setup.TopicSettings(ctx, admin, names...)
	for _, t := range details.Sorted() {
		if t.Err == nil && !slices.ContainsFunc(runs, func(r rundiscovery.Peer) bool { return r.Topics[t.Topic].Created }) {
			list = append(list, fmt.Sprint(t.Topic, len(t.Partitions), t.Partitions.NumReplicas(), settings[t.Topic]))
		}
	}
	return list, nil
}
