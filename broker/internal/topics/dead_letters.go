package topics

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/meta"
)

// The settings of dead-letter topics (KIP-1191).
const (
	DeadLetterEnable = "errors.deadletterqueue.group.enable"
	DeadLetterCreate = "errors.deadletterqueue.auto.create.topics.enable"
	deadLetterPrefix = "errors.deadletterqueue.topic.name.prefix"
)

// DeadLetterHeadroom is by how many bytes the broker's own batches may exceed a dead-letter topic's max.message.bytes.
// It covers the headers of a dead letter, so that a record fits that a topic with the same limit has accepted.
const DeadLetterHeadroom = 4 << 10

// CheckDeadLetterTopic returns why brokers may not write dead letters to a topic, or "". The topic need not exist yet.
func CheckDeadLetterTopic(v *config.View, i *meta.Image, name string) (fault string) {
	prefix, t := v.Value(deadLetterPrefix).Raw, i.Topics.Get(name)
	switch level := i.Level(meta.ShareVersion); {
	case level < 2:
		return fmt.Sprintf("dead-letter topics need share.version 2, and the cluster has %d; "+
			"run `streambus cluster features set share.version=2`", level)
	case !strings.HasPrefix(name, prefix):
		return fmt.Sprintf("the topic's name must start with %q (%s)", prefix, deadLetterPrefix)
	case t != nil && !v.Topic(t.Settings, DeadLetterEnable).On:
		return fmt.Sprintf("the topic does not accept dead letters; set %s=true on it", DeadLetterEnable)
	}
	return ""
}

// checkShareChange returns why the cluster could not honour a change of a share group's settings, or "". It ignores
// what does not change, so that a broken dead-letter topic does not lock the other settings.
func checkShareChange(v *config.View, i *meta.Image, before, after config.Share) (fault string) {
	if old := i.Lacking(meta.ShareDelivery); len(old) > 0 && (after.Ordered && !before.Ordered || after.MaxRecords > 0 && before.MaxRecords == 0) {
		return fmt.Sprintf("brokers %v would ignore share.delivery.order and share.fetch.max.records; upgrade them first", old)
	}
	name := after.DeadLetterTopic
	if name == "" || name == before.DeadLetterTopic && after.CopyRecord == before.CopyRecord {
		return ""
	}
	fault = CheckDeadLetterTopic(v, i, name)
	if t := i.Topics.Get(name); t != nil && fault == "" && !after.CopyRecord &&
		slices.Contains(v.Topic(t.Settings, "cleanup.policy").Items, "compact") {
		fault = "the topic is compacted, and a dead letter has no key without errors.deadletterqueue.copy.record.enable=true"
	}
	if fault != "" {
		return fmt.Sprintf("errors.deadletterqueue.topic.name=%s cannot work: %s", name, fault)
	}
	return ""
}
