package topics

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// Releases without topic defaults pinned the values that a mirror's source inherited as topic overrides, and those of a
// restored cluster's configuration files as cluster-wide settings. The metadata identifies such a topic or cluster, but
// not which of its settings were pinned. So the first change that would delete one converts all that may have been, except
// those whose deletion is harmless. Until then the metadata stays as the earlier release wrote it, for a rollback.

// pinnedByMirror are the topic settings that those releases' mirrors may have pinned.
var pinnedByMirror = []string{
	"cleanup.policy", "compression.type", "delete.retention.ms", "max.compaction.lag.ms", "max.decompressed.message.bytes",
	"max.message.bytes", "message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type",
	"min.compaction.lag.ms", "retention.bytes", "retention.ms",
}

// pinnedByRestore are the broker settings that their restores may have pinned, and whose deletion could lose data.
var pinnedByRestore = []string{
	"log.cleaner.delete.retention.ms", "log.cleaner.max.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms",
	"log.cleanup.policy", "log.message.timestamp.type", "log.retention.bytes", "log.retention.ms", minISRKey,
	"offsets.retention.minutes", "producer.id.expiration.ms", "remote.backup.retention.ms",
}

// keepsMore reports whether one value of such a setting is a higher limit than another. A negative one is no limit, and
// values that are not numbers have no order.
func keepsMore(a, b config.Value) bool { return b.Num >= 0 && (a.Num < 0 || a.Num > b.Num) }

// missingAny reports whether settings lack one of the keys.
func missingAny(settings map[string]string, keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { _, ok := settings[key]; return !ok })
}

// keepPinned adds topic defaults to next, the declared settings after changes, if those delete a pinned override or the
// evidence for it: an override of mirrorKey without a topic default.
func keepPinned(v *config.View, stored, next map[string]string, changes []config.Change) {
	overrides, defaults := meta.SplitSettings(stored)
	if missingAny(overrides, mirrorKey) || !missingAny(defaults, mirrorKey) {
		return
	}
	pinned := slices.DeleteFunc(slices.Clone(pinnedByMirror), func(key string) bool {
		return missingAny(overrides, key) || !missingAny(defaults, key) || keepsMore(v.Topic(nil, key), v.Topic(overrides, key))
	})
	if len(pinned) == 0 || !missingAny(next, append(pinned, mirrorKey)...) {
		return
	}
	for _, key := range append(pinned, mirrorKey) {
		if !slices.ContainsFunc(changes, func(c config.Change) bool { return c.Name == meta.DefaultPrefix+key }) {
			next[meta.DefaultPrefix+key] = overrides[key]
		}
	}
}

// markPinned returns the cluster-wide settings, with the pinned ones marked as restored if next lacks one of them.
func markPinned(v *config.View, i *meta.Image, next map[string]string) map[string]string {
	cluster := i.BrokerSettings[meta.EveryBroker]
	if i.Generation() == 1 || !missingAny(cluster, config.RestoredComplete) {
		return cluster
	}
	with, without := v.With(nil, cluster), v.With(nil, nil)
	pinned := slices.DeleteFunc(slices.Clone(pinnedByRestore), func(key string) bool {
		return missingAny(cluster, key) || keepsMore(without.Value(key), with.Value(key))
	})
	if !missingAny(next, pinned...) {
		return cluster
	}
	cluster = maps.Clone(cluster)
	for _, key := range pinned {
		config.SetRestored(cluster, key, cluster[key])
	}
	cluster[config.RestoredComplete] = ""
	return cluster
}

// logKept logs the settings that a change has turned into topic defaults or restored settings, which have the prefix.
func (c *Configs) logKept(before, next map[string]string, prefix string, attrs ...any) {
	for _, key := range slices.Sorted(maps.Keys(before)) {
		if missingAny(before, prefix+key) && !missingAny(next, prefix+key) {
			c.log.Info("a setting now keeps its value when it is deleted", append([]any{"setting", key, "kept_as", prefix + key}, attrs...)...)
		}
	}
}
