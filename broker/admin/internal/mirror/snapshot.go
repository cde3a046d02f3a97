package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/streambus/streambus/wire/client"
	"github.com/streambus/streambus/wire/client/groups"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// snapshot is the selected topics of both clusters at about one time.
type snapshot struct {
	sourceCluster string
	targetCluster string
	sourceBrokers []int32
	targetBrokers int
	targetTopics  map[string]*side     // selected or not
	topics        []*topic             // sorted by name
	unselected    []string             // topics that only the default selection leaves out
	noRegistry    error                // why schemasTopic is among them although it was wanted: errOwnRegistry, or a missing permission
	caughtUp      map[string]time.Time // up to which time the target had each topic's records, before its offsets were read

	// The rest is set once logs, groups and ACLs have been read.
	heads   map[partitionID]fetched
	fences  []acl
	groups  []*group
	revoked []acl // dropped on the target on purpose

	sourceGroups map[string]groups.Listed // including those without offsets
}

// with returns the topics that have an action.
func (s *snapshot) with(a action) (topics []*topic) {
	for _, t := range s.topics {
		if t.action == a {
			topics = append(topics, t)
		}
	}
	return topics
}

// pending reports whether some topic is neither cut over nor left out.
func (s *snapshot) pending() bool {
	return slices.ContainsFunc(s.topics, func(t *topic) bool { return t.action != actionNone && t.action != actionSkip })
}

// observe takes a snapshot. The order of its reads keeps another process from making a topic look diverged: the target's
// offsets come before the source's, and before the setting that says whether producers may have raised them.
func (m *mirror) observe(ctx context.Context) (*snapshot, error) {
	caughtUp := m.recordsCaughtUp()
	source, target, err := m.listTopics(ctx)
	if err != nil {
		return nil, err
	}
	names := slices.Collect(maps.Keys(source.topics))
	for name, side := range target.topics { // the source may have deleted them
		if r := m.store.recordOf(topicKey(name), side); r != nil && r.SourceCluster == source.clusterID && m.includes(name) {
			names = append(names, name)
		}
	}
	s := m.pair(source, target, names, m.includes)
	s.caughtUp = caughtUp
	m.target.describeSettings(ctx, m.describeSides(ctx, s))
	// Reverse records a topic as pending before it makes it a mirror topic, so the state must be newer than the settings.
	if err := m.store.refresh(ctx); err != nil {
		return nil, err
	}
	if len(m.selection) == 0 {
		m.selectRegistry(ctx, s)
	}
	// Only the source's state tells whether its mirror topics follow the target. An ordinary source need not reveal it.
	theirs, theirsErr := newState(), error(nil)
	if slices.ContainsFunc(s.topics, func(t *topic) bool { return t.source != nil && t.source.settings.mirrored() }) {
		theirsErr = m.theirs.refresh(ctx)
		theirs = m.theirs.state
	}
	for _, t := range s.topics {
		t.record = m.store.recordOf(topicKey(t.name), t.target)
		t.history = historyOf(t.name, source.clusterID, target.clusterID, m.store.state, theirs)
		t.decide(commandMirror)
		if t.action == actionCreate && t.source.settings.mirrored() && theirsErr != nil {
			t.fail(fmt.Errorf("topic %s of the source may be a mirror of the target's: %w", t.name, theirsErr))
		}
	}
	m.confirmDeletions(ctx, s)
	m.markStale(s)
	return s, ctx.Err()
}

// listTopics reads the metadata of both clusters, and then the state.
func (m *mirror) listTopics(ctx context.Context) (source, target metadata, err error) {
	source, err = m.source.metadata(ctx)
	if err != nil {
		return source, target, unreachableError{err}
	}
	if m.last != nil && source.clusterID != m.last.sourceCluster {
		return source, target, permanentf("%s: its cluster ID has changed from %s to %s, as after the loss of all disks",
			m.source.Name, m.last.sourceCluster, source.clusterID)
	}
	target, err = m.target.metadata(ctx)
	if err != nil {
		return source, target, err
	}
	if err := m.checkTargetRelease(ctx); err != nil {
		return source, target, err
	}
	return source, target, m.store.refresh(ctx)
}

