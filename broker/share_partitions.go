package broker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/share"
	"github.com/streambus/streambus/broker/internal/topics"
)

// openShares prepares to serve share consumers from the partitions that this broker leads.
func (c *coordination) openShares(deadLetters share.DeadLetterSink) {
	settings := &shareSettingsCache{topics: c.topics}
	var lease time.Duration
	if c.membership != nil {
		lease = share.Lease
	}
	c.shares = share.New(share.Options{Store: c.shareState, Settings: settings.of, DeadLetters: deadLetters, Tier: c.tier,
		MaxSessions: c.config.Int("group.share.max.share.sessions"), Lease: lease, Succeeded: c.succeeded, Logger: c.logger})
	c.probed.Store(c.shares)
}

// succeeded implements share.Options.Succeeded. It asks all brokers, because a reassignment may have removed an earlier
// leader from the replicas, and a fenced broker may not know that it is.
func (c *coordination) succeeded() <-chan struct{} {
	image, self := c.topics.Store().Image(), c.leaders().node
	var others []peer.Target
	for id, b := range image.Registered {
		if id != self {
			others = append(others, peer.TargetOf(b))
		}
	}
	return c.shareState.Applied(image.Index(), others, share.Lease)
}

// deadLettersInterval is how often a broker looks for dead letters that an earlier leader left unwritten. It polls,
// because that leader's last Save may arrive after the leader change.
const deadLettersInterval = 2 * time.Second

// resumeDeadLetters opens the share partitions that this broker leads and that have dead letters to write. It sends
// nothing unless a group has a dead-letter topic. The next call repeats whatever fails.
func (c *coordination) resumeDeadLetters(ctx context.Context) {
	image := c.topics.Store().Image()
	if image.Level(meta.ShareVersion) < 2 {
		return
	}
	for id, settings := range image.GroupSettings {
		if settings["errors.deadletterqueue.topic.name"] == "" {
			continue
		}
		pending, _ := c.shareState.PendingDeadLetters(ctx, id)
		for _, key := range pending {
			if t := c.topics.ByID(key.Topic); t != nil {
				if p, err := t.Partition(key.Partition); err == nil {
					_ = c.shares.Resume(key, share.Source{Topic: t.Name, Rules: &t.Rules, Partition: p})
				}
			}
		}
	}
}

// shareSettingsCache parses a share group's settings once for each version of the metadata.
type shareSettingsCache struct {
	topics *topics.Registry
	latest atomic.Pointer[parsedShareSettings]
}

type parsedShareSettings struct {
	image   *meta.Image
	byGroup sync.Map // of *config.Share; the groups without settings of their own share the key ""
}

func (c *shareSettingsCache) of(group string) *config.Share {
	image, parsed := c.topics.Store().Image(), c.latest.Load()
	if parsed == nil || parsed.image != image {
		parsed = &parsedShareSettings{image: image}
		c.latest.Store(parsed)
	}
	own := image.GroupSettings[group]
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
