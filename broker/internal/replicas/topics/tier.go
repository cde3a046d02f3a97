package topics

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/reconcile"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// Tier holds a topic's settings for tiered storage. It is zero if the topic is not tiered.
type Tier struct {
	Enabled      bool
	CopyDisabled bool // nothing more is uploaded (KIP-950)
	Compact      bool // the local log is complete, and the bucket is its backup
	// MaxCompactionLag is as in engine.LogOptions. It also limits how long the bucket keeps what compaction has removed.
	MaxCompactionLag time.Duration
	// The total retention, as in engine.LogOptions. The engine applies only the local one.
	RetentionBytes int64
	RetentionTime  time.Duration
	// The local retention, likewise.
	LocalBytes int64
	LocalTime  time.Duration
}

// tierOf returns a topic's Tier, and changes its log options accordingly. Until the cluster has enabled tiered storage
// no pointer can be committed, so the engine keeps applying the total retention.
func tierOf(v *config.View, i *meta.Image, t *meta.Topic, o *engine.LogOptions) Tier {
	remote := v.RemoteTopic(t.Settings)
	// The transaction log is never uploaded, because a restore ends all transactions.
	if !i.Tiered() || !remote.Enabled || t.Name == TransactionsTopic {
		return Tier{}
	}
	tier := Tier{Enabled: true, CopyDisabled: remote.CopyDisabled, Compact: o.Compact, MaxCompactionLag: o.MaxCompactionLag,
		RetentionBytes: o.RetentionBytes, RetentionTime: o.RetentionTime}
	o.Tiered, o.RetentionBytes, o.RetentionTime = true, 0, 0
	if o.Compact {
		return tier
	}
	if n := remote.LocalRetentionBytes; n >= 0 {
		o.RetentionBytes = max(n, 1) // the engine reads 0 as unlimited
	}
	if ms := remote.LocalRetentionMs; ms >= 0 {
		o.RetentionTime = limit(ms)
	}
	tier.LocalBytes, tier.LocalTime = o.RetentionBytes, o.RetentionTime
	return tier
}

// checkTierChange returns why a topic's settings cannot become next while it has records in the bucket, or "".
func (c *Configs) checkTierChange(v *config.View, i *meta.Image, t *Topic, next map[string]string) (fault string) {
	ctx, cancel := context.WithTimeout(context.Background(), leaderOffsetsTimeout)
	defer cancel()
	remote := v.RemoteTopic(next)
	enabled := remote.Enabled
	compact := slices.Contains(v.Topic(next, "cleanup.policy").Items, "compact")
	for n := range t.Partitions {
		at, ok := i.Tiers.Pointer(t.ID, int32(n))
		switch {
		case !ok:
		case !t.Tier.Enabled && enabled:
			return "the topic's remote records are still being deleted; try again in a few seconds"
		case t.Tier.Enabled && !enabled && at.HasManifest() && !remote.DeleteOnDisable:
			return "remote.storage.enable=false deletes the topic's records in the bucket, so it needs " +
				"remote.log.delete.on.disable=true; to keep them readable and stop uploading, set remote.log.copy.disable=true"
		case t.Tier.Enabled && enabled && compact && !t.Tier.Compact && at.Start < at.End:
			if start, _, err := c.leaderOffsets(ctx, t.ID, int32(n)); err != nil {
				return fmt.Sprintf("cannot ask the leader of partition %d whether its log is complete on local disk: %v", n, err)
			} else if start > at.Start {
				return fmt.Sprintf("a compacted topic must be complete on local disk, and partition %d has records only in the "+
					"bucket; delete its old records first, or copy it to a new topic", n)
			}
		}
	}
	return ""
}

// leaderOffsetsTimeout limits how long checkTierChange waits for other brokers, in total.
const leaderOffsetsTimeout = 5 * time.Second

// LeaderOffsets returns the local start and the last stable offset of a partition's leader, which may be another broker.
// A new leader whose high watermark may still lack acknowledged records returns its log end offset instead.
func (m *Manager) LeaderOffsets(ctx context.Context, topic meta.UUID, n int32) (start, stable batch.Offset, err error) {
	return m.Configs.leaderOffsets(ctx, topic, n)
}

func (c *Configs) leaderOffsets(ctx context.Context, topic meta.UUID, n int32) (start, stable batch.Offset, err error) {
	start, stable, err = c.catalog.LocalOffsets(topic, n)
	if t := c.store.Image().ByID.Get(topic); err != nil && t != nil && int(n) < t.Replicas.Len() && c.askOffsets != nil {
		return c.askOffsets(ctx, t.Replicas.At(int(n)).Leader, topic, n)
	}
	return start, stable, err
}

