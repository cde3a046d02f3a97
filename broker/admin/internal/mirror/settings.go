package mirror

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

// mirrorEnable marks a mirror topic. The broker refuses producers until it is false.
const mirrorEnable = "mirror.enable"

// setting is the effective value of a topic setting.
type setting struct {
	value    string
	override bool // set on the topic, not inherited from the broker
}

type settings map[string]setting

func (s settings) mirrored() bool { return s[mirrorEnable].value == "true" }

// cutOver tells a former mirror topic from one that never was: only the former has the override.
func (s settings) cutOver() bool { return s[mirrorEnable].override && !s.mirrored() }

// deleteRetention returns for how long a source keeps tombstones and markers, or 0 if it does not tell.
func (s settings) deleteRetention() time.Duration {
	ms, _ := strconv.ParseInt(s["delete.retention.ms"].value, 10, 64)
	return time.Duration(min(max(ms, 0), math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
}

// visibleSettings decide what a topic keeps or accepts. Their effective values must be equal on both clusters.
var visibleSettings = []string{
	"cleanup.policy", "compression.type", "delete.retention.ms", "max.compaction.lag.ms", "max.decompressed.message.bytes",
	"max.message.bytes", "message.timestamp.after.max.ms", "message.timestamp.before.max.ms", "message.timestamp.type",
	"min.compaction.lag.ms", "retention.bytes", "retention.ms",
}

// timestampDifference is the predecessor of message.timestamp.before.max.ms and message.timestamp.after.max.ms.
const timestampDifference = "message.timestamp.difference.max.ms"

// clusterSpecific reports whether a setting refers to the brokers or the storage of its own cluster.
func clusterSpecific(key string) bool {
	return key == mirrorEnable || key == "schema.registry.managed" || strings.HasSuffix(key, ".throttled.replicas") ||
		strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.retention.")
}

// modernized returns the settings of a source in the terms of Kafka 4.
func (s settings) modernized() settings {
	old, ok := s[timestampDifference]
	if !ok {
		return s
	}
	s = maps.Clone(s)
	delete(s, timestampDifference)
	for _, key := range []string{"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"} {
		if v, ok := s[key]; !ok || !v.override && v.value == strconv.Itoa(math.MaxInt64) {
			s[key] = old
		}
	}
	return s
}

// sameValue compares two values of a setting. The order of a list does not matter.
func sameValue(a, b string) bool {
	if a == b {
		return true
	}
	items := func(s string) []string {
		return slices.Sorted(strings.SplitSeq(strings.ReplaceAll(s, " ", ""), ","))
	}
	return slices.Equal(items(a), items(b))
}

// settingsPlan makes the settings of one mirror topic converge.
type settingsPlan struct {
	set         map[string]string
	unset       []string
	owned       []string // the overrides that are the mirror's afterwards, sorted
	unsupported []string // overrides of the source that the target does not have
}

// planSettings copies the source's overrides, and pins an inherited value only if clients would otherwise see a
// difference. Inherited durability and tuning settings thus stay the target's. Of the target's other overrides it removes
// only those that an earlier plan owned.
func planSettings(source, target settings, owned []string) settingsPlan {
	p := settingsPlan{set: map[string]string{}}
	source = source.modernized()
	for _, key := range slices.Sorted(maps.Keys(source)) {
		want := source[key]
		have, known := target[key]
		switch {
		case !known || clusterSpecific(key):
			if want.override && (!known || key == "remote.storage.enable" && want.value == "true") {
				p.unsupported = append(p.unsupported, key+"="+want.value)
			}
		case want.override:
			p.owned = append(p.owned, key)
			if !have.override || !sameValue(want.value, have.value) {
				p.set[key] = want.value
			}
		case slices.Contains(visibleSettings, key):
			if !sameValue(want.value, have.value) {
				p.set[key] = want.value
			}
		case have.override && slices.Contains(owned, key):
			p.unset = append(p.unset, key)
		}
	}
	return p
}

// presumedOwned returns the overrides of a mirror topic without state that a mirror has evidently set.
func presumedOwned(source, target settings) (owned []string) {
	for _, key := range slices.Sorted(maps.Keys(target)) {
		if have := target[key]; have.override && !clusterSpecific(key) && sameValue(have.value, source[key].value) {
			owned = append(owned, key)
		}
	}
	return owned
}

// weakens reports whether changing a setting from one value to another makes acknowledged records less durable.
func weakens(key, from, to string) bool {
	a, _ := strconv.ParseInt(from, 10, 64)
	b, _ := strconv.ParseInt(to, 10, 64)
	switch key {
	case "min.insync.replicas":
		return b < a
	case "flush.messages", "flush.ms":
		return b > a
	case "unclean.leader.election.enable":
		return to == "true" && from != "true"
	}
	return false
}

// settingDifference is a setting whose effective values differ.
type settingDifference struct{ key, source, target string }

// compareShareSettings returns the settings of a share group that both clusters know and that differ. All but the
// assignment interval decide what its consumers see, so inherited values count too.
func compareShareSettings(source, target settings) (all []settingDifference) {
	for _, key := range slices.Sorted(maps.Keys(source)) {
		ofShare := strings.HasPrefix(key, "share.") && key != "share.assignment.interval.ms" || strings.HasPrefix(key, "errors.deadletterqueue.")
		if have, known := target[key]; ofShare && known && have.value != source[key].value {
			all = append(all, settingDifference{key, source[key].value, have.value})
		}
	}
	return all
}
