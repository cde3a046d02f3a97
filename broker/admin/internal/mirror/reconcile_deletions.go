package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
)

// confirmDeletions stops the topics of a snapshot that only appear to be deleted. It asks every broker of the source by
// name, because a listing omits hidden topics, and because one broker's metadata may be stale.
func (m *mirror) confirmDeletions(ctx context.Context, s *snapshot) {
	doubt := func(t *topic, err error) {
		if err != nil {
			t.phase = phaseStopped
			t.fail(err)
		}
	}
	if len(s.sourceBrokers) == 0 {
		for _, t := range s.deleted() {
			doubt(t, m.source.wrap(kafka.ErrOmitted, "list the brokers", ""))
		}
	}
	for _, id := range s.sourceBrokers {
		for some := range slices.Chunk(s.deleted(), readBatch) {
			named, err := m.source.metadataFrom(ctx, m.source.broker(id), namesOf(some))
			for _, t := range some {
				doubt(t, cmp.Or(err, t.doubtDeletion(named.topics[t.name])))
			}
		}
	}
	// A topic that is selected by name must exist, unless the mirror has seen its deletion.
	for _, t := range s.topics {
		if r := m.store.topics[topicKey(t.name)]; t.phase == phaseAbsent && r.SourceCluster == s.sourceCluster && r.Deleted.recorded() {
			named, err := m.source.metadata(ctx, t.name)
			t.err = cmp.Or(err, t.doubtDeletion(named.topics[t.name]))
			if t.err == nil {
				t.action, t.err = actionSkip, fmt.Errorf("topic %s was deleted on the source", t.name)
			}
		}
	}
}

// recordDeletions records which topics the source has deleted, and until when the target keeps their copies.
func (m *mirror) recordDeletions(ctx context.Context, s *snapshot) error {
	// A running mirror records a longer time, so that a command without its flag does not expire the copy.
	keep := cmp.Or(m.KeepDeleted, DefaultKeepDeleted)
	extend := func(d *deletion) bool { return !m.Once && d.extend(keep) }
	var entries []entry
	for _, t := range s.deleted() {
		if d, recreated := &t.record.Deleted, t.phase == phaseRecreated; extend(d) || !d.recorded() || d.Recreated != recreated {
			if !d.recorded() {
				// The topic may have stopped, and lost its retention, before every broker confirmed the deletion.
				former := settings{"cleanup.policy": t.target.settings["cleanup.policy"], "retention.ms": {value: t.formerRetention()["retention.ms"]}}
				*d = newDeletion(time.Now(), keep, len(s.sourceBrokers), former)
			}
			d.Recreated = recreated
			entries = append(entries, entry{topicKey(t.name), *t.record})
			t.decide(commandMirror)
		}
	}
	for key, old := range m.store.oldCopies {
		if old.SourceCluster == s.sourceCluster && m.includes(old.Topic) && extend(&old.Deleted) {
			entries = append(entries, entry{key, old})
		}
	}
	return m.store.write(ctx, entries)
}

// reportedStep is how often a mirror saves for how long it has reported a copy. A restart delays the expiry by at most that.
const reportedStep = 10 * time.Minute

// syncDeletions records deletions, and deletes the copies that have expired.
func (m *mirror) syncDeletions(ctx context.Context, s *snapshot) error {
	keep, now, since := cmp.Or(m.KeepDeleted, DefaultKeepDeleted), time.Now(), m.reportedSince
	m.reportedSince = map[stateKey]time.Time{}
	m.progress.update(func(status *Status) { status.DeletedTopics = len(m.keptCopies(s)) })
	// A source that has lost all its topics has had a disaster, so nothing expires.
	if err := m.recordDeletions(ctx, s); err != nil || m.cutsOver() || len(s.with(actionFollow)) == 0 {
		return err
	}
	var entries []entry
	expired := func(topic string, d deletion) bool {
		// Each process counts on from the time that it first read, so concurrent mirrors do not add up.
		key := d.reportedKey(topic)
		m.reportedSince[key] = cmp.Or(since[key], now.Add(-m.store.reported[key]))
		reported := now.Sub(m.reportedSince[key])
		if reported-m.store.reported[key] > min(reportedStep, d.KeptUntil.Sub(d.At)/10) && !d.Indefinite {
			entries = append(entries, entry{key, reported})
		}
		return d.expired(keep, now, reported)
	}
	for _, t := range s.deleted() {
		if d := t.record.Deleted; t.phase == phaseDeleted && expired(t.name, d) && m.expire(ctx, s, t.name, t.target) {
			entries = append(entries, entry{key: d.reportedKey(t.name)})
		}
	}
	for key, old := range m.store.oldCopies {
		moving := m.store.replacing(old) || cmp.Or(s.targetTopics[old.Topic], &side{}).id.String() == old.TargetID
		if old.SourceCluster != s.sourceCluster || !m.includes(old.Topic) || moving {
			continue
		}
		// An operator may have deleted a copy that is not due.
		if due := expired(old.Topic, old.Deleted); due || s.targetTopics[key.Name] == nil {
			kept, err := m.target.describe(ctx, key.Name)
			if err != nil {
				m.progress.note(err.Error())
			} else if kept == nil || (due && m.expire(ctx, s, key.Name, kept)) {
				m.unprotect(ctx, key.Name)
				entries = append(entries, entry{key: key}, entry{key: old.Deleted.reportedKey(old.Topic)})
			}
		}
	}
	return m.store.write(ctx, entries)
}

