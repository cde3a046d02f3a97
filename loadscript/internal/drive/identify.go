package drive

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/setup"
)

// Identity holds what tells a cluster from another at the same address, and from itself after most changes.
type Identity struct {
	ID      string
	Brokers []int32
	Config  []report.BrokerSetting // nil if the cluster does not disclose it
	APIs    []string               // "broker key version"; most upgrades change them
}

// Identify asks a cluster for its identity, without changing the cluster.
func Identify(ctx context.Context, opts Options) (Identity, error) {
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
	return id, nil
}
