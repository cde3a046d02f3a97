package mirror

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// When the source deletes a topic, the deletion may be the disaster, so the target keeps its copy for a time. The copy stays
// a mirror topic, with its committed offsets, which a forced cutover can open. It moves into a sibling topic, as in a
// rebuild, only when its name is needed: by a new topic of the source, or by the clients after a planned cutover.

// DefaultKeepDeleted is the default of Options.KeepDeleted.
const DefaultKeepDeleted = 7 * 24 * time.Hour

// deletion records that the source has deleted a topic. The zero value means that it has not.
type deletion struct {
	At        time.Time `json:"at"`
	KeptUntil time.Time `json:"kept_until"`
	Recreated bool      `json:"recreated,omitempty"`
}

func (d deletion) recorded() bool { return !d.At.IsZero() }

// newDeletion dates a deletion by the later of the mirror's clock and the target's.
func newDeletion(keep time.Duration, clocks ...time.Time) deletion {
	at := slices.MaxFunc(clocks, time.Time.Compare).UTC()
	return deletion{At: at, KeptUntil: at.Add(keep)}
}

// extend makes a recorded deletion keep its copy for at least keep, and reports whether that has changed it.
func (d *deletion) extend(keep time.Duration) bool {
	until := d.At.Add(keep)
	if !d.recorded() || !until.After(d.KeptUntil) {
		return false
	}
	d.KeptUntil = until
	return true
}

// expired reports whether all clocks agree that the copy may be deleted. keep can extend the recorded time, but not shorten it.
func (d deletion) expired(keep time.Duration, clocks ...time.Time) bool {
	now := slices.MinFunc(clocks, time.Time.Compare)
	return d.recorded() && now.After(d.KeptUntil) && now.Sub(d.At) > keep
}

// sourceDeleted reports whether the source appears to have deleted the topic that a mirror topic continues. The loss of a
// schema registry is no ordinary change, so that topic stops instead.
func (t *topic) sourceDeleted() bool {
	switch r := t.record; {
	case r == nil || r.SourceCluster != t.sourceCluster || t.name == schemasTopic:
		return false
	case t.source == nil:
		return true
	case r.SourceID == "" || t.source.id == topicID{}:
		return r.Deleted.recorded()
	default:
		return r.SourceID != t.source.id.String()
	}
}

// deletedPhase is phaseOf for a topic for which sourceDeleted holds. A re-created topic's error is not permanent, because
// the mirror resolves it.
func (t *topic) deletedPhase() (phase, error) {
	d, kept := t.record.Deleted, "its copy"
	if t.source != nil && (t.source.err != errSourceUnseen || d.Recreated) {
		return phaseRecreated, fmt.Errorf("topic %s was deleted and re-created on the source, and the target still has the old one", t.name)
	}
	if d.recorded() {
		kept += " until " + d.KeptUntil.Format(time.RFC3339)
	}
	return phaseDeleted, fmt.Errorf("topic %[1]s was deleted on the source; the target keeps %s, which refuses producers "+
		"unless `streambus mirror cutover --force --topic %[1]s` opens it", t.name, kept)
}

// deletedBeforeCutover reports to a reversal whether the former primary had deleted the topic. The new one may keep a copy.
func (t *topic) deletedBeforeCutover() bool {
	return t.target == nil && t.theirs.Deleted.recorded() && (t.phase == phaseAbsent || t.phase == phaseBackwards)
}

// deleted returns the mirror topics whose source was deleted or re-created.
func (s *snapshot) deleted() []*topic {
	return slices.DeleteFunc(slices.Clone(s.topics), func(t *topic) bool { return t.phase != phaseDeleted && t.phase != phaseRecreated })
}

// doubtDeletion returns an error unless a broker's response about a topic, which is nil for an unknown one, confirms that
// the mirrored topic is gone.
func (t *topic) doubtDeletion(seen *side) error {
	switch {
	case seen != nil && seen.err != nil:
		return seen.err
	case (seen == nil) != (t.source == nil) || (seen != nil && seen.id != t.source.id):
		return fmt.Errorf("the source's brokers do not agree yet that topic %s was deleted", t.name)
	}
	return nil
}

// siblingACLs returns the ACLs without which more principals could read a sibling than the topic that it keeps. That is so
// if a DENY covers only the topic, or if the target allows everyone to use a topic without ACLs.
func (p policy) siblingACLs(topic, sibling string) (acls []acl) {
	to := resource{kmsg.ACLResourceTypeTopic, sibling}
	open := len(p.rulesOf(to)) == 0 && p.fallback != "false"
	for _, a := range p.rulesOf(resource{to.kind, topic}) {
		if !a.matches(to) && (open || a.denies(opRead)) {
			a.Name, a.Pattern = sibling, kmsg.ACLResourcePatternTypeLiteral
			acls = append(acls, a)
		}
	}
	return acls
}