// pair makes a snapshot of the topics that are selected by name, and of the candidates that includes accepts.
func (m *mirror) pair(source, target metadata, candidates []string, includes func(string) bool) *snapshot {
	s := &snapshot{sourceCluster: source.clusterID, sourceBrokers: source.brokers,
		targetCluster: target.clusterID, targetBrokers: len(target.brokers), targetTopics: target.topics}
	names := append(m.selection.literals(), candidates...)
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if includes(name) {
			s.topics = append(s.topics, &topic{name: name, source: source.topics[name], target: target.topics[name]})
		} else if len(m.selection) == 0 && !clusterOwn(name) {
			s.unselected = append(s.unselected, name)
		}
	}
	return s
}

// describeSides fills in the offsets of both sides, and the source's settings. It returns the target's sides.
func (m *mirror) describeSides(ctx context.Context, s *snapshot) map[string]*side {
	sources, targets := map[string]*side{}, map[string]*side{}
	for _, t := range s.topics {
		if t.source != nil && t.source.err == nil {
			sources[t.name] = t.source
		}
		if t.target != nil && t.target.err == nil {
			targets[t.name] = t.target
		}
	}
	m.target.listOffsets(ctx, logsOf(targets))
	m.source.listOffsets(ctx, logsOf(sources))
	m.source.describeSettings(ctx, sources)
	return targets
}

// includes reports whether a topic is selected.
func (m *mirror) includes(topic string) bool {
	return m.selection.includes(topic) || (len(m.selection) == 0 && m.alsoSelected[topic])
}

// whyUnselected explains why the default selection leaves a topic out.
func (m *mirror) whyUnselected(s *snapshot, topic string) string {
	switch {
	case topic != schemasTopic:
	case denied(s.noRegistry):
		return "the principal lacks READ or DESCRIBE_CONFIGS on it in the source"
	case s.noRegistry != nil:
		return s.noRegistry.Error()
	case m.purpose == forCutover:
		return "it goes last: make the old schema registry read-only, then cut over with --topic " + schemasTopic +
			", or run `streambus schema import` if the target has its own"
	}
	return "its name begins with _; --topic '*' selects all topics"
}

// selectRegistry removes the source's schema registry from the default selection if the target has one of its own, or if
// the principal may not begin to mirror it. Clusters often reserve the topic for their registry.
func (m *mirror) selectRegistry(ctx context.Context, s *snapshot) {
	at := slices.IndexFunc(s.topics, func(t *topic) bool { return t.name == schemasTopic })
	if at < 0 {
		return
	}
	t := s.topics[at]
	begins := t.target == nil && t.source != nil
	if begins && t.source.err == nil && len(t.source.logs) > 0 { // after any other error, a later round decides
		t.source.err = m.source.probeRead(ctx, t.source.logs[0])
	}
	switch {
	case begins && denied(t.source.err):
		s.noRegistry = t.source.err
	case t.target != nil && t.target.err == nil && !t.target.settings.everMirrored():
		s.noRegistry = errOwnRegistry
	default:
		return
	}
	s.topics, s.unselected = slices.Delete(s.topics, at, at+1), append(s.unselected, schemasTopic)
}

// probeRead returns nil if the principal can fetch from a partition.
func (c *Cluster) probeRead(ctx context.Context, log partitionLog) error {
	if log.err != nil {
		return log.err
	}
	return c.firstBatches(ctx, []cursor{{log.route, log.start}})[log.partitionID].err
}

func logsOf(topics map[string]*side) (logs []*partitionLog) {
	for _, t := range topics {
		for i := range t.logs {
			logs = append(logs, &t.logs[i])
		}
	}
	return logs
}

