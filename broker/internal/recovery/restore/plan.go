// Package restore builds the data directory of a cluster's first broker, or of a standalone one, from a backup.
//
//	plan.go     Plan: choosing and checking a backup, and the metadata that results
//	origin.go   which data a backup of a restored cluster has
//	damage.go   backups with missing or corrupt objects
//	restore.go  writing the directory, and claiming the bucket
//	logs.go     one partition's log
//	offsets.go  pure: the corrections to transactions and consumer positions
//
// Only compacted topics are downloaded. Any other log starts at the end of its remote log, with nothing but the
// markers that the remote log lacks.
//
// # Invariants
//
//	V1  A restore reuses no leader epoch or producer ID of any backup in the bucket, and is a later
//	    meta.Image.Generation than all of them.
//	V2  No committed offset or share start offset is above its partition's end, and no transaction is open.
//	V3  A broker refuses the directory until it is complete and verified. An interrupted restore can be repeated.
//	V4  The claim is the only change to the bucket. A read-only restore makes none, and its broker is detached.
package restore

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/disk"
)

// Options configure a restore.
type Options struct {
	Store        bucket.Store // must set deadlines: see backup.Retrying
	Dir          string
	At           time.Time // zero means the last backup
	ReadOnly     bool      // do not claim the bucket
	Force        bool      // claim it even if its owner seems to be running
	AllowMissing bool      // restore without the objects that are missing or corrupt

	Now      func() time.Time
	FS       disk.FS
	Logger   *slog.Logger
	Parallel int // partitions at a time; 0 means one, on the caller's goroutine
	// Progress may be nil. It is called by one goroutine at a time, with amounts in bytes.
	Progress func(step string, done, total int64)
}

func (o *Options) progress(step string) func(done, total int64) {
	return func(done, total int64) {
		if o.Progress != nil {
			o.Progress(step, done, total)
		}
	}
}

// A Plan is a checked backup, and the metadata of the broker that it becomes.
type Plan struct {
	Backup *backup.Backup
	Image  *meta.Image
	// Pinned are settings from the lost brokers' configuration files, which become restored settings (config.RestoredPrefix).
	Pinned  map[string]string
	Static  []string         // those that cannot, as key=value; none of them expires anything that is restored
	Missing []*backup.Defect // only with AllowMissing
	Earlier *Earlier         // nil unless the backup is of a restored cluster

	claim     *backup.Claim   // nil if read-only
	protector format.BackupID // must still exist after the claim
	settings  *config.View
}

// NewPlan changes nothing. resumed is as for backup.Survey. Errors: backup.ErrRefused, the store's.
func NewPlan(ctx context.Context, o Options, resumed string) (*Plan, error) {
	listed, err := backup.List(ctx, o.Store)
	if err != nil {
		return nil, err
	}
	id, err := backup.Choose(listed, o.At)
	if err != nil {
		return nil, err
	}
	used, err := backup.Survey(ctx, o.Store, listed, o.Now(), o.Force || o.ReadOnly, resumed)
	if err != nil {
		return nil, err
	}
	p := &Plan{Pinned: map[string]string{}}
	if p.Backup, err = backup.Read(ctx, o.Store, id); err != nil {
		return nil, fmt.Errorf("%w; --at TIME selects an earlier backup", err)
	}
	if !o.ReadOnly {
		if p.protector, err = backup.Protector(ctx, o.Store, listed, id); err != nil {
			return nil, fmt.Errorf("%w. Select another backup with --at TIME; or stop the former owner, restore with --read-only, "+
				"start the broker and run `streambus bucket claim --force`", err)
		}
	}
	used.Add(p.Backup.Image)
	cluster, err := p.pinSettings()
	if err != nil {
		return nil, err
	}
	if p.Earlier, err = earlierRestore(ctx, o.Store, listed, p.Backup); err != nil {
		return nil, err
	}
	changes, err := p.check(ctx, &o)
	if err != nil {
		return nil, err
	}
	changes = append(changes, p.keepShape(cluster)...)
	for _, id := range p.Backup.Image.DemotedBrokers() { // a demotion was about the old machine
		changes = append(changes, p.Backup.Image.SetDemotion(id, meta.NotDemoted)...)
	}
	changes = append(changes, p.Backup.Image.SetEmptied(nil)...)
	state := meta.Backup{Number: id.Number, Nonce: id.Nonce, First: id.Number, Time: id.Time, Detached: true}
	if !o.ReadOnly {
		p.claim = new(backup.NewClaim(state, listed, o.Now()))
		state, p.claim.Origin = p.claim.State, new(p.origin())
	}
	p.Image, err = p.Backup.Image.AsStandalone(meta.Restored{
		Epoch: int64(used.Epoch) + backup.LostEpochs, Without: topics.TransactionsTopic,
		Changes: append(changes,
			meta.AllocateProducerIDs(used.ProducerID+backup.LostProducerIDs), meta.SetBackup(state), meta.SetClusterSettings(cluster)),
	})
	return p, err
}

