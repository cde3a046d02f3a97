package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kerr"
)

// reconcile is one round: it makes the target converge on a fresh snapshot, and returns that snapshot. It reports what
// fails for a part of the snapshot through m.report, and goes on. final says that the source receives no more records.
func (m *mirror) reconcile(ctx context.Context, final bool) (*snapshot, error) {
	s, err := m.observe(ctx)
	if err != nil {
		return nil, err
	}
	m.progress.publish(s)
	if s, err = m.createTopics(ctx, s); err != nil {
		return nil, err
	}
	if err := m.checkFence(s); err != nil {
		return nil, err
	}
	tails := m.checkTails(ctx, s)
	if err := m.syncSettings(ctx, s); err != nil {
		return nil, err
	}
	if err := m.syncAudits(ctx, s); err != nil {
		return nil, err
	}
	if err := m.syncDeletions(ctx, s); err != nil {
		return nil, err
	}
	if err := m.suspendRetention(ctx, s); err != nil {
		m.progress.note("open kept copies only with a cutover, because they still have their retention: " + err.Error())
	}
	if err := m.renewOffsets(ctx, s); err != nil {
		m.progress.note("the offsets in kept copies may expire: " + err.Error())
	}
	m.syncRebuilds(ctx, s)
	m.syncOffsetRanges(ctx, s)
	m.streams.start(ctx, m.newStreams(s, tails))
	m.reportTopics(s)
	m.progress.publish(s)
	m.last = s
	if len(s.with(actionFollow)) > 0 {
		m.report("group", m.syncGroups(ctx, s, final))
		if m.ACLs {
			m.report("acl", m.syncACLs(ctx, s))
		}
		if m.ACLs || m.Observe != nil {
			m.compareUsers(ctx)
		}
		if m.Quotas {
			m.report("quota", m.syncQuotas(ctx, s))
		}
		m.inspectRound(ctx, s)
		if !m.cutsOver() {
			m.syncInstallation(ctx, s)
		}
	}
	// The state comes last, and the status follows it, so a ready mirror has left a failover all that it needs.
	if !m.cutsOver() && s.pending() && ctx.Err() == nil {
		if err := m.recordDifferences(ctx, s); err != nil {
			return nil, err
		}
	}
	if err := m.recordCurrency(ctx, s, max(currencyStep, time.Duration(len(s.topics))*currencyStepPerTopic)); err != nil {
		return nil, err
	}
	return s, ctx.Err()
}

// createTopics creates the missing topics and partitions, and then takes a new snapshot. A topic gets its settings from
// syncSettings, before its first record.
func (m *mirror) createTopics(ctx context.Context, s *snapshot) (*snapshot, error) {
	missing, short := map[int]map[string]int{}, map[string]int{} // partition counts; the missing by replication factor
	var replicasFor func(int) int
	for _, t := range s.topics {
		switch {
		case t.action == actionCreate:
			if replicasFor == nil {
				replicasFor = m.target.replicasFor(ctx, s.targetBrokers, t.name)
			}
			replicas := cmp.Or(m.Replicas, replicasFor(t.source.replicas))
			if missing[replicas] == nil {
				missing[replicas] = map[string]int{}
			}
			missing[replicas][t.name] = len(t.source.logs)
			m.created[t.name] = true
		case t.action == actionFollow && len(t.target.logs) < len(t.source.logs):
			short[t.name] = len(t.source.logs)
		}
	}
	if len(missing)+len(short) == 0 {
		return s, nil
	}
	failures := map[string]error{}
	for replicas, partitions := range missing {
		maps.Copy(failures, m.target.createMirrorTopics(ctx, partitions, replicas, nil))
	}
	for _, err := range m.target.growTopics(ctx, short) {
		if !errors.Is(err, kerr.InvalidPartitions) { // another process was faster
			m.report("partition", err)
		}
	}
	s, err := m.observe(ctx)
	if err != nil {
		return nil, err
	}
	for _, t := range s.with(actionCreate) {
		switch err := failures[t.name]; {
		case errors.Is(err, kerr.InvalidConfig):
			t.fail(fmt.Errorf("%w; the target must be a StreamBus cluster", err))
		case err != nil && !errors.Is(err, kerr.TopicAlreadyExists):
			t.fail(err)
		}
	}
	return s, nil
}

