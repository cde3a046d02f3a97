package broker

import (
	"context"

	"github.com/streambus/streambus/broker/internal/cluster/dispatch"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/share/remote"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// openShareState connects this broker's share partitions with the group coordinators, and lets other brokers' reach
// those on this broker.
func (c *coordination) openShareState() {
	c.shareServer = remote.Server{Groups: c.groups, Probe: c.answerProbes}
	c.shareState = remote.New(remote.Options{Local: c.shareServer,
		Locate: func(id string) dispatch.Location { return c.leaders.Coordinator(topics.OffsetsTopic, id) },
		Call: func(ctx context.Context, to transport.Target, call int8, body []byte) ([]byte, error) {
			return c.peers.Call(ctx, to, &wire.PeerRequest{ClusterID: wire.UUID(c.topics.Store().Image().ClusterID), Call: call, Body: body})
		}})
}

// serveShares implements cluster.Options.Shares.
func (o *membership) serveShares(ctx context.Context, call int8, body []byte) ([]byte, error) {
	if s := o.shares.Load(); s != nil {
		return s.Handle(ctx, call, body)
	}
	return nil, coordinators.ErrLoading
}

// preferredLeaders implements group.Limits.Brokers.
func (c *coordination) preferredLeaders(id consumer.ID) (all []int32) {
	if t := c.topics.Store().Image().ByID.Get(id); t != nil {
		for _, r := range t.Replicas.All() {
			all = append(all, r.Brokers[0])
		}
	}
	return all
}

func (c *coordination) shareSettings(id string) group.Settings {
	s := c.topics.Live().View().Share(c.topics.Store().Image().GroupSettings.Get(id))
	return group.Settings{Session: s.Session, Heartbeat: s.Heartbeat}
}
