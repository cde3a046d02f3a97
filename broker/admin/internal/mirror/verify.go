package mirror

import (
	"context"
	"fmt"
	"path"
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

// Verify compares both clusters and changes nothing. Beside the table it returns ErrDifferent if a cutover would be
// refused, if a consumer or producer would see a difference, or if a check could not be made.
func Verify(ctx context.Context, source, target *Cluster, o Options) ([]Check, error) {
	v, err := newMirror(source, target, o, forVerify).verify(ctx)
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
		return nil, m.nothingToMirror(s)
	}
	if err := m.auditUnproven(ctx, s); err != nil {
		return nil, err
	}
	p := m.purpose
	if p == forForce {
		// A forced cutover shows the whole comparison, but takes its verdict from its own column.
		p = forVerify
	}
	return &verification{s, m.inspect(ctx, p, s, stage{})}, ctx.Err()
}

func (in *inspection) checkLogs(ctx context.Context) (checks []Check) {
	mirrored := in.s.with(actionFollow)
	if in.purpose == forReady {
		for _, t := range mirrored {
			t.pairs(func(source, target *partitionLog) {
				if head, ok := in.s.heads[source.partitionID]; ok && head.err == nil {
					checks = append(checks, compareStarts(Check{Kind: "partition", Name: source.String()}, source, target, head))
				}
			})
		}
		return checks
	}
	cutOver := slices.DeleteFunc(in.s.with(actionNone), func(t *topic) bool { return t.source == nil })
	e := evidence{tails: in.readTails(ctx, slices.Concat(mirrored, cutOver), func(partitionID) bool { return true })}
	if in.purpose != forBack {
		e.heads = in.readHeads(ctx, mirrored)
	}
	for _, t := range in.s.topics {
		// A rehearsal accepts lag, so it must not accept a stream that has stopped.
		if err := in.streams.errorOf(t); t.action == actionFollow && err != nil && (permanent(err) || in.Rehearse) {
			t.fail(err)
		}
		if t.phase == phaseRecreated {
			if run := in.rebuilds[t.target.id]; run != nil && run.blocked() {
				t.fail(fmt.Errorf("%w; %w", t.err, run.err))
			}
		}
		checks = append(checks, compareTopic(t, e)...)
	}
	return in.withFailures(checks, "partition")
}

// withFailures adds the last round's errors of one kind to a rehearsal's rows. They would otherwise pass for lag.
func (in *inspection) withFailures(checks []Check, kind string) []Check {
	if !in.Rehearse {
		return checks
	}
	if err := in.found.transient[kind]; err != nil {
		checks = append(checks, unknown(kind, "*", err))
	}
	return union(checks, slices.DeleteFunc(slices.Clone(in.found.round), func(c Check) bool { return c.Kind != kind || c.Err == nil }))
}

func (in *inspection) checkSettings(context.Context) (checks []Check) {
	for _, t := range in.s.with(actionFollow) {
		for _, c := range append(compareSettings(t), compareReplicas(t, in.s.targetBrokers, in.Replicas)...) {
			if in.purpose != forReady || (t.planned != nil && !t.planned.changes(path.Base(c.Name))) {
				checks = append(checks, c)
			}
		}
	}
	return checks
}

func (in *inspection) checkOverrides(context.Context) (checks []Check) {
	for _, t := range in.s.with(actionFollow) {
		checks = append(checks, compareOverrides(t)...)
	}
	return checks
}

// checkSelection points out topics that the operator may believe to be mirrored.
func (in *inspection) checkSelection(context.Context) (checks []Check) {
	for _, name := range in.s.unselected {
		checks = append(checks, newCheck("topic", name, "present", "", Note, "not selected, because "+in.whyUnselected(in.s, name)))
	}
	return checks
}

// checkGroups also puts the groups into the snapshot, for the checks that follow.
func (in *inspection) checkGroups(ctx context.Context) (checks []Check) {
	if in.purpose == forReady {
		for _, g := range in.s.groups {
			if g.err == nil {
				checks = append(checks, compareFrozen(g)...)
			}
		}
		return checks
	}
	groups, err := in.observeGroups(ctx, in.s)
	if err == nil {
		err = in.source.checkSeesAllGroups(ctx)
	}
	for _, g := range groups {
		checks = append(checks, compareGroup(g)...)
		if in.Rehearse && g.sourceMembers {
			// Its members on the source may yet overtake the offsets that it has committed on the target.
			checks = append(checks, compareFrozen(g)...)
		}
	}
	all := newCheck("group", "*", fmt.Sprintf("groups=%d", len(groups)), "", OK, "")
	if err != nil {
		all = unknown("group", "*", err)
	}
	return in.withFailures(append(checks, all), "group")
}

// checkACLs also puts the revoked ACLs into the snapshot, for the checks that follow.
func (in *inspection) checkACLs(ctx context.Context) []Check {
	if !in.ACLs {
		return nil
	}
	if in.purpose == forReady {
		return compareFences(in.s.fences)
	}
	return compareACLs(in.observeACLs(ctx, in.s))
}

func (in *inspection) checkQuotas(ctx context.Context) []Check {
	if !in.Quotas || in.purpose == forReady {
		return nil
	}
	return compareQuotas(in.observeQuotas(ctx, in.s))
}
