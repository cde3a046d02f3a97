package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kerr"
)

// rebuildPause is how long a rebuild that only an operator can unblock waits before it reads the topic again.
const rebuildPause = time.Minute

// maxRebuilds is how many topics are set aside at once.
const maxRebuilds = 4

// siblingSettings keep every batch of a topic's old copy, and keep it out of the bucket if the topic is.
func siblingSettings(of settings) map[string]string {
	set := map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
	if of.excludesBy(remoteStorageEnable) || of.excludesBy(remoteCopyDisable) {
		set[remoteStorageEnable] = "false"
	}
	return set
}

// rebuildRun is steps R1 and R2 in the background. Its results may be read once done is closed.
type rebuildRun struct {
	done  chan struct{}
	ended time.Time
	err   error
}

// blocked reports whether the run has ended with an error that waiting does not resolve.
func (r *rebuildRun) blocked() bool {
	select {
	case <-r.done:
		return permanent(r.err)
	default:
		return false
	}
}

// syncRebuilds starts the rebuilds that are due, and deletes the old copies that are superseded. A topic is not mirrored
// while it is being set aside.
func (m *mirror) syncRebuilds(ctx context.Context, s *snapshot) {
	runs := map[topicID]*rebuildRun{} // forgets those of topics that are gone or cut over
	for _, t := range s.with(actionFollow) {
		if !m.store.hasStaleCopy(t) {
			for _, sibling := range m.store.siblingsOf(t.name) {
				if err := m.retire(ctx, t, sibling); permanent(err) { // the topic itself is in order
					m.progress.note(err.Error())
				} else {
					m.reportAbout("topic", t.name, err)
				}
			}
			continue
		}
		if err := m.rebuild(ctx, t, runs); err != nil {
			m.reportAbout("topic", t.name, err)
			continue
		}
		for i := range t.target.logs {
			l := &t.target.logs[i]
			l.err = cmp.Or(l.err, fmt.Errorf("topic %s is being rebuilt", t.name))
			m.streams.stop(l.partitionID)
		}
	}
	// A forced cutover has no time to copy, and a copy that it finds in place may be the one that the operator wants.
	for _, t := range s.deleted() {
		switch {
		case t.phase == phaseRecreated && m.purpose == forForce:
			t.fail(permanentError{t.err})
		case t.phase == phaseRecreated:
			t.err = cmp.Or(m.rebuild(ctx, t, runs), t.err)
		}
	}
	m.rebuilds = runs
}

// rebuild puts the run that sets a topic aside into runs, and starts one if necessary. It returns the error that blocks it.
func (m *mirror) rebuild(ctx context.Context, t *topic, runs map[topicID]*rebuildRun) error {
	run := m.rebuilds[t.target.id]
	if run != nil {
		select {
		case <-run.done:
			m.reportAbout("topic", t.name, run.err)
			if !permanent(run.err) || time.Since(run.ended) > rebuildPause {
				run = nil
			}
		default:
		}
	}
	if run == nil {
		run = m.startRebuild(ctx, t)
	}
	runs[t.target.id] = run
	if run.blocked() {
		return run.err
	}
	return nil
}

func (m *mirror) startRebuild(ctx context.Context, t *topic) *rebuildRun {
	run, name, id := &rebuildRun{done: make(chan struct{})}, t.name, t.target.id
	sibling, old := t.sibling(), oldCopy{name, id.String(), t.sourceCluster, t.record.SourceID, t.record.Deleted}
	verb, note := "rebuild", "mirroring it again; topic "+sibling+" keeps the old copy until the new one is verified"
	if old.Deleted.recorded() {
		verb, note = "set aside", "moving its old copy to topic "+sibling+", which is kept "+old.Deleted.until()
	}
	end := func(err error) {
		run.ended = time.Now()
		if err != nil {
			run.err = fmt.Errorf("cannot %s topic %s: %w", verb, name, err)
		}
		close(run.done)
	}
	err := m.checkRebuild(ctx, t, sibling)
	if err == nil && old.Deleted.recorded() {
		err = m.protect(ctx, name, sibling)
	}
	if err == nil {
		err = m.store.write(ctx, []entry{{oldCopyKey(sibling), old}})
	}
	if err != nil {
		end(err)
		return run
	}
	m.progress.noteTopic(name, note)
	m.streams.wg.Go(func() {
		// The slots bound the memory when many topics are set aside at once.
		m.rebuildSlots <- struct{}{}
		defer func() { <-m.rebuildSlots }()
		end(m.setAside(ctx, name, id, sibling, old.Deleted.recorded()))
		if run.err == nil {
			m.streams.requestRound()
		}
	})
	return run
}

