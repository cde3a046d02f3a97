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

	logEnd           int64 // the leader's log end offset; 0 until listLogEnds has read it
	replicas, inSync int
}

// side is a topic in one cluster.
type side struct {
	id       topicID
	logs     []partitionLog // by partition index
	replicas int            // the lowest replication factor of its partitions
	settings settings       // nil if the cluster does not serve DescribeConfigs
	err      error          // the topic or its settings could not be described
}

// topic is a selected topic as one snapshot saw it.
type topic struct {
	name           string
	source, target *side        // nil where it does not exist
	record         *topicRecord // nil until the state has one for this incarnation of the target topic
	history
	phase  phase
	action action
	err    error

	// planned has the settings that this round changes. It is nil if the round leaves settings alone.
	planned *settingsPlan
}

// remirror is the remedy for a mirror topic that cannot follow its source any more.
func remirror(topic string) string {
	return fmt.Sprintf("to mirror it again, delete it on the target (`streambus topic delete %s`)", topic)
}

func (t *topic) fail(err error) { t.action, t.err = actionRefuse, err }

// compacted reports whether either cluster may have removed records from the middle of the log.
func (t *topic) compacted() bool {
	return strings.Contains(t.source.settings["cleanup.policy"].value+t.target.settings["cleanup.policy"].value, "compact")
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