// checkTails compares the last mirrored batch of each partition that has no stream, and fails the topics that have
// diverged. It first stops the streams whose leaders have changed.
func (m *mirror) checkTails(ctx context.Context, s *snapshot) map[partitionID]tail {
	m.retainStreams(s)
	topics := s.with(actionFollow)
	running := map[partitionID]tail{}
	tails := m.readTails(ctx, topics, func(id partitionID) bool {
		if !m.streams.state(id).running {
			return true
		}
		running[id] = tail{err: errNotCompared}
		return false
	})
	for _, t := range topics {
		for _, l := range t.target.logs {
			if last, ok := tails[l.partitionID]; ok && last.err == nil && !last.matches(t.compacted()) {
				m.diverged[t.name] = fmt.Sprintf("the source log was truncated or replaced, and partition %d has other "+
					"records at offset %d", l.index, last.offset)
			}
		}
	}
	maps.Copy(tails, running)
	return tails
}

// errNotCompared marks a partition whose stream ran during checkTails. If it has stopped since, it waits for a round.
var errNotCompared = errors.New("the last batch was not compared")

func (m *mirror) retainStreams(s *snapshot) {
	routes := map[partitionID][2]route{}
	for _, t := range s.topics {
		// A transient failure to describe a topic says nothing against its streams.
		if t.action == actionFollow || t.action == actionRefuse && !permanent(t.err) && t.source != nil && t.target != nil {
			for i := range min(len(t.source.logs), len(t.target.logs)) {
				routes[t.source.logs[i].partitionID] = [2]route{t.source.logs[i].route, t.target.logs[i].route}
			}
		}
	}
	m.streams.retain(routes)
}

// syncSettings records the identity of each mirrored topic, and then makes its settings converge. A topic whose settings
// could not be changed fails for this round: the wrong cleanup.policy would cost it records.
func (m *mirror) syncSettings(ctx context.Context, s *snapshot) error {
	var entries []entry
	plans := map[string]settingsPlan{}
	for _, t := range s.with(actionFollow) {
		r := m.recordOf(t, s.sourceCluster)
		if t.record == nil && r.Inherited {
			r.Overrides = presumedOwned(t.source.settings, t.target.settings)
		}
		if r.Diverged == "" {
			if t.source.settings == nil {
				m.progress.noteTopic(t.name, "the source does not describe its settings; set them on the target, above all "+
					"cleanup.policy and retention.ms")
			}
			p := planSettings(t.source.settings, t.target.settings, r.Overrides)
			for key, was := range t.removedRetention() {
				p.set[defaultPrefix+key] = was
			}
			r.Registry = t.name == schemasTopic && t.source.settings[registryManaged].value == "true"
			maps.DeleteFunc(p.set, func(key, value string) bool { return m.refused[key+"="+value] })
			t.planned = &p
			if len(p.set)+len(p.unset) > 0 {
				plans[t.name] = p
			}
			r.Overrides = slices.Concat(p.owned, p.unset) // an override stays the mirror's until it is seen to be gone
			for _, setting := range p.unsupported {
				m.progress.noteTopic(t.name, "the target does not support "+setting+", which is left out")
			}
		}
		if t.record == nil || !reflect.DeepEqual(*t.record, r) {
			entries = append(entries, entry{topicKey(t.name), r})
		}
		t.record = &r
		if r.Diverged != "" {
			t.decide(commandMirror)
		}
	}
	m.retainStreams(s)
	if err := m.store.write(ctx, entries); err != nil {
		return err
	}
	failures := m.target.alterSettings(ctx, plans, false)
	retries := map[string]settingsPlan{}
	for name, err := range failures {
		if errors.Is(err, kerr.InvalidConfig) || errors.Is(err, kerr.PolicyViolation) {
			m.dropRefused(ctx, name, plans[name])
			retries[name] = plans[name]
			delete(failures, name)
		}
	}
	maps.Copy(failures, m.target.alterSettings(ctx, retries, false))
	for _, t := range s.with(actionFollow) {
		if err := failures[t.name]; err != nil {
			t.fail(err)
		} else {
			m.noteSettings(t, plans[t.name])
		}
	}
	return nil
}

// recordOf returns what the state should say about a mirrored topic.
func (m *mirror) recordOf(t *topic, sourceCluster string) topicRecord {
	r := *cmp.Or(t.record, &topicRecord{TargetID: t.target.id.String(), SourceCluster: sourceCluster, Inherited: !m.created[t.name]})
	if r.SourceID == "" {
		r.SourceID = t.source.id.String()
	}
	r.Diverged, r.Deleted = m.diverged[t.name], deletion{}
	if len(t.removedRetention()) == 0 {
		r.Retention = nil
	}
	delete(m.diverged, t.name)
	return r
}