// checkRebuild returns an error if a rebuild needs an operator's decision.
func (m *mirror) checkRebuild(ctx context.Context, t *topic, sibling string) error {
	if m.keepsRecords {
		return permanentf("a rehearsal does not replace the target's old copy; %s, and rehearse again", runMirror)
	}
	if old := m.store.siblingsOf(t.name); t.phase == phaseFollowing && len(old) >= maxOldCopies && !slices.Contains(old, sibling) {
		return permanentf("%d new copies in a row have failed their audits: raise delete.retention.ms on the source", len(old))
	}
	return m.checkUnused(ctx, t.name, t.sourceCluster)
}

// checkUnused returns an error if a group has offsets of its own in a topic of the target, which a deletion would destroy.
func (m *mirror) checkUnused(ctx context.Context, topic, sourceCluster string) error {
	if err := m.checkReversible(ctx, nil); err != nil {
		return err
	}
	groups, err := m.target.listAllGroups(ctx)
	if err != nil {
		return err
	}
	names, mirrored := slices.Sorted(maps.Keys(groups)), m.store.groups(sourceCluster)
	names = slices.DeleteFunc(names, func(name string) bool {
		return slices.Contains(mirrored, name) && !groups[name].HasMembers() && !m.store.moved[movedKey(sourceCluster, name)]
	})
	all := m.target.fetchGroups(ctx, names, func(name string) bool { return groups[name].IsShare() })
	for _, name := range names {
		if all[name].err != nil {
			return all[name].err
		}
		for id := range all[name].offsets {
			if id.topic == topic {
				return permanentf("group %s consumes it on the target, and would lose its offsets: stop the group, discard "+
					"what it has built from the topic, and delete the group there", name)
			}
		}
	}
	return nil
}

// setAside copies one incarnation of a mirror topic into its sibling, and deletes it. It runs on any goroutine.
func (m *mirror) setAside(ctx context.Context, name string, id topicID, sibling string, deleted bool) error {
	c := m.target
	old, err := c.describe(ctx, name)
	if err != nil || old == nil || old.id != id {
		return err // without an error, another process was faster
	}
	partitions := map[string]int{sibling: len(old.logs)}
	err = c.createMirrorTopics(ctx, partitions, old.replicas, siblingSettings(old.settings))[sibling]
	if errors.Is(err, kerr.TopicAlreadyExists) {
		if err = c.growTopics(ctx, partitions)[sibling]; errors.Is(err, kerr.InvalidPartitions) {
			err = nil
		}
	}
	if err != nil {
		return err
	}
	var kept *side
	for _, step := range []func(ctx context.Context, from, to partitionLog) error{m.copyLog, m.checkCopied} {
		kept, err = c.describe(ctx, sibling)
		if err != nil || kept == nil || len(kept.logs) < len(old.logs) {
			return cmp.Or(err, c.wrap(kerr.LeaderNotAvailable, sibling, ""))
		}
		for i, l := range old.logs {
			if err := step(ctx, l, kept.logs[i]); err != nil {
				return err
			}
		}
	}
	if err := c.makeResumable(ctx, name, old, kept, deleted); err != nil {
		return err
	}
	return c.deleteUnchanged(ctx, name, old)
}

