package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/text"
)

// These checks say what the target may lack after a forced cutover. They read only the target and its state.

func (in *inspection) checkLeftOut(ctx context.Context) (checks []Check) {
	for _, t := range slices.Concat(in.s.with(actionSalvage), in.s.with(actionRefuse)) {
		checks = append(checks, newCheck("topic", t.name, "?", partitionCount(t.target), Differs, t.err.Error()))
	}
	if len(in.s.unselected) > 0 {
		checks = append(checks, newCheck("topic", schemasTopic, "?", "", Differs,
			"it belongs to another schema registry, and stays a mirror topic; cut it over with --topic "+schemasTopic))
	}
	return append(checks, in.target.checkRecordedTopics(ctx, in.store.state, in.forced.sources, in.selection)...)
}

func (in *inspection) checkCurrency(context.Context) (checks []Check) {
	for _, t := range in.s.forced() {
		checks = append(checks, uncertainties(in.store.state, t, time.Now())...)
	}
	return checks
}

func (in *inspection) checkDefects(context.Context) (checks []Check) {
	f := in.forced
	for _, t := range in.s.forced() {
		checks = append(checks, knownDefects(f.store.state, t)...)
	}
	for key, old := range f.store.oldCopies {
		if f.store.replacing(old) && slices.Contains(f.sources, old.SourceCluster) && f.selection.admits(old.Topic) &&
			(f.verified == nil || !f.verified.matches(old.Topic)) {
			checks = append(checks, newCheck("topic", old.Topic, "?", "", Differs,
				"it was being mirrored again, and may lack records; its earlier copy is in topic "+key.Name))
		}
	}
	return checks
}

func (in *inspection) checkTargetFaults(context.Context) (checks []Check) {
	f, seen := in.forced, in.forced.seen()
	for _, t := range in.s.forced() {
		checks = append(checks, shortfalls(t, seen[t.name], f.limit.faults)...)
	}
	if errors.Is(f.cause, errTargetSlow) {
		checks = append(checks, unknown("topic", "*", f.cause))
	}
	return checks
}

// checkUsable returns a row for each topic that no application may use, without knowing whom the source allows. If a mirror
// has compared both clusters, only a DENY counts, which it may have copied since.
func (in *inspection) checkUsable(ctx context.Context) []Check {
	_, compared := in.store.differencesOf(in.forced.sources)
	compared = compared || in.forced.verified != nil
	c := accessComparison{source: newPolicy(nil, "", "")}
	err := retry(ctx, in.target.Timeout, func() error {
		x := in.target.installation(ctx, nil)
		c.target = x.policy
		return x.policyErr
	})
	switch {
	case denied(err) && !compared:
		return ifDenied("access", err)
	case err != nil:
		return unlessDenied("access", "*", err)
	case compared:
		c.source = c.target
		c.source.fallback = cmp.Or(c.target.fallback, "false")
	}
	return sortedDifferences(c.compare(topicResources(namesOf(in.s.forced()))))
}

// checkRecorded returns the mirror's last findings in place of a verification.
func (in *inspection) checkRecorded(ctx context.Context) []Check {
	if in.forced.verified != nil {
		return nil
	}
	cause := strings.ReplaceAll(in.forced.cause.Error(), "\n  ", " ")
	checks := []Check{newCheck("cluster", in.s.sourceCluster, "?", "", Note, "nothing is verified: "+cause)}
	recorded, _ := in.store.differencesOf(in.forced.sources)
	for _, c := range recorded {
		// The mirror of release 0.9 records outdated brokers, and checkTargetRelease has found none now.
		outdated := c.Kind == "broker" && strings.HasPrefix(c.Name, "producer-ids/")
		if name, ok := c.topic(); !outdated && (!ok || in.selection.admits(name)) {
			checks = append(checks, c)
		}
	}
	return append(checks, in.checkMissingOffsets(ctx, in.s.sourceCluster, in.s.forced())...)
}

// uncertainties returns the rows that say up to which time a topic is current.
func uncertainties(s *state, t *topic, now time.Time) []Check {
	since := func(what string, at time.Time) string {
		if at.IsZero() {
			return what + ": no mirror has recorded that they were ever current"
		}
		return fmt.Sprintf("%s: current as of %s, %v ago; later ones may be missing",
			what, at.UTC().Format(time.RFC3339), now.Sub(at).Round(time.Second))
	}
	c := s.currencyOf(t)
	checks := []Check{
		newCheck("topic", t.name, "?", partitionCount(t.target), Note, since("records", c.Records)),
		newCheck("group", "*/"+t.name, "?", "", Note, since("committed offsets", c.Offsets)),
	}
	if c.Records.IsZero() {
		checks[0].Result = Differs
	}
	for _, l := range t.target.logs {
		if _, ok := s.copyOf(t, l.index); !ok && strings.Contains(t.target.settings["cleanup.policy"].value, "compact") {
			checks = append(checks, newCheck("partition", l.String(), "?", "", Note,
				"no audit has compared it with the source, so it may have keys that the source had deleted"))
		}
	}
	return checks
}

// knownDefects returns a row for each partition that is on record as incomplete or stale.
func knownDefects(s *state, t *topic) (checks []Check) {
	for i, l := range t.target.logs {
		defect := func(detail string) {
			checks = append(checks, newCheck("partition", l.String(), "?", "", Differs, detail))
		}
		if t.record != nil && i < len(t.record.Emptied) && l.err == nil && l.end < t.record.Emptied[i] {
			defect(fmt.Sprintf("%s was emptied by `streambus mirror reverse`, and lacks the source's offsets from %d to at least %d",
				l.partitionID, l.end, t.record.Emptied[i]-1))
		}
		if r, ok := s.copyOf(t, l.index); ok && !r.Proven {
			defect(staleError{id: l.partitionID, why: cmp.Or(r.Stale, unconfirmed), cutOver: true}.Error())
		}
	}
	return checks
}

// checkMissingOffsets names the groups that have consumed a topic, but lack an offset for one of its partitions.
func (m *mirror) checkMissingOffsets(ctx context.Context, cluster string, topics []*topic) (checks []Check) {
	listed, err := m.target.listGroups(ctx)
	if err != nil {
		return []Check{newCheck("group", "*", "?", "?", Note, err.Error())}
	}
	names := slices.Sorted(slices.Values(m.store.groups(cluster)))
	groups := m.target.fetchGroups(ctx, names, func(name string) bool { return listed[name].IsShare() })
	for _, name := range names {
		if err := groups[name].err; err != nil {
			checks = append(checks, newCheck("group", name, "?", "?", Note, err.Error()))
			continue
		}
		var missing []string
		for _, t := range topics {
			if len(m.store.claims[offsetsKey(cluster, name, t.name)]) == 0 {
				continue
			}
			for _, l := range t.target.logs {
				if groups[name].of(l.partitionID) == noCommit {
					missing = append(missing, l.String())
				}
			}
		}
		if len(missing) > 0 {
			checks = append(checks, newCheck("group", name, "?", "-", Note,
				"it has no offset for "+text.Abridge(missing, 5, ", ")+", so auto.offset.reset applies"))
		}
	}
	return append(checks, newCheck("group", "*", "?", fmt.Sprintf("groups=%d", len(names)), Note,
		"auto.offset.reset applies to any group whose offsets were never mirrored"))
}
