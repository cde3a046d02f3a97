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
)

// An application must be able to resume from a copy that the target keeps. So the copy keeps its committed offsets, even
// when it moves, no transaction stays open in it, and it opens without retention.

// renewInterval is how often a mirror commits the offsets in kept copies again, so that they do not expire before the records.
const renewInterval = 10 * time.Minute

// confirmSources returns an error if the source has deleted a topic since the snapshot whose offsets are about to change. A
// deletion removes the source's offsets, and the copy must keep its own.
func (m *mirror) confirmSources(ctx context.Context, s *snapshot, changes []groupChange) error {
	changed, rewinds := map[string]bool{}, false
	for _, c := range changes {
		for _, p := range c.positions {
			if p.target != noCommit && p.source != p.target {
				changed[p.topic], rewinds = true, rewinds || p.source.offset < p.target.offset
			}
		}
	}
	// The group's coordinator may be the only broker that knows of the deletion yet.
	brokers, sources := s.sourceBrokers, sourcesOf(s.with(actionFollow))
	if !rewinds {
		brokers = brokers[:min(len(brokers), 1)]
	}
	for some := range slices.Chunk(slices.Sorted(maps.Keys(changed)), readBatch) {
		for _, id := range brokers {
			now, err := m.source.metadataFrom(ctx, m.source.broker(id), some)
			if err != nil {
				return err
			}
			for _, name := range some {
				if t := now.topics[name]; t == nil || t.id != sources[name].id {
					return fmt.Errorf("committed offsets wait for the next round, because the source may have deleted topic %s", name)
				}
			}
		}
	}
	return nil
}

// makeResumable gives a sibling, which has all records of an old copy, that copy's committed offsets. If the source has deleted
// the topic, no marker will arrive any more, so it also aborts the open transactions there. It can be repeated.
func (c *Cluster) makeResumable(ctx context.Context, name string, old, sibling *side, deleted bool) error {
	listed, offsets, err := c.localGroups(ctx)
	if err != nil {
		return err
	}
	var open []transaction
	if deleted {
		if open, err = c.orphans(ctx, []string{name}); err != nil {
			return err
		}
	}
	// Both were read by name, and another process may have replaced the topic by now.
	if exists, err := c.checkUnchanged(ctx, name, old); !exists {
		return err
	}
	for _, p := range c.produce(ctx, abortMarkers(open, old, sibling, time.Now()), true) {
		if p.err != nil {
			return p.err
		}
	}
	for group, g := range offsets {
		var commits []routedCommit
		for i, from := range old.logs {
			to, at := sibling.logs[i], g.of(from.partitionID)
			// The sibling of a partition without records ends at 0.
			at.offset = min(at.offset, to.end)
			if at.offset > g.of(to.partitionID).offset {
				commits = append(commits, routedCommit{to.route, at})
			}
		}
		if err := c.changeOffsets(ctx, group, listed[group].IsShare(), commits, nil); err != nil {
			return err
		}
	}
	return nil
}

// abortMarkers returns the writes that end an old copy's open transactions in its sibling. Every process gives a marker the
// same offset, so the broker skips a repetition.
func abortMarkers(open []transaction, old, sibling *side, now time.Time) (writes []payload) {
	slices.SortFunc(open, func(a, b transaction) int { return cmp.Compare(a.producer.ProducerID, b.producer.ProducerID) })
	markers, ends := map[int32][]byte{}, endsOf(old)
	for _, x := range open {
		p := x.producer
		b := batch.EndTxnMarker(batch.Abort, batch.ProducerID(p.ProducerID), batch.ProducerEpoch(p.ProducerEpoch), max(p.CoordinatorEpoch, 0), now)
		b.Stamp(batch.Offset(ends[x.index]), batch.NoEpoch)
		markers[x.index] = append(markers[x.index], b...)
		ends[x.index]++
	}
	for index, batches := range markers {
		writes = append(writes, payload{sibling.logs[index].route, batches})
	}
	return writes
}