// dropRefused removes the values from a plan that the target refuses on their own. It keeps an exclusion from
// buckets, so that the topic stops rather than have its records uploaded.
func (m *mirror) dropRefused(ctx context.Context, topic string, p settingsPlan) {
	for key, value := range p.set {
		if bucketExclusions[key] != "" {
			continue
		}
		pair := key + "=" + value
		if _, known := m.refused[pair]; !known {
			err := m.target.alterSettings(ctx, map[string]settingsPlan{topic: {set: map[string]string{key: value}}}, true)[topic]
			if err != nil && !permanent(err) {
				continue
			}
			m.refused[pair] = err != nil
			if err != nil {
				m.progress.note(fmt.Sprintf("%s is left out: %v", pair, err))
			}
		}
		if m.refused[pair] {
			delete(p.set, key)
		}
	}
}

func (m *mirror) noteSettings(t *topic, p settingsPlan) {
	source := t.source.settings
	for key, value := range p.set {
		key = strings.TrimPrefix(key, defaultPrefix)
		switch was := t.target.settings[key].value; {
		case was == value || key == registryTakeovers:
		case !source[key].override:
			m.progress.noteTopic(t.name,
				fmt.Sprintf("set %s=%s, which the source inherits from its brokers; the target had %s", key, value, was))
		case weakens(key, was, value):
			m.progress.noteTopic(t.name,
				fmt.Sprintf("set %s=%s as on the source, which is less durable than the target's %s", key, value, was))
		}
	}
}

// syncOffsetRanges raises the target's end offsets where no batch will do it, and its start offsets to the source's.
func (m *mirror) syncOffsetRanges(ctx context.Context, s *snapshot) {
	topics := s.with(actionFollow)
	var stalled []cursor
	ends := map[partitionID]int64{}
	for _, t := range topics {
		t.pairs(func(source, target *partitionLog) {
			id := source.partitionID
			ends[id] = target.end
			if source.start > max(target.end, m.streams.written(id)) && (target.end > 0 || !m.created[t.name]) {
				m.progress.note(fmt.Sprintf("%s lacks offsets %d to %d: the source deleted them before they were mirrored",
					id, target.end, source.start-1))
			}
			// Older versions of Kafka may compact the last batch of a log away.
			if last, ok := m.ends[id]; ok && last == target.end && max(last, source.start) < source.end && t.compacted() {
				stalled = append(stalled, cursor{source.route, max(last, source.start)})
			}
		})
	}
	m.ends = ends
	remaining := m.source.firstBatches(ctx, stalled)
	s.heads = m.readHeads(ctx, topics)

	var placeholders []payload
	for _, t := range topics {
		t.pairs(func(source, target *partitionLog) {
			f, probed := remaining[source.partitionID]
			if target.end < source.end && (source.start == source.end ||
				probed && f.err == nil && f.first() == nil && m.streams.admitGap(source.route, target.end)) {
				last := chunk{base: source.end - 1}
				placeholders = append(placeholders, payload{target.route,
					append(preamble(last, source.start, target.end), batch.Placeholder(batch.Offset(last.base))...)})
			}
		})
	}
	written := m.target.produce(ctx, placeholders, true)

	var starts []cursor
	for _, t := range topics {
		t.pairs(func(source, target *partitionLog) {
			if p, ok := written[source.partitionID]; ok && p.err == nil {
				target.end = source.end
				m.streams.stop(source.partitionID)
			} else {
				m.reportAbout("partition", source.String(), p.err)
			}
			if start := min(source.start, target.end); start > target.start && !m.keepsRecords {
				starts = append(starts, cursor{target.route, start})
			}
		})
	}
	for _, err := range m.target.deleteRecords(ctx, starts) {
		m.report("partition", err)
	}
}

// newStreams returns a stream for each partition that has none and whose logs are known to continue each other.
func (m *mirror) newStreams(s *snapshot, tails map[partitionID]tail) (streams []*stream) {
	m.retainStreams(s)
	for _, t := range s.with(actionFollow) {
		t.pairs(func(source, target *partitionLog) {
			switch err := tails[source.partitionID].err; {
			case m.streams.state(source.partitionID).running || err == errNotCompared || m.streams.waiting(source.partitionID):
			case err != nil:
				target.err = err
			default:
				streams = append(streams, newStream(source, target))
			}
		})
	}
	return streams
}

// reportTopics reports the first error of each topic, and the topics that are left out.
func (m *mirror) reportTopics(s *snapshot) {
	for _, t := range s.topics {
		switch t.action {
		case actionSkip:
			m.progress.note(t.err.Error())
		case actionNone:
			m.progress.noteTopic(t.name, "cut over, and no longer mirrored")
		default:
			m.reportAbout("topic", t.name, m.streams.errorOf(t))
		}
	}
	for _, name := range s.unselected {
		m.progress.noteTopic(name, "not selected, because "+m.whyUnselected(s, name))
	}
}