// freeNames moves the copies of deleted topics into siblings. Consumers need the new name then, so it comes only after a
// planned cutover has opened the other topics. A copy that cannot move stays a mirror topic.
func (m *mirror) freeNames(ctx context.Context, s *snapshot) error {
	if err := m.recordDeletions(ctx, s); err != nil {
		return err
	}
	for _, t := range s.deleted() {
		if t.phase != phaseDeleted {
			continue
		}
		m.progress.note("the target accepts producers now; delete the copies of deleted topics when you no longer need them")
		err := retry(ctx, m.target.Timeout, func() error {
			run := m.startRebuild(ctx, t)
			m.show()
			<-run.done
			return run.err
		})
		if permanent(err) {
			m.progress.note(err.Error())
			m.show()
		} else if err != nil {
			return err
		}
	}
	return nil
}

// protect restricts a sibling as its topic is restricted, before it gets the records of a deleted topic.
func (m *mirror) protect(ctx context.Context, topic, sibling string) error {
	x := m.target.installation(ctx, nil)
	_, failures := m.target.changeACLs(ctx, x.policy.siblingACLs(topic, sibling), "create", kafka.CreateACLs)
	return cmp.Or(x.policyErr, errors.Join(failures...))
}

// unprotect deletes the ACLs of a sibling that is gone. They are harmless, so it ignores failures.
func (m *mirror) unprotect(ctx context.Context, sibling string) {
	acls, _ := m.target.describeACLs(ctx, sibling)
	m.target.changeACLs(ctx, slices.Collect(maps.Keys(acls)), "delete", kafka.DeleteACLs)
}

// expire deletes a topic that keeps a deleted one's records, and reports whether it has. A failure costs only disk space.
func (m *mirror) expire(ctx context.Context, s *snapshot, name string, kept *side) bool {
	err := m.checkUnused(ctx, name, s.sourceCluster)
	if err == nil {
		err = m.target.deleteUnchanged(ctx, name, kept)
	}
	if err != nil {
		m.progress.noteTopic(name, "kept beyond --keep-deleted: "+err.Error())
		return false
	}
	m.progress.noteTopic(name, "deleted on the target, because --keep-deleted has passed since the source deleted it")
	return true
}

func (in *inspection) checkDeleted(context.Context) []Check { return in.keptCopies(in.s) }

// keptCopies returns a note for each copy of a deleted topic.
func (m *mirror) keptCopies(s *snapshot) (checks []Check) {
	for _, t := range s.deleted() {
		if t.action == actionSkip {
			detail := t.err.Error()
			if m.purpose == forCutover || m.purpose == forSwitch {
				detail = "it was deleted on the source; the cutover moves its copy and the committed offsets to topic " + t.sibling()
			}
			checks = append(checks, newCheck("topic", t.name, "-", partitionCount(t.target), Note, detail))
		}
	}
	for key, old := range m.store.oldCopies {
		if old.Deleted.recorded() && old.SourceCluster == s.sourceCluster && m.selection.admits(old.Topic) {
			checks = append(checks, newCheck("topic", key.Name, "-", "", Note,
				"it was set aside with the records and committed offsets of the deleted topic "+old.Topic+", whose consumers can "+
					"resume here, and stays "+old.Deleted.until()+"; after a cutover, delete it yourself"))
		}
	}
	slices.SortFunc(checks, func(a, b Check) int { return cmp.Compare(a.Name, b.Name) })
	return checks
}
