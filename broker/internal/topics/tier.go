package topics

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Tier holds a topic's settings for tiered storage. It is zero if the topic is not tiered.
type Tier struct {
	Enabled      bool
	CopyDisabled bool // nothing more is uploaded (KIP-950)
	Compact      bool // the local log is complete, and the bucket is its backup
	// The total retention, as in engine.LogOptions. The engine applies only the local one.
	RetentionBytes int64
	RetentionTime  time.Duration
}

// tierOf returns a topic's Tier, and changes its log options accordingly. Until the cluster has enabled tiered storage
// no pointer can be committed, so the engine keeps applying the total retention.
func tierOf(v *config.View, i *meta.Image, t *meta.Topic, o *engine.LogOptions) Tier {
	remote := v.RemoteTopic(t.Settings)
	if !i.Tiered() || !remote.Enabled || t.Name == TransactionsTopic { // a restore ends all transactions
		return Tier{}
	}
	tier := Tier{Enabled: true, CopyDisabled: remote.CopyDisabled, Compact: o.Compact,
		RetentionBytes: o.RetentionBytes, RetentionTime: o.RetentionTime}
	o.Tiered, o.RetentionBytes, o.RetentionTime = true, 0, 0
	if o.Compact {
		return tier
	}
	if n := remote.LocalRetentionBytes; n >= 0 {
		o.RetentionBytes = max(n, 1) // the engine reads 0 as unlimited
	}
	if ms := remote.LocalRetentionMs; ms >= 0 {
		o.RetentionTime = duration(max(ms, 1))
	}
	return tier
}

// checkTierChange returns why a topic's settings cannot become next while it has records in the bucket, or "".
func checkTierChange(v *config.View, i *meta.Image, t *Topic, next map[string]string) (fault string) {
	remote := v.RemoteTopic(next)
	enabled := remote.Enabled
	compact := slices.Contains(v.Topic(next, "cleanup.policy").Items, "compact")
	for n := range t.Partitions {
		at, ok := i.Tiers.Pointer(t.ID, int32(n))
		switch p, _ := t.Local(n); {
		case !ok:
		case !t.Tier.Enabled && enabled:
			return "the topic's remote records are still being deleted; try again in a few seconds"
		case t.Tier.Enabled && !enabled && at.HasManifest() && !remote.DeleteOnDisable:
			return "remote.storage.enable=false deletes the topic's records in the bucket, so it needs " +
				"remote.log.delete.on.disable=true; to keep them readable and stop uploading, set remote.log.copy.disable=true"
		case t.Tier.Enabled && enabled && compact && !t.Tier.Compact && at.Start < at.End && (p == nil || p.Start() > at.Start):
			return fmt.Sprintf("a compacted topic must be complete on local disk, and partition %d may have records only in the "+
				"bucket; delete its old records first, or copy it to a new topic", n)
		}
	}
	return ""
}

// checkDefaultPolicy applies checkTierChange to the topics that inherit log.cleanup.policy, if a broker's effective
// value differs between two views.
func (c *Configs) checkDefaultPolicy(before, after *config.View, i *meta.Image) (fault string) {
	const key = "log.cleanup.policy"
	if slices.Equal(before.Value(key).Items, after.Value(key).Items) {
		return ""
	}
	for _, t := range c.catalog.All() {
		if !t.Tier.Enabled {
			continue
		}
		if fault := checkTierChange(after, i, t, t.Settings); fault != "" {
			return fmt.Sprintf("topic %q inherits %s: %s", t.Name, key, fault)
		}
	}
	return ""
}

// attachTier connects a partition that was just opened to its pointer.
func attachTier(p *partition.Partition, s *meta.Store, t *Topic, n int) {
	id := t.ID
	p.SetRemoteStart(func() (batch.Offset, bool) {
		at, ok := s.Image().Tiers.Pointer(id, int32(n))
		return at.Start, ok
	})
}

// alignWithTier restarts a new leader's log at the end of the bucket's history unless it continues that history, as
// after an unclean election or the loss of unflushed records. So an offset never has two batches. A compacted log is
// uploaded again instead. i is the image that made this broker the leader. Errors: the engine's.
func alignWithTier(p *partition.Partition, i *meta.Image, t *Topic, n int, log *slog.Logger) error {
	at, ok := i.Tiers.Pointer(t.ID, int32(n))
	if !ok || !t.Tier.Enabled {
		return nil
	}
	if t.Tier.Compact { // it must only reach the log start offset
		at.End, at.LastEpoch = at.Start, batch.NoEpoch
	}
	if extends, err := p.Extends(at.End, at.LastEpoch); extends || err != nil {
		return err
	}
	log.Warn("the new leader lacks uploaded records; restarting its log at the end of the remote log", "partition", p.Log().Name(),
		"start_offset", p.Start(), "end_offset", p.Log().EndOffset(), "remote_end_offset", at.End)
	return p.RestartAt(at.End)
}

// AdvanceStart commits a higher log start offset of a tiered partition, and returns when the local metadata has it.
type AdvanceStart func(ctx context.Context, at meta.TierKey, epoch batch.Epoch, start batch.Offset) error

// SetAdvanceStart gives DeleteRecords its way to tiered storage. Call it before serving.
func (r *Registry) SetAdvanceStart(f AdvanceStart) { r.advanceStart = f }

// deleteTiered is DeleteRecords for a tiered partition. The start is in the metadata, so it need not wait for replicas.
func (r *Registry) deleteTiered(ctx context.Context, at meta.TierKey, p *partition.Partition, to batch.Offset) (low int64, err error) {
	if role := p.Role(); to > p.LogStart() {
		if !role.Leads() {
			return -1, partition.ErrNotLeader
		}
		if err := r.advanceStart(ctx, at, role.Epoch, to); err != nil {
			return -1, err
		}
	}
	return int64(p.LogStart()), p.Trim(to)
}

// RefreshTiers applies the cluster's enabling of tiered storage to all topics. Errors: the context's, the disk's.
func (r *Registry) RefreshTiers(ctx context.Context) error {
	if err := r.lock(ctx); err != nil {
		return err
	}
	defer r.unlock()
	return r.Configs.refresh(r.All())
}