// readTails reads the last batch that both clusters hold, of those partitions that have one and that wanted accepts.
func (m *mirror) readTails(ctx context.Context, topics []*topic, wanted func(partitionID) bool) map[partitionID]tail {
	var sources, targets []cursor
	compacted, compared := map[string]bool{}, map[partitionID]bool{}
	for _, t := range topics {
		compacted[t.name] = t.compacted()
		t.pairs(func(source, target *partitionLog) {
			if offset, ok := lastCommonOffset(source, target); ok && wanted(source.partitionID) {
				sources, targets = append(sources, cursor{source.route, offset}), append(targets, cursor{target.route, offset})
				r := cmp.Or(t.record, &topicRecord{})
				compared[source.partitionID] = int(source.index) < len(r.Compared) && offset < r.Compared[source.index]
			}
		})
	}
	fromSource, fromTarget := m.source.firstBatches(ctx, sources), m.target.firstBatches(ctx, targets)
	tails := make(map[partitionID]tail, len(sources))
	for _, at := range sources {
		source, target := fromSource[at.partitionID], fromTarget[at.partitionID]
		last := tail{at.offset, source.first(), target.first(), cmp.Or(source.err, target.err)}
		if last.err == nil && !compacted[at.topic] && last.inconclusive() {
			last.err = fmt.Errorf("a fetch of %s at offset %d returned no batch", at.partitionID, at.offset)
		}
		if compared[at.partitionID] && last.bothAbort() { // each cluster wrote its own marker for the same transactions
			last.target = last.source
		}
		tails[at.partitionID] = last
	}
	return tails
}

// observeGroups is observeOffsets with the settings of share groups, which a failback leaves alone.
func (m *mirror) observeGroups(ctx context.Context, s *snapshot) ([]*group, error) {
	groups, err := m.observeOffsets(ctx, s)
	for _, g := range groups {
		if g.onSource && g.share && g.err == nil && !g.hasMoved() && m.purpose != forBack {
			g.settings, g.err = m.observeShareSettings(ctx, g.name)
		}
	}
	s.groups = groups
	return groups, err
}

// observeOffsets reads the groups that have offsets in mirrored topics, sorted by name. It reads the target, then the
// state, then the source: a commit by another process is then already claimed, and never newer than the source's offset.
func (m *mirror) observeOffsets(ctx context.Context, s *snapshot) ([]*group, error) {
	onSource, err := m.source.listGroups(ctx)
	if err != nil {
		return nil, err
	}
	s.sourceGroups = onSource
	onTarget, err := m.target.listGroups(ctx)
	if err != nil {
		return nil, err
	}
	names := slices.AppendSeq(m.store.groups(s.sourceCluster), maps.Keys(onSource))
	slices.Sort(names)
	names = slices.Compact(names)
	isShare := func(name string) bool {
		if g, ok := onSource[name]; ok {
			return g.IsShare()
		}
		return onTarget[name].IsShare()
	}
	targets := m.target.fetchGroups(ctx, names, isShare)
	if err := m.store.refresh(ctx); err != nil {
		return nil, err
	}
	sources := m.source.fetchGroups(ctx, names, isShare)

	mirrored := map[string]*topic{}
	for _, t := range s.with(actionFollow) {
		mirrored[t.name] = t
	}
	var groups []*group
	for _, name := range names {
		source, target := sources[name], targets[name]
		g := &group{
			name: name, share: isShare(name), sourceMembers: onSource[name].HasMembers(), targetMembers: onTarget[name].HasMembers(),
			moved: m.store.moved[movedKey(s.sourceCluster, name)], err: cmp.Or(source.err, target.err),
		}
		ids := slices.AppendSeq(slices.Collect(maps.Keys(source.offsets)), maps.Keys(target.offsets))
		slices.SortFunc(ids, func(a, b partitionID) int {
			return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.index, b.index))
		})
		for _, id := range slices.Compact(ids) {
			t := mirrored[id.topic]
			if t == nil || id.index < 0 || int(id.index) >= len(t.target.logs) {
				continue
			}
			claimed := m.store.claimed(offsetsKey(s.sourceCluster, name, id.topic), t.target.id, id.index)
			if from, to := t.source.logs[id.index], t.target.logs[id.index]; from.err != nil || to.err != nil {
				g.unavailable = append(g.unavailable, position{partitionID: id, claimed: claimed})
			} else {
				g.positions = append(g.positions, position{
					partitionID: id, source: source.of(id), target: target.of(id),
					claimed:     claimed,
					inherited:   t.record == nil || t.record.Inherited,
					sourceStart: from.start, targetStart: to.start, targetEnd: max(to.end, m.streams.written(id)),
				})
				if lag, known := source.lags[id]; known {
					g.finished += max(from.end-source.of(id).offset-lag, 0)
				}
			}
		}
		_, g.onSource = onSource[name]
		_, listed := onTarget[name]
		g.deleted = g.moved && !listed && len(target.offsets) == 0 && target.err == nil
		if source.err != nil || len(g.positions) > 0 {
			groups = append(groups, g)
		}
	}
	return groups, nil
}

