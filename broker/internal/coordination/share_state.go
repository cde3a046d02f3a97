package coordination

import (
	"context"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/share/remote"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// openShareState connects this broker's share partitions with the group coordinators, and lets other brokers' reach
// those on this broker.
func (c *Coordinators) openShareState() {
	c.ShareServer = remote.Server{Groups: c.Groups, Probe: c.answerProbes}
	c.shareState = remote.New(remote.Options{Local: c.ShareServer,
		Locate: func(id string) dispatch.Location { return c.leaders.Coordinator(topics.OffsetsTopic, id) },
		Call: func(ctx context.Context, to transport.Target, call int8, body []byte) ([]byte, error) {
			return c.Peers.Call(ctx, to, &wire.PeerRequest{ClusterID: wire.UUID(c.Topics.Store().Image().ClusterID), Call: call, Body: body})
		}})
}

// preferredLeaders implements group.Limits.Brokers.
func (c *Coordinators) preferredLeaders(id consumer.ID) (all []int32) {
	if t := c.Topics.Store().Image().ByID.Get(id); t != nil {
		for _, r := range t.Replicas.All() {
			all = append(all, r.Brokers[0])
		}
	}
	return all
}

func (c *Coordinators) shareSettings(id string) group.Settings {
	s := c.Topics.Live().View().Share(c.Topics.Store().Image().GroupSettings.Get(id))
	return group.Settings{Session: s.Session, Heartbeat: s.Heartbeat}
}
