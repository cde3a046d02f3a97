package coordination

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	groupshare "github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
)

// deadLettersInterval is how often a broker checks the groups that have a dead-letter topic. It polls, because an earlier
// leader's last Save may arrive after the leader change, and a topic or a subscription may change at any time.
const deadLettersInterval = 2 * time.Second

// deadLetterMonitor looks after the share groups that have a dead-letter topic. It does nothing without any.
type deadLetterMonitor struct {
	*Coordinators
	reasons atomic.Pointer[map[string]string] // for faults
}

// round resumes pending dead letters, and logs each change of a fault in the groups that this broker coordinates.
func (m *deadLetterMonitor) round(ctx context.Context) {
	image, v := m.Topics.Store().Image(), m.Topics.Live().View()
	before, reasons := m.faults(), map[string]string{}
	for id, own := range image.GroupSettings.All() {
		if own[topics.DeadLetterTopic] == "" {
			continue
		}
		if image.Level(meta.ShareVersion) >= 2 {
			m.resume(ctx, id)
		}
		local, err := m.Groups.TryGet(id) // there is none before __consumer_offsets exists
		if errors.Is(err, coordinators.ErrLoading) || !m.leaders.Coordinator(topics.OffsetsTopic, id).Local {
			continue // another broker or a later round reports it
		}
		s := v.Share(own)
		reason, advice := topics.DeadLetterFault(v, image, s, err == nil && consumesDeadLetters(local.Shares, id, image, s))
		if reason != "" {
			reasons[id] = reason
		}
		switch log := m.Logger.With("group", id, "dead_letter_topic", s.DeadLetterTopic); reason {
		case before[id]:
		case "":
			log.Info("a share group's dead-letter topic is no longer misconfigured")
		default:
			log.Warn("a share group's dead-letter topic is misconfigured", "reason", reason, "advice", advice)
		}
	}
	m.reasons.Store(&reasons)
}

// faults returns the reason of topics.DeadLetterFault for each group that had one in the last round. The map is immutable.
func (m *deadLetterMonitor) faults() map[string]string {
	if reasons := m.reasons.Load(); reasons != nil {
		return *reasons
	}
	return nil
}

// consumesDeadLetters reports whether a group has a position in its own dead-letter topic.
func consumesDeadLetters(shares group.Shares, id string, image *meta.Image, s config.Share) bool {
	t := image.Topics.Get(s.DeadLetterTopic)
	offsets, _ := shares.Offsets(id) // the group need not exist yet
	return t != nil && slices.ContainsFunc(offsets, func(o groupshare.Offset) bool { return o.Topic == t.ID })
}

// resume opens a group's share partitions that this broker leads and that have dead letters to write, which an earlier
// leader may have left. The next round repeats whatever fails.
func (m *deadLetterMonitor) resume(ctx context.Context, id string) {
	pending, _ := m.shareState.PendingDeadLetters(ctx, id)
	for _, key := range pending {
		if t := m.Topics.ByID(key.Topic); t != nil {
			if p, err := t.Partition(key.Partition); err == nil {
				_ = m.Shares.Resume(key, share.Source{Topic: t.Name, Rules: &t.Rules, Partition: p})
			}
		}
	}
}