// copyLog appends the batches of one log of the target that another lacks.
func (m *mirror) copyLog(ctx context.Context, from, to partitionLog) error {
	for at := (cursor{from.route, max(from.start, to.end)}); at.offset < from.end; {
		f, ok := m.target.fetch(ctx, at.leader, []cursor{at}, partitionFetchBytes, fetchWait)[at.partitionID]
		if !ok || f.err != nil || f.next == at.offset {
			return cmp.Or(f.err, m.target.wrap(errThrottled, "fetch "+at.String(), ""))
		}
		write := payload{to.route, append(preamble(f.chunk, at.offset, to.end), f.batches...)}
		if err := m.target.produce(ctx, []payload{write}, true)[to.partitionID].err; err != nil {
			return err
		}
		at.offset, to.end = f.next, f.next
		m.auditFetches.Add(1)
	}
	return nil
}

// checkCopied reads two logs of the target, and returns an error unless the second has every record of the first.
func (m *mirror) checkCopied(ctx context.Context, from, to partitionLog) error {
	return m.zip(ctx, m.target, from, m.target, to, func(b, copied batch.Batch) error {
		if b.Count() > 0 && !(covers(copied, b) && copied.Count() >= b.Count()) {
			return permanentf("%s lacks the batch at offset %d: delete that topic", to.partitionID, b.BaseOffset())
		}
		return nil
	})
}

// retire is step R3. It keeps an old copy that may have records of its own, and returns the reason.
func (m *mirror) retire(ctx context.Context, t *topic, sibling string) error {
	old := m.store.oldCopies[oldCopyKey(sibling)]
	kept, err := m.target.describe(ctx, sibling)
	if err != nil || m.keepsRecords || old.TargetID == t.target.id.String() {
		return err
	}
	if kept != nil {
		ready, err := m.store.supersedes(t, old, kept)
		if ready {
			ready, err = m.continues(ctx, t, kept)
		}
		if permanent(err) {
			return fmt.Errorf("topic %s keeps an old copy of %s until you delete it: %w", sibling, t.name, err)
		}
		if !ready {
			return err
		}
		if err := m.target.deleteUnchanged(ctx, sibling, kept); err != nil {
			return err
		}
		m.progress.noteTopic(t.name, "the new copy is verified; deleted the old one, "+sibling)
	}
	return m.store.write(ctx, []entry{{key: oldCopyKey(sibling)}})
}

// continues reports whether t's copy has been complete and matches both the source and an old copy, at their last batches.
// The tombstone or overwrite that supersedes a record of the old copy may lie anywhere up to the source's end.
func (m *mirror) continues(ctx context.Context, t *topic, kept *side) (bool, error) {
	complete := true
	var olds, news []cursor
	t.pairs(func(source, target *partitionLog) {
		l, _ := m.streams.observe(source.route, t.source.settings.deleteRetention())
		complete = complete && (target.end == source.end || l.caughtUp && target.end >= l.settled)
		if int(target.index) < len(kept.logs) {
			if offset, ok := lastCommonOffset(&kept.logs[target.index], target); ok {
				olds, news = append(olds, cursor{kept.logs[target.index].route, offset}), append(news, cursor{target.route, offset})
			}
		}
	})
	if !complete {
		return false, nil
	}
	tails := slices.Collect(maps.Values(m.readTails(ctx, []*topic{t}, func(partitionID) bool { return true })))
	batches := m.target.firstBatches(ctx, slices.Concat(olds, news))
	for i, at := range olds {
		before, now := batches[at.partitionID], batches[news[i].partitionID]
		tails = append(tails, tail{at.offset, now.first(), before.first(), cmp.Or(before.err, now.err)})
	}
	for _, last := range tails {
		if last.err != nil {
			return false, last.err
		}
		if !last.matches(true) {
			return false, permanentf("the source has other records at offset %d", last.offset)
		}
	}
	return true, nil
}