// observeShareSettings compares the settings of a share group.
func (m *mirror) observeShareSettings(ctx context.Context, group string) ([]settingDifference, error) {
	source, err := m.source.groupSettings(ctx, group)
	if err != nil {
		return nil, err
	}
	target, err := m.target.groupSettings(ctx, group)
	return compareShareSettings(source, target), err
}

// observeACLs plans the ACL changes. It reads the state, then the target, then the source, so that an ACL that another
// process is creating never looks revoked.
func (m *mirror) observeACLs(ctx context.Context, s *snapshot) (aclPlan, error) {
	known := m.store.aclsOf(s.sourceCluster)
	target, targetErr := m.target.describeACLs(ctx, "")
	source, err := m.source.describeACLs(ctx, "")
	if errors.Is(err, kerr.SecurityDisabled) || client.Unsupported(err) {
		return aclPlan{}, errNoAuthorizer
	}
	if err != nil {
		return aclPlan{}, fmt.Errorf("%w; --acls=false leaves ACLs out", err)
	}
	// After its cutover, a topic's own ACLs belong to the target: cleaning up the source must not lock its clients out.
	cutOver := map[string]bool{}
	for _, t := range s.with(actionNone) {
		cutOver[t.name] = true
	}
	p := planACLs(source, target, known, func(a acl) bool {
		return m.selection.covers(a) &&
			!(a.Resource == kmsg.ACLResourceTypeTopic && a.Pattern == kmsg.ACLResourcePatternTypeLiteral && cutOver[a.Name])
	})
	switch n := len(source) - p.outOfScope; {
	case targetErr == nil:
		p.keepOwnAccess(mirrorPrincipals(target, m.target.User))
		s.revoked, s.fences = p.revoked, p.fences
		return p, nil
	case !errors.Is(targetErr, kerr.SecurityDisabled):
		return aclPlan{}, fmt.Errorf("%w; --acls=false leaves ACLs out", targetErr)
	case n > 0:
		return aclPlan{}, permanentf("the target does not authorize clients, so %d ACLs of the source would not apply: "+
			"give it a listener with authentication, or leave ACLs out with --acls=false", n)
	}
	return aclPlan{}, nil
}

// readHeads reads the source's first batch of each partition whose log starts later on the target.
func (m *mirror) readHeads(ctx context.Context, topics []*topic) map[partitionID]fetched {
	var heads []cursor
	for _, t := range topics {
		t.pairs(func(source, target *partitionLog) {
			if target.start > source.start {
				heads = append(heads, cursor{source.route, source.start})
			}
		})
	}
	return m.source.firstBatches(ctx, heads)
}
