package coordination

import (
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// OpenShares prepares to serve share consumers from the partitions that this broker leads.
func (c *Coordinators) OpenShares(deadLetters share.DeadLetterSink) {
	settings := &shareSettingsCache{topics: c.Topics}
	c.Shares = share.New(share.Options{Store: c.shareState, Settings: settings.of, DeadLetters: deadLetters, Tier: c.Tier,
		MaxSessions: c.Config.Int("group.share.max.share.sessions"), Lease: c.waits.lease, Succeeded: c.succeeded, Clock: c.Clock, ClockLead: c.ClockLead, Logger: c.Logger})
}

// succeeded implements share.Options.Succeeded. It asks all brokers, because a reassignment may have removed an earlier
// leader from the replicas, and a fenced broker may not know that it is.
func (c *Coordinators) succeeded() <-chan struct{} {
	image, self := c.Topics.Store().Image(), c.leaders.Node
	var others []transport.Target
	for id, b := range image.Registered {
		if id != self {
			others = append(others, transport.TargetOf(b))
		}
	}
	return c.shareState.Applied(image.Index(), others, share.Lease)
}

// shareSettingsCache parses a share group's settings once for each version of the metadata.
type shareSettingsCache struct {
	topics *topics.Manager
	latest atomic.Pointer[parsedShareSettings]
}

type parsedShareSettings struct {
	image   *meta.Image
	byGroup sync.Map // of *config.Share; the groups without settings of their own share the key ""
}

func (c *shareSettingsCache) current() *parsedShareSettings {
	image, parsed := c.topics.Store().Image(), c.latest.Load()
	if parsed == nil || parsed.image != image {
		parsed = &parsedShareSettings{image: image}
		c.latest.Store(parsed)
	}
	return parsed
}

func (c *shareSettingsCache) of(group string) *config.Share {
	parsed := c.current()
	own := parsed.image.GroupSettings.Get(group)
	if len(own) == 0 {
		group = ""
	}
	s, ok := parsed.byGroup.Load(group)
	if !ok {
		fresh := c.topics.Live().View().Share(own)
		s, _ = parsed.byGroup.LoadOrStore(group, &fresh)
	}
	return s.(*config.Share)
}