// Brokers returns the size of the old cluster, or the size that it was growing back to.
func (p *Plan) Brokers() int {
	return max(len(p.Backup.Image.Registered), decisions.RestoredBrokers(p.Backup.Image), 1)
}

// formerFactor is Brokers for a topic's replication factor.
func formerFactor(t *meta.Topic) int {
	factor := max(decisions.RestoredFactor(t), 1)
	for _, at := range t.Replicas.All() {
		factor = max(factor, at.Factor())
	}
	return factor
}

// keepShape records the size of the old cluster and its replication factors, for the controller to return to. The replica
// assignments are lost, so the pins that they have caused end.
func (p *Plan) keepShape(cluster map[string]string) (changes []meta.Change) {
	if n := p.Brokers(); n > 1 {
		config.SetRestored(cluster, decisions.RestoredBrokersKey, strconv.Itoa(n))
	}
	for t := range p.Backup.Image.Topics.Values() {
		settings := t.Settings
		if overrides, _ := meta.SplitSettings(settings); overrides[decisions.BalanceKey] == "" && decisions.Pinned(t) {
			settings = meta.WithoutSetting(settings, decisions.BalanceKey)
		}
		if factor := formerFactor(t); factor > 1 {
			settings = meta.WithDefault(settings, decisions.RestoredFactorKey, strconv.Itoa(factor))
		}
		if !maps.Equal(settings, t.Settings) && t.Name != topics.TransactionsTopic {
			changes = append(changes, meta.SetTopicSettings(t.ID, settings))
		}
	}
	return changes
}

// pinSettings returns the cluster-wide settings. Without the backup's defaults, a broker that is started without its old
// configuration file would delete records that the old cluster kept.
func (p *Plan) pinSettings() (map[string]string, error) {
	cluster := map[string]string{}
	maps.Copy(cluster, p.Backup.Image.BrokerSettings[meta.EveryBroker])
	if p.Backup.Image.Generation() == 1 { // otherwise an earlier restore may have left unmarked settings
		cluster[config.RestoredComplete] = ""
	}
	for _, carried := range []map[string]string{p.Backup.Defaults, p.Backup.Static} {
		for key, value := range carried {
			_, set := cluster[key]
			switch d := config.Find(key); {
			case d != nil && !d.Dynamic: // in this release, which may not have written the backup
				p.Static = append(p.Static, key+"="+value)
			case !set:
				config.SetRestored(cluster, key, value)
				p.Pinned[key] = value
			}
		}
	}
	slices.Sort(p.Static)
	defaults, err := config.Load(config.Sources{Set: p.Static}) // the claim passes them on
	if err != nil {
		return nil, err
	}
	live := config.NewLive(defaults)
	live.Set(nil, cluster)
	p.settings = live.View()
	return cluster, nil
}

// Claim makes the planned broker the bucket's owner, unless the restore is read-only.
func (p *Plan) Claim(ctx context.Context, s bucket.Store) error {
	if p.claim == nil {
		return nil
	}
	return p.claim.Write(ctx, s, p.Image, p.settings, func(id format.BackupID) bool { return id == p.protector })
}

func (p *Plan) compacted(t *meta.Topic) bool {
	return slices.Contains(p.settings.Topic(t.Settings, "cleanup.policy").Items, "compact")
}

// Topic sums up a restored topic.
type Topic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Offsets    int64  `json:"offsets"`
	Bytes      int64  `json:"bytes"`
	Location   string `json:"location"` // bucket, local (compacted), or none (not tiered)
	// The replication factor in the old cluster. The topic gets it back as brokers join.
	FormerReplicas int `json:"former_replicas"`
}

// Topics lists the restored topics by name.
func (p *Plan) Topics() (all []Topic) {
	for t := range p.Image.Topics.Values() {
		row := Topic{Topic: t.Name, Partitions: t.Partitions, Location: "bucket", FormerReplicas: formerFactor(p.Backup.Image.ByID.Get(t.ID))}
		if t.Settings["remote.storage.enable"] != "" && !p.settings.Topic(t.Settings, "remote.storage.enable").On {
			row.Location = "none"
		} else if p.compacted(t) {
			row.Location = "local"
		}
		for n := range int32(t.Partitions) {
			at, _ := p.Image.Tiers.Pointer(t.ID, n)
			if row.Location == "local" {
				at, _ = p.Backup.Image.Tiers.Pointer(t.ID, n)
			}
			row.Offsets, row.Bytes = row.Offsets+int64(at.End-at.Start), row.Bytes+at.Bytes
		}
		all = append(all, row)
	}
	slices.SortFunc(all, func(a, b Topic) int { return strings.Compare(a.Topic, b.Topic) })
	return all
}
