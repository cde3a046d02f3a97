package mirror

import (
	"fmt"
	"slices"
)

// A mirror topic whose copy has failed an audit is rebuilt. A log cannot be rewritten in place, so the mirror
//
//	R1  records an oldCopy, and copies the topic's batches into the sibling topic that the record names,
//	R2  reads the sibling back, gives it the committed offsets, and deletes the topic unless it is cut over, so that the
//	    next round mirrors it again,
//	R3  deletes the sibling once the new copy is proven and continues it.
//
// Each step follows from the state and a snapshot, so any process can repeat it.

// oldCopyPrefix begins the names of the sibling topics.
const oldCopyPrefix = "__streambus_mirror_old."

// maxOldCopies bounds the rebuilds of a topic that in turn fail their audits.
const maxOldCopies = 3

// oldCopy says which incarnation of a mirror topic a sibling topic keeps.
type oldCopy struct {
	Topic         string `json:"topic"`
	TargetID      string `json:"target_id"`
	SourceCluster string `json:"source_cluster"`
	SourceID      string `json:"source_id"`

	// Deleted is set if the source has deleted the topic. No new copy supersedes this one then, and it expires instead.
	Deleted deletion `json:"deleted,omitzero"`
}

// replacing reports whether the topic of an old copy is still to get the new copy that replaces it.
func (s *state) replacing(old oldCopy) bool {
	return !old.Deleted.recorded() || (old.Deleted.Recreated && s.topics[topicKey(old.Topic)].TargetID == old.TargetID)
}

func oldCopyKey(sibling string) stateKey { return stateKey{Kind: kindOldCopy, Name: sibling} }

// siblingName fits into the 249 characters of a topic name. Brokers know this format: they do not auto-create a topic that
// has a sibling.
func siblingName(topic string, id topicID) string {
	return fmt.Sprintf("%s%.200s.%s", oldCopyPrefix, topic, id)
}

// sibling returns the name under which a topic is set aside. Brokers do not recognize that of a deleted topic, so clients
// can auto-create the topic again.
func (t *topic) sibling() string {
	if t.phase == phaseDeleted {
		return fmt.Sprintf("%s%.190s.%s.deleted", oldCopyPrefix, t.name, t.target.id)
	}
	return siblingName(t.name, t.target.id)
}

// siblingsOf returns the sorted names of the topics in which rebuilds keep old copies of a topic.
func (s *state) siblingsOf(topic string) (names []string) {
	for key, old := range s.oldCopies {
		if old.Topic == topic && !old.Deleted.recorded() {
			names = append(names, key.Name)
		}
	}
	slices.Sort(names)
	return names
}

// hasStaleCopy reports whether a partition of t is on record as stale.
func (s *state) hasStaleCopy(t *topic) bool {
	return slices.ContainsFunc(t.target.logs, func(l partitionLog) bool {
		r, _ := s.copyOf(t, l.index)
		return r.Stale != ""
	})
}

// supersedes reports whether t's copy is proven and at least as long as an old one. It fails if t has another source,
// because the old copy may then be the only one of its records.
func (s *state) supersedes(t *topic, old oldCopy, sibling *side) (bool, error) {
	if r := t.record; r.SourceCluster != old.SourceCluster || r.SourceID != old.SourceID {
		return false, permanentf("topic %s has another source now", t.name)
	}
	if len(sibling.logs) > len(t.source.logs) {
		return false, permanentf("topic %s has fewer partitions on the source", t.name)
	}
	ready := 0
	var err error
	t.pairs(func(source, target *partitionLog) {
		var kept partitionLog
		if int(target.index) < len(sibling.logs) {
			kept = sibling.logs[target.index]
		}
		if !s.unproven(t, target.index) && kept.err == nil && target.end >= kept.end {
			ready++
		} else if kept.err == nil && kept.end > source.end {
			err = permanentf("%s ends at %d on the source, and the old copy at %d", source.partitionID, source.end, kept.end)
		}
	})
	return ready == len(t.source.logs), err
}