// LocalOffsets is Manager.LeaderOffsets on the leader. Errors: ErrNoTopic, and those of Topic.Partition.
func (c *Catalog) LocalOffsets(topic meta.UUID, n int32) (start, stable batch.Offset, err error) {
	t := c.ByID(topic)
	if t == nil {
		return 0, 0, ErrNoTopic
	}
	p, err := t.Partition(n)
	if err != nil {
		return 0, 0, err
	} else if !p.Role().Leads() {
		return 0, 0, partition.ErrNotLeader
	}
	if !(partition.Leader{Partition: p}).Settled() {
		return p.Start(), p.Log().EndOffset(), nil
	}
	_, stable = p.Ends()
	return p.Start(), stable, nil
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
		if fault := c.checkTierChange(after, i, t, t.Settings); fault != "" {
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
// downloaded instead. i is the image that made this broker the leader. The argument was is the error of the previous
// call. Errors: a *partition.Refill, reconcile.ErrBehindBucket, the engine's.
func alignWithTier(e *engine.Engine, p *partition.Partition, i *meta.Image, t *Topic, n int, was error, log *slog.Logger) error {
	at, ok := i.Tiers.Pointer(t.ID, int32(n))
	if !ok || !t.Tier.Enabled {
		return nil
	}

	// A compacted log that is behind the bucket is downloaded, at most once in each leader epoch.
	if t.Tier.Compact {
		epoch := decisions.LeaderEpoch(i, t.Topic, int32(n))
		r, ok := errors.AsType[*partition.Refill](was)
		ok = ok && r.Epoch == epoch
		if ok && !r.Done() {
			return r
		}
		if behind, err := behindTier(p, at); err != nil {
			return err
		} else if behind && !ok {
			log.Warn("the new leader's compacted log lacks uploaded records; the partition is offline until they are downloaded",
				"partition", p.Log().Name(), "end_offset", p.Log().EndOffset(), "remote_end_offset", at.End)
			return partition.NewRefill(p, epoch, func() error { return copyBeforeDownload(e, p, log) })
		}
		// The local log takes precedence over the bucket, so it only has to reach the log start offset.
		at.End, at.LastEpoch = at.Start, batch.NoEpoch
	}

	if extends, err := p.Extends(at.End, at.LastEpoch); extends || err != nil {
		return err
	}
	if p.Start() < p.Log().EndOffset() {
		return reconcile.ErrBehindBucket
	}
	log.Warn("the new leader lacks uploaded records; restarting its log at the end of the remote log", "partition", p.Log().Name(),
		"start_offset", p.Start(), "end_offset", p.Log().EndOffset(), "remote_end_offset", at.End)
	return p.RestartAt(at.End)
}

// holdTxns makes a new leader hold back transactions if its log may lack the markers of uploaded ones, until package tier
// has appended them. Only decided transactions are uploaded, so one that is open below the end of the upload has lost its
// marker. A log that an unclean election has restarted there cannot tell.
func holdTxns(p *partition.Partition, i *meta.Image, t *Topic, n int, log *slog.Logger) {
	at, _ := i.Tiers.Pointer(t.ID, int32(n))
	epoch := decisions.LeaderEpoch(i, t.Topic, int32(n))
	hold := t.Tier.Enabled && at.HasManifest() && !i.Tiers.Backup.Detached &&
		((p.Start() >= at.End && decisions.LastUnclean(epoch) > at.Manifest.Epoch) ||
			slices.ContainsFunc(p.Log().Producers(), func(s engine.ProducerState) bool {
				return s.TxnStart != batch.NoOffset && s.TxnStart < at.End
			}))
	p.HoldTxns(hold, epoch)
	if hold {
		log.Info("the new leader may lack transaction markers; transactions wait until it has read its manifest from the bucket",
			"partition", p.Log().Name())
	}
}

// behindTier reports whether the bucket has more of a compacted log than a replica. One with a later leader epoch has
// been chosen over the bucket before, and has records of its own.
func behindTier(p *partition.Partition, at meta.Pointer) (bool, error) {
	start, end := p.Start(), p.Log().EndOffset()
	if !at.HasManifest() || at.Start == at.End {
		return false, nil
	} else if start == end {
		return start > at.Start || end < at.End, nil
	} else if _, epochEnd, ok := p.Log().EpochEnd(at.LastEpoch); ok && epochEnd < end {
		return false, nil
	}
	extends, err := p.Extends(at.End, at.LastEpoch)
	return !extends, err
}

// Refill returns the download that partition n waits for, or nil.
func (t *Topic) Refill(n int) *partition.Refill {
	r, _ := t.slots[n].err.(*partition.Refill)
	return r
}

// Refilled brings a topic's replicas online whose Refill is done. Errors: the context's.
func (m *Manager) Refilled(ctx context.Context, id meta.UUID) error {
	// In a cluster, the reconciler retries offline replicas by itself.
	if m.reconciler != nil {
		return nil
	}
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	if old := m.ByID(id); old != nil {
		t := *old
		t.slots = slices.Clone(t.slots)
		for n := range t.slots {
			if refill := t.Refill(n); refill != nil && refill.Done() {
				t.slots[n].err = nil
			}
		}
		m.replace(&t)
		m.notify(Event{Kind: Changed, Topic: &t})
	}
	return nil
}

// AdvanceStart commits a higher log start offset of a tiered partition, and returns when the local metadata has it.
type AdvanceStart func(ctx context.Context, at meta.TierKey, epoch batch.Epoch, start batch.Offset) error

// SetAdvanceStart sets the function by which DeleteRecords trims a tiered partition. Call it before serving.
func (m *Manager) SetAdvanceStart(f AdvanceStart) { m.advanceStart = f }

// deleteTiered is DeleteRecords for a tiered partition. The start is in the metadata, so it need not wait for replicas.
func (m *Manager) deleteTiered(ctx context.Context, at meta.TierKey, p *partition.Partition, to batch.Offset) (low int64, err error) {
	if role := p.Role(); to > p.LogStart() {
		if !role.Leads() {
			return -1, partition.ErrNotLeader
		}
		if err := m.advanceStart(ctx, at, role.Epoch, to); err != nil {
			return -1, err
		}
	}
	return int64(p.LogStart()), p.Trim(to)
}

// RefreshTiers applies the cluster's enabling of tiered storage to all topics. Errors: the context's, the disk's.
func (m *Manager) RefreshTiers(ctx context.Context) error {
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	return m.Configs.refresh(m.All())
}
