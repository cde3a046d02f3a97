package broker

import (
	"context"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/replicas/verify"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// attachMetrics adds the metrics of a broker that serves clients.
func (b *Broker) attachMetrics() {
	c, endpoints := b.o.Config, b.listeners.endpoints()
	b.metrics.Attach(&metrics.Sources{
		NodeID: int32(c.Int("node.id")), Address: endpoints[b.listeners.configured[0].Name].String(),
		Capacity: b.capacity, MaxReplicas: b.maxReplicas, Image: b.topics.Store().Image, State: b.state,
		Engine: b.engine, Topics: b.topics.Catalog, Groups: b.coordinators.Groups, Listen: b.server, Requests: b.handlers.Requests,
		Certificates: b.listeners.certificateMetrics, Audit: b.audit, Schemas: b.schemaMetrics, Shares: b.coordinators.Shares,
		Cluster: b.membership.metricsSource(b.topics.Live(), b.verifier), Responses: b.handlers.Memory, Tier: b.tiering.manager, Backups: b.backups.Metrics,
		DiskUsage: b.health.Usage, DeadLetterFaults: b.coordinators.DeadLetterFaults, SigningKeys: b.authn.keyMetrics,
	})
}

// metricsSource returns the source of cluster metrics, or nil on a standalone broker.
func (o *membership) metricsSource(live *config.Live, v *verify.Verifier) *metrics.Cluster {
	if o == nil {
		return nil
	}
	s := o.store
	return &metrics.Cluster{
		Image: s.Image, IsController: s.IsController, Received: o.followers.Received, HighWatermarks: o.highWatermarks,
		Autopilot: o.cluster.Controller.Autopilot,
		Verification: func() metrics.Verification {
			s := v.Stats()
			return metrics.Verification{Divergent: len(s.Divergent), Results: s.Results, ReadBytes: s.ReadBytes}
		},
		Unreachable:   o.cluster.Lifecycle.Unreachable,
		HasController: func() bool { return o.cluster.Peers.ControllerID() != meta.NoBroker },
		Redundancy:    func(i *meta.Image) decisions.Redundancy { return topics.Redundancy(live.View(), i) },
	}
}

// listOffsetsVersion is the version of ListOffsets that brokers send to each other.
const listOffsetsVersion = 7

// highWatermarks implements metrics.Cluster.HighWatermarks. Any error makes a watermark unknown.
func (o *membership) highWatermarks(ctx context.Context, leader int32, of []group.TopicPartition) []batch.Offset {
	target := transport.TargetOf(o.store.Image().Registered[leader])
	var resp wire.ListOffsetsResponse
	if target.Address == "" || o.calls.RoundTrip(ctx, target, highWatermarksRequest(of), listOffsetsVersion, &resp) != nil {
		return nil
	}
	found := make(map[group.TopicPartition]batch.Offset, len(of))
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == wire.CodeNone {
				found[group.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}] = batch.Offset(p.Offset)
			}
		}
	}
	all := make([]batch.Offset, len(of))
	for i, at := range of {
		end, ok := found[at]
		all[i] = end
		if !ok {
			all[i] = batch.NoOffset
		}
	}
	return all
}

// highWatermarksRequest builds the request for partitions that are sorted by topic.
func highWatermarksRequest(of []group.TopicPartition) *wire.ListOffsetsRequest {
	r := &wire.ListOffsetsRequest{ReplicaID: -1}
	for _, at := range of {
		if n := len(r.Topics); n == 0 || r.Topics[n-1].Name != at.Topic {
			r.Topics = append(r.Topics, wire.ListOffsetsRequestTopic{Name: at.Topic})
		}
		last := &r.Topics[len(r.Topics)-1]
		last.Partitions = append(last.Partitions, wire.ListOffsetsRequestPartition{PartitionIndex: at.Partition,
			CurrentLeaderEpoch: -1, Timestamp: -1})
	}
	return r
}
