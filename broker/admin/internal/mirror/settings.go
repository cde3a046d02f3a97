package mirror

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	mirrorEnable      = "mirror.enable" // marks a mirror topic; the broker refuses producers until it is false
	mirrorCutovers    = "mirror.cutovers"
	registryManaged   = "schema.registry.managed"
	registryTakeovers = "schema.registry.takeovers"
)

// defaultPrefix turns the name of a setting into that of its topic default: a value that the topic inherits in place of
// the broker's. The mirror keeps in topic defaults whatever is no override on the source, because topic managers delete
// the overrides that they have not declared, and MirrorMaker copies them.
const defaultPrefix = "default."

// setting is the effective value of a topic setting.
type setting struct {
	value    string
	override bool // set on the topic, not inherited from the broker
}

// settings are those of a topic by name, and its topic defaults by theirs.
type settings map[string]setting

func (s settings) mirrored() bool { return s[mirrorEnable].value == "true" }

// everMirrored reports whether a topic is or was a mirror topic: no other has its own value for mirrorEnable.
func (s settings) everMirrored() bool {
	_, own := s[defaultPrefix+mirrorEnable]
	return own || s[mirrorEnable].override
}

func (s settings) cutOver() bool { return s.everMirrored() && !s.mirrored() }

// deleteRetention returns for how long a source keeps tombstones and markers, or 0 if it does not tell.
func (s settings) deleteRetention() time.Duration {
	ms := number(s["delete.retention.ms"].value)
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
	return key == mirrorEnable || key == mirrorCutovers || strings.HasPrefix(key, "schema.registry.") || strings.HasSuffix(key, ".throttled.replicas") ||
		strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.retention.")
}

const remoteStorageEnable, remoteCopyDisable = "remote.storage.enable", "remote.log.copy.disable"

// bucketExclusions are the values that keep a topic's records out of a bucket, or allow their removal from it. Unlike the
// other settings of tiered storage they follow the source, because they concern the records wherever they are.
var bucketExclusions = map[string]string{remoteStorageEnable: "false", remoteCopyDisable: "true", "remote.log.delete.on.disable": "true"}

// excludesBy reports whether a topic itself has one of bucketExclusions. An inherited value says only that its cluster has
// no bucket.
func (s settings) excludesBy(key string) bool {
	value, ok := bucketExclusions[key]
	_, isDefault := s[defaultPrefix+key]
	return ok && s[key].value == value && (s[key].override || isDefault)
}

// unlimitedMillis is Kafka's value for a duration without a limit, and redpandaUnlimited is Redpanda's.
const unlimitedMillis, redpandaUnlimited = "9223372036854775807", "9223372036854"

// otherSpellings are values of other brokers that Kafka refuses, with Kafka's value of the same meaning.
var otherSpellings = map[[2]string]string{
	{"delete.retention.ms", "-1"}: unlimitedMillis,
	{"cleanup.policy", "none"}:    "",
	{"compression.type", "none"}:  "producer", // Redpanda never recompresses
}

// translated returns settings in the terms of Kafka 4. A translated value is no override, because no declaration of the
// topic has it, and a topic manager would delete it.
func (s settings) translated() settings {
	s = maps.Clone(s)
	delete(s, "message.format.version") // neither has an effect in Kafka 4 or StreamBus
	delete(s, "message.downconversion.enable")
	if old, ok := s[timestampDifference]; ok {
		delete(s, timestampDifference)
		for _, key := range []string{"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"} {
			if v, ok := s[key]; !ok || !v.override && (old.override || v.value == unlimitedMillis) {
				s[key] = setting{value: old.value}
			}
		}
	}
	for key, v := range s {
		if value, ok := otherSpellings[[2]string{key, v.value}]; ok {
			s[key] = setting{value: value}
		} else if !v.override && v.value == redpandaUnlimited && strings.HasSuffix(key, ".ms") {
			s[key] = setting{value: unlimitedMillis}
		}
	}
	return s
}

// number returns 0 for a value that is none.
func number(value string) int64 {
	n, _ := strconv.ParseInt(value, 10, 64)
	return n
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

// withState returns a plan that also sets a state of the topic, such as mirrorEnable.
func (p settingsPlan) withState(key, value string) settingsPlan {
	next := settingsPlan{set: map[string]string{defaultPrefix + key: value}, unset: append(slices.Clip(p.unset), key)}
	maps.Copy(next.set, p.set)
	return next
}

// mirrorPlan makes a topic a mirror topic, or cuts it over. It is for Cluster.alterState.
func mirrorPlan(mirrored bool) settingsPlan {
	return settingsPlan{}.withState(mirrorEnable, strconv.FormatBool(mirrored))
}

// changes reports whether the plan sets or removes a setting, or its topic default.
func (p settingsPlan) changes(key string) bool {
	_, sets := p.set[key]
	_, setsDefault := p.set[defaultPrefix+key]
	return sets || setsDefault || slices.Contains(p.unset, key)
}

// planSettings copies the source's overrides. An inherited value becomes a topic default only if clients would otherwise
// see a difference, so inherited durability and tuning settings stay the target's. Of the target's other overrides it
// removes only those that an earlier plan owned.
func planSettings(source, target settings, owned []string) settingsPlan {
	p := settingsPlan{set: map[string]string{}}
	for _, key := range slices.Sorted(maps.Keys(source)) {
		want := source[key]
		have, known := target[key]
		switch {
		case strings.HasPrefix(key, defaultPrefix):
		case key == registryTakeovers: // the source may have skipped IDs that its topic does not show yet
			if known && number(want.value) > number(have.value) {
				p.set[defaultPrefix+key], p.unset = want.value, append(p.unset, key)
			}
		case bucketExclusions[key] != "" && !source.excludesBy(key) && have.override && slices.Contains(owned, key):
			p.unset = append(p.unset, key)
		case !known || (clusterSpecific(key) && !source.excludesBy(key)):
			if want.override && (!known || key == remoteStorageEnable && want.value == "true") {
				p.unsupported = append(p.unsupported, key+"="+want.value)
			}
		case want.override || source.excludesBy(key):
			p.owned = append(p.owned, key)
			if !have.override || !sameValue(want.value, have.value) {
				p.set[key] = want.value
			}
		case slices.Contains(visibleSettings, key):
			if have.override || !sameValue(want.value, have.value) {
				p.set[defaultPrefix+key] = want.value
			}
			if have.override {
				p.unset = append(p.unset, key)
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

// own returns the overrides and topic defaults that a topic gets back when it is created again. They exclude its state, and
// throttles, which name replicas.
func (s settings) own() map[string]string {
	own := map[string]string{}
	for key, v := range s {
		name, isDefault := strings.CutPrefix(key, defaultPrefix)
		state := slices.Contains([]string{mirrorEnable, mirrorCutovers, registryManaged, registryTakeovers}, name)
		if (v.override || isDefault) && !state && !strings.HasSuffix(name, ".throttled.replicas") {
			own[key] = v.value
		}
	}
	return own
}

// weakens reports whether changing a setting from one value to another makes acknowledged records less durable.
func weakens(key, from, to string) bool {
	a, b := number(from), number(to)
	switch key {
	case "min.insync.replicas":
		return b < a
	case "flush.messages":
		return flushCount(b) > flushCount(a)
	case "flush.ms":
		return b > a
	case "unclean.leader.election.enable":
		return to == "true" && from != "true"
	}
	return false
}

// flushCount returns the effect of a value of flush.messages on StreamBus, which flushes under Kafka's default.
func flushCount(n int64) int64 {
	if n == math.MaxInt64 {
		return 1
	}
	return n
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
