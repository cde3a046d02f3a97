package mirror

import (
	"encoding/base64"
	"fmt"
	"strings"
)

// partitionID names a partition on both clusters.
type partitionID struct {
	topic string
	index int32
}

func (p partitionID) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// topicID is all zeros on Kafka before 2.8.
type topicID [16]byte

// String returns the ID as Kafka's tools print it, or "" if there is none.
func (id topicID) String() string {
	if id == (topicID{}) {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// route says where requests about a partition go in one cluster.
type route struct {
	partitionID
	topicID       topicID
	leader, epoch int32
}

// partitionLog is a partition in one cluster. If err is set, the offsets are unknown.
type partitionLog struct {
	route
	start, end int64 // log start offset and high watermark
	err        error
}

// side is a topic in one cluster.
type side struct {
	id       topicID
	logs     []partitionLog // by partition index
	settings settings       // nil if the cluster does not serve DescribeConfigs
	err      error          // the topic or its settings could not be described
}

type topicStatus int

const (
	statusFailed   topicStatus = iota // topic.err says why
	statusMissing                     // the target does not have it yet
	statusMirrored                    // the target follows the source
	statusCutOver                     // the target takes writes from producers
	statusSkipped                     // a failback has nothing to do with it; topic.err says why
)

// topic is a selected topic as one snapshot saw it.
type topic struct {
	name           string
	source, target *side        // nil where it does not exist
	record         *topicRecord // nil until the state has one for this incarnation of the target topic
	status         topicStatus
	err            error
}

// remirror is the remedy for a mirror topic that cannot follow its source any more.
func remirror(topic string) string {
	return fmt.Sprintf("to mirror it again, delete it on the target (`streambus topic delete %s`)", topic)
}

func (t *topic) fail(err error) { t.status, t.err = statusFailed, err }

// compacted reports whether either cluster may have removed records from the middle of the log.
func (t *topic) compacted() bool {
	return strings.Contains(t.source.settings["cleanup.policy"].value+t.target.settings["cleanup.policy"].value, "compact")
}

// classify decides the status of a topic that is mirrored from the cluster with the given ID.
func (t *topic) classify(sourceCluster string) {
	switch {
	case t.target != nil && t.target.settings.cutOver(),
		// A release without topic defaults forgets the cutover when a topic manager deletes its override.
		t.record != nil && t.record.CutoverEnds != nil && t.target.settings[mirrorEnable].value == "false":
		t.status = statusCutOver
	case t.source == nil && t.target == nil:
		t.fail(permanentf("topic %s does not exist on the source, or the principal lacks DESCRIBE on it", t.name))
	case t.source == nil:
		t.fail(permanentf("topic %[1]s was deleted on the source, or the principal lacks DESCRIBE on it; the target keeps "+
			"its records until you delete it (`streambus topic delete %[1]s`) or cut it over with --force", t.name))
	case t.source.err != nil:
		t.fail(t.source.err)
	case t.target == nil:
		t.status = statusMissing
	case t.target.err != nil:
		t.fail(t.target.err)
	case !t.target.settings.mirrored():
		t.fail(permanentf("topic %s already exists on the target and is not a mirror topic: "+
			"delete it there, or select other topics with --topic", t.name))
	default:
		t.status = statusMirrored
		if err := t.checkIdentity(sourceCluster); err != nil {
			t.fail(permanentf("topic %s %w; %s", t.name, err, remirror(t.name)))
		}
	}
}

// checkIdentity returns an error if the source topic is not the one whose records the target holds.
func (t *topic) checkIdentity(sourceCluster string) error {
	if r := t.record; r != nil {
		switch id := t.source.id.String(); {
		case r.SourceCluster != sourceCluster:
			return fmt.Errorf("mirrors cluster %s, but --from names cluster %s", r.SourceCluster, sourceCluster)
		case r.SourceID != "" && id != "" && r.SourceID != id:
			return fmt.Errorf("was deleted and re-created on the source (topic ID %s, now %s)", r.SourceID, id)
		case r.Diverged != "":
			return fmt.Errorf("has diverged: %s", r.Diverged)
		}
	}
	if len(t.target.logs) > len(t.source.logs) {
		return fmt.Errorf("has %d partitions on the target but %d on the source", len(t.target.logs), len(t.source.logs))
	}
	for i, target := range t.target.logs {
		if source := t.source.logs[i]; source.err == nil && target.err == nil && target.end > source.end {
			return fmt.Errorf("was truncated or replaced on the source: partition %d ends at %d there, and at %d on the target",
				i, source.end, target.end)
		}
	}
	return nil
}

// classifyFailback decides the status of a topic whose source is StreamBus and whose target is the original cluster.
func (t *topic) classifyFailback(named bool) {
	switch {
	case t.source == nil:
		t.fail(permanentf("topic %s does not exist, or the principal lacks DESCRIBE on it", t.name))
	case t.source.err != nil:
		t.fail(t.source.err)
	case t.source.settings.mirrored():
		t.status, t.err = statusSkipped, fmt.Errorf("topic %s has not been cut over, so it has nothing to fail back", t.name)
	case t.target == nil && !named:
		t.status, t.err = statusSkipped, fmt.Errorf("topic %s does not exist on the original cluster and is skipped", t.name)
	case t.target == nil:
		t.fail(permanentf("topic %s does not exist on the original cluster: select others with --topic", t.name))
	case t.target.err != nil:
		t.fail(t.target.err)
	case len(t.target.logs) != len(t.source.logs):
		t.fail(permanentf("topic %s has %d partitions on the original cluster and %d on StreamBus: make them equal",
			t.name, len(t.target.logs), len(t.source.logs)))
	case t.record != nil && t.record.Diverged != "":
		t.fail(fmt.Errorf("%w: %s", errNoFailback, t.record.Diverged))
	default:
		t.status = statusMirrored
		for i, target := range t.target.logs {
			if err := checkFailback(t.source.logs[i], target); err != nil {
				t.fail(err)
			}
		}
	}
}

// pairs calls f for each partition that both clusters have and whose offsets are known.
func (t *topic) pairs(f func(source, target *partitionLog)) {
	for i := range min(len(t.source.logs), len(t.target.logs)) {
		if source, target := &t.source.logs[i], &t.target.logs[i]; source.err == nil && target.err == nil {
			f(source, target)
		}
	}
}

// caughtUp reports whether every partition is known to end at the same offset on both clusters.
func (t *topic) caughtUp() bool {
	n := 0
	t.pairs(func(source, target *partitionLog) {
		if source.end == target.end {
			n++
		}
	})
	return n == len(t.source.logs)
}
