package mirror

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// When the source deletes a topic, the deletion may be the disaster, so the target keeps its copy for a time. The copy stays
// a mirror topic, with its committed offsets, which a forced cutover can open. It moves into a sibling topic, as in a
// rebuild, only when its name is needed: by a new topic of the source, or by the clients after a planned cutover.
//
// A copy expires only on two witnesses of each fact. For the deletion, those are two brokers of the source, or one broker and
// the topic's own retention. For the time, they are the date and the monotonic clocks of the mirrors that have reported the copy.

// DefaultKeepDeleted is the default of Options.KeepDeleted.
const DefaultKeepDeleted = 7 * 24 * time.Hour

// deletion records that the source has deleted a topic. The zero value means that it has not.
type deletion struct {
	At        time.Time `json:"at"`
	KeptUntil time.Time `json:"kept_until"`
	Recreated bool      `json:"recreated,omitempty"`

	// Indefinite is set if the deletion has only one witness. The copy then stays until an operator deletes it.
	Indefinite bool `json:"indefinite,omitempty"`
}

func (d deletion) recorded() bool { return !d.At.IsZero() }

// maxRetention is the longest retention.ms that counts as a limit.
const maxRetention = 100 * 365 * 24 * time.Hour

// newDeletion returns the deletion of a topic that some brokers have confirmed. A single broker may have lost the topic
// instead, so the copy then stays until retention would have deleted its records anyway.
func newDeletion(now time.Time, keep time.Duration, brokers int, of settings) deletion {
	d := deletion{At: now.UTC(), KeptUntil: now.UTC().Add(keep)}
	ms := number(of["retention.ms"].value)
	switch {
	case brokers > 1:
	case ms > 0 && ms <= maxRetention.Milliseconds() && strings.Contains(of["cleanup.policy"].value, "delete"):
		d.extend(time.Duration(ms) * time.Millisecond)
	default:
		d.Indefinite = true
	}
	return d
}

// until says for how long the target keeps the copy.
func (d deletion) until() string {
	if d.Indefinite {
		return "until you delete it (only one broker has confirmed the deletion, and the records have no time limit)"
	}
	return "at least until " + d.KeptUntil.Format(time.RFC3339)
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

// expired reports whether the copy may be deleted, after mirrors have reported it for some time. keep can extend the recorded
// time, but not shorten it.
func (d deletion) expired(keep time.Duration, now time.Time, reported time.Duration) bool {
	d.extend(keep)
	return d.recorded() && !d.Indefinite && now.After(d.KeptUntil) && reported > d.KeptUntil.Sub(d.At)
}

// reportedKey names the time for which mirrors have reported the copy. It stays the same when the copy moves.
func (d deletion) reportedKey(topic string) stateKey {
	return stateKey{Kind: kindReported, Name: d.At.Format(time.RFC3339Nano), Topic: topic}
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
		kept += " " + d.until()
	}
	return phaseDeleted, fmt.Errorf("topic %[1]s was deleted on the source; the target keeps %s. It refuses producers "+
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
