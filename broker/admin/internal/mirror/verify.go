package mirror

import (
	"context"
	"fmt"
	"slices"
)

// verification is a comparison and the snapshot that it rests on.
type verification struct {
	*snapshot
	checks []Check
}

// matches reports whether the first partition of a topic was found to have the same log on both clusters.
func (v *verification) matches(topic string) bool {
	return slices.ContainsFunc(v.checks, func(c Check) bool {
		return c.Kind == "partition" && c.Name == partitionID{topic, 0}.String() && c.Result == OK
	})
}

// Verify compares both clusters and changes nothing. Beside the table it returns ErrDifferent if a consumer or producer
// would see a difference, or if a check could not be made.
func Verify(ctx context.Context, source, target *Cluster, o Options) ([]Check, error) {
	v, err := newMirror(source, target, o).verify(ctx)
	if err != nil {
		return nil, err
	}
	return v.checks, verdict(v.checks)
}

func (m *mirror) verify(ctx context.Context) (*verification, error) {
	s, err := m.observe(ctx)
	if err != nil {
		return nil, err
	}
	if len(s.topics) == len(s.with(actionSkip)) {
		return nil, nothingToMirror(s, false)
	}
	if err := m.auditUnproven(ctx, s); err != nil {
		return nil, err
	}
	v := &verification{snapshot: s}
	e := m.gatherEvidence(ctx, s)
	for _, t := range s.topics {
		v.checks = append(v.checks, m.compareLogs(t, e)...)
		if t.action == actionFollow {
			v.checks = append(v.checks, slices.Concat(
				compareSettings(t), compareReplicas(t, s.targetBrokers, m.Replicas), compareOverrides(t, m.cutoverOnly()))...)
		}
	}
	v.checks = append(v.checks, m.checkSelection(ctx, s)...)
	if len(s.with(actionFollow)) > 0 {
		groups, err := m.observeGroups(ctx, s)
		v.checks = append(v.checks, m.checkGroups(ctx, groups, err)...)
	}
	if m.ACLs && len(s.with(actionNone)) < len(s.topics) {
		v.checks = append(v.checks, compareACLs(m.observeACLs(ctx, s))...)
	}
	if len(s.with(actionFollow)) > 0 {
		checks, _ := m.checkInstallation(ctx, s, m.cutoverOnly()) // the error has its row
		v.checks = append(v.checks, checks...)
		if !m.Force { // a forced cutover checks that with or without a verification
			v.checks = append(v.checks, m.target.checkProducerIDs(ctx, m.cutoverOnly())...)
		}
	}
	if m.Quotas && len(s.with(actionNone)) < len(s.topics) {
		v.checks = append(v.checks, compareQuotas(m.observeQuotas(ctx, s))...)
	}
	waive(v.checks, m.Waivers)
	return v, ctx.Err()
}

// cutoverOnly returns the result of a check that matters only once the clients move: a difference for a cutover, and
// otherwise a note.
func (m *mirror) cutoverOnly() string {
	if m.cutover {
		return Differs
	}
	return Note
}

// compareLogs is compareTopic, with the reason why a stream has stopped.
func (m *mirror) compareLogs(t *topic, e evidence) []Check {
	if err := m.streams.errorOf(t); t.action == actionFollow && permanent(err) {
		t.fail(err)
	}
	return compareTopic(t, e)
}

func (m *mirror) gatherEvidence(ctx context.Context, s *snapshot) evidence {
	mirrored := s.with(actionFollow)
	cutOver := slices.DeleteFunc(s.with(actionNone), func(t *topic) bool { return t.source == nil })
	return evidence{
		tails: m.readTails(ctx, slices.Concat(mirrored, cutOver), func(partitionID) bool { return true }),
		heads: m.readHeads(ctx, mirrored),
	}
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

// checkSelection points out topics that the operator may believe to be mirrored, and what the principal cannot list.
func (m *mirror) checkSelection(ctx context.Context, s *snapshot) (checks []Check) {
	for _, name := range s.unselected {
		checks = append(checks, Check{"topic", name, "present", "", Note, "not selected, because " + m.whyUnselected(s, name)})
	}
	hidden, err := m.checkVisibility(ctx, s, m.cutoverOnly())
	if err != nil {
		hidden = append(hidden, unknown("access", "mirror/*", err))
	}
	return append(checks, hidden...)
}

// checkGroups compares the result of observeGroups.
func (m *mirror) checkGroups(ctx context.Context, groups []*group, err error) (checks []Check) {
	if err == nil {
		err = m.source.checkSeesAllGroups(ctx)
	}
	for _, g := range groups {
		checks = append(checks, compareGroup(g)...)
	}
	if err != nil {
		return append(checks, unknown("group", "*", err))
	}
	return append(checks, Check{"group", "*", fmt.Sprintf("groups=%d", len(groups)), "", OK, ""})
}