// renewOffsets commits the mirrored offsets in the copies of deleted topics again, if that is due. It leaves a group alone
// that has consumed from the target.
func (m *mirror) renewOffsets(ctx context.Context, s *snapshot) error {
	kept := map[string]*side{}
	for _, c := range m.keptCopies(s) {
		kept[c.Name] = s.targetTopics[c.Name]
	}
	if len(kept) == 0 || m.cutsOver() || time.Since(m.offsetsRenewed) < renewInterval {
		return nil
	}
	m.offsetsRenewed = time.Now()
	listed, err := m.target.listGroups(ctx)
	if err != nil {
		return err
	}
	names := slices.DeleteFunc(m.store.groups(s.sourceCluster), func(name string) bool {
		return listed[name].IsShare() || listed[name].HasMembers() || m.store.moved[movedKey(s.sourceCluster, name)]
	})
	for name, g := range m.target.fetchOffsets(ctx, names) {
		var commits []routedCommit
		for id, at := range g.offsets {
			if t := kept[id.topic]; t != nil && id.index >= 0 && int(id.index) < len(t.logs) {
				commits = append(commits, routedCommit{t.logs[id.index].route, at})
			}
		}
		err = errors.Join(err, g.err, m.target.changeOffsets(ctx, name, false, commits, nil))
	}
	return err
}

// suspendedRetention returns the limits that a topic loses when it is opened. A copy that has stopped following may be the
// only one, and has aged since, so they could delete all its records at once.
func (t *topic) suspendedRetention() (keys []string) {
	hidden := t.phase == phaseUnknown && denied(t.err) && t.target != nil && t.target.settings.mirrored()
	if t.phase != phaseDeleted && t.phase != phaseRecreated && t.phase != phaseStopped && !hidden {
		return nil
	}
	return slices.DeleteFunc([]string{"retention.bytes", "retention.ms"}, func(key string) bool {
		return number(t.target.settings[key].value) < 0
	})
}

// formerRetention returns the limits that a topic has lost, or loses when it is opened.
func (t *topic) formerRetention() map[string]string {
	limits := map[string]string{}
	if t.record != nil {
		maps.Copy(limits, t.record.Retention)
	}
	for _, key := range t.suspendedRetention() {
		limits[key] = t.target.settings[key].value
	}
	return limits
}

// removedRetention returns the limits that a topic still lacks although it follows again, and that the source does not describe.
func (t *topic) removedRetention() map[string]string {
	limits := t.formerRetention()
	maps.DeleteFunc(limits, func(key, _ string) bool {
		_, described := t.source.settings[key]
		return described || t.target.settings[key] != setting{value: "-1"}
	})
	return limits
}

// withoutRetention returns a plan that also removes the limits of suspendedRetention.
func (t *topic) withoutRetention(p settingsPlan) settingsPlan {
	for _, key := range t.suspendedRetention() {
		p = p.withState(key, "-1")
	}
	return p
}

// suspendRetention records and removes the limits of the copies of deleted and stopped topics. It does not leave that to a
// cutover, because any tool can open a copy by setting mirror.enable.
func (m *mirror) suspendRetention(ctx context.Context, s *snapshot) error {
	var entries []entry
	plans := map[string]settingsPlan{}
	for _, t := range s.topics {
		// The copy of another cluster's topic belongs to that cluster's mirror.
		if len(t.suspendedRetention()) == 0 || t.record != nil && t.record.SourceCluster != s.sourceCluster {
			continue
		}
		plans[t.name] = t.withoutRetention(settingsPlan{})
		if limits := t.formerRetention(); t.record != nil && !maps.Equal(limits, t.record.Retention) {
			t.record.Retention = limits
			entries = append(entries, entry{topicKey(t.name), *t.record})
		}
		for _, key := range t.suspendedRetention() {
			m.progress.noteTopic(t.name, "removing "+key+"="+t.target.settings[key].value+" from the kept copy")
		}
	}
	if err := m.store.write(ctx, entries); err != nil {
		return err
	}
	return joined(m.target.alterState(ctx, plans, false))
}

func (in *inspection) checkSuspendedRetention(context.Context) (checks []Check) {
	for _, t := range in.s.openable() {
		limits := t.formerRetention()
		for _, key := range slices.Sorted(maps.Keys(limits)) {
			was := limits[key]
			checks = append(checks, newCheck("setting", t.name+"/"+key, was, "-1", Note, fmt.Sprintf("the kept copy opens without "+
				"this limit; once its consumers have caught up, run `streambus config set --topic %s %s=%s`", t.name, key, was)))
		}
	}
	return checks
}
