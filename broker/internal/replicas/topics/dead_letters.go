package topics

import (
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// The settings of dead-letter topics (KIP-1191).
const (
	DeadLetterTopic  = "errors.deadletterqueue.topic.name"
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
	name := after.DeadLetterTopic
	if name == "" || (name == before.DeadLetterTopic && after.CopyRecord == before.CopyRecord) {
		return ""
	}
	fault = CheckDeadLetterTopic(v, i, name)
	if t := i.Topics.Get(name); t != nil && fault == "" && !after.CopyRecord && compacted(v, t) {
		fault = "the topic is compacted, and a dead letter has no key without errors.deadletterqueue.copy.record.enable=true"
	}
	return cannotWork(name, fault)
}

// checkDeadLetterName returns why a group's new dead-letter topic could not be created, or "". It does not name the
// topic that is in the way, which the client may not be authorized to know about.
func (c *Catalog) checkDeadLetterName(before, after string) (fault string) {
	if after == "" || after == before || c.Topic(after) != nil {
		return ""
	}
	if err := CheckName(after); err != nil {
		fault = fmt.Sprint("the topic cannot be created: ", err)
	} else if _, collides := c.view.Load().byMetric.Lookup(metricName(after)); collides {
		fault = "the topic cannot be created, because another one differs from it only in '.' and '_'"
	}
	return cannotWork(after, fault)
}

func cannotWork(name, fault string) string {
	if fault == "" {
		return ""
	}
	return fmt.Sprintf("%s=%s cannot work: %s", DeadLetterTopic, name, fault)
}

// DeadLetterFault returns why a group's dead-letter topic would refuse or lose letters, as one word, and what to do about
// it. Both are empty if it works. consumed says that the group consumes that topic.
//
// A setting with such a fault is not always refused. As in Kafka, a program may create the topic afterwards; some letters
// may get through; and the topic may change after the setting is made.
func DeadLetterFault(v *config.View, i *meta.Image, s config.Share, consumed bool) (reason, advice string) {
	if fault := CheckDeadLetterTopic(v, i, s.DeadLetterTopic); fault != "" {
		return "refused", fault
	}
	switch t := i.Topics.Get(s.DeadLetterTopic); {
	case t == nil && v.Bool(DeadLetterCreate):
	case t == nil:
		return "missing", fmt.Sprintf("the topic does not exist; create it with %s=true", DeadLetterEnable)
	case v.Topic(t.Settings, mirrorKey).On:
		return "mirrored", "the topic accepts no dead letters while it is a mirror; cut over before the workers start"
	case consumed:
		return "consumed", "the group consumes the topic, so a letter that fails again stays unfinished; read it with another group"
	case compacted(v, t):
		return "compacted", "the topic refuses letters without a key, and keeps only the latest of each key; set cleanup.policy=delete"
	}
	return "", ""
}

func compacted(v *config.View, t *meta.Topic) bool {
	return slices.Contains(v.Topic(t.Settings, "cleanup.policy").Items, "compact")
}
