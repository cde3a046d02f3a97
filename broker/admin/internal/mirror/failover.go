package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// unreachableError is the failure of the first request that a snapshot sends to the source.
type unreachableError struct{ error }

func (e unreachableError) Unwrap() error { return e.error }

// sourceLost reports whether the source does not answer, as opposed to refusing the principal.
func sourceLost(err error) bool { return errors.As(err, new(unreachableError)) && !permanent(err) }

// failOver cuts over without the source, and reports what is therefore uncertain. cause is the source's error.
func (m *mirror) failOver(ctx context.Context, cause error) ([]string, error) {
	var s *snapshot
	err := retry(ctx, m.target.Timeout, func() (err error) {
		s, err = m.observeTarget(ctx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("no topic was cut over: %w; %w", cause, err)
	}
	mirrored := s.with(statusMirrored)
	if len(mirrored) == 0 {
		return nil, errors.Join(errAllCutOver, m.target.endOrphans(ctx, namesOf(s.topics)))
	}
	checks := []Check{{"cluster", s.sourceCluster, "?", "", Note, "nothing is verified: " + cause.Error()}}
	var incomplete []error
	for _, t := range mirrored {
		checks = append(checks, uncertainties(m.store.state, t, time.Now())...)
		incomplete = append(incomplete, knownDefects(m.store.state, t)...)
	}
	for key, old := range m.store.oldCopies {
		if old.SourceCluster == s.sourceCluster && (len(m.selection) == 0 || m.selection.includes(old.Topic)) {
			incomplete = append(incomplete, fmt.Errorf("%w: topic %s was being mirrored again, and may lack records; "+
				"its earlier copy is in topic %s", ErrDifferent, old.Topic, key.Name))
		}
	}
	checks = append(checks, m.checkMissingOffsets(ctx, s)...)

	ctx = context.WithoutCancel(ctx) // from here on an interrupt would only leave the work half done
	o := m.open(ctx, s, false, true)
	for _, x := range o.aborted {
		checks = append(checks, Check{"transaction", x.partitionID.String(), "?", fmt.Sprint(x.producer.CurrentTxnStartOffset, ".."), Note,
			"aborted here; the source may have committed it, and so may other partitions"})
	}
	if len(s.unselected) > 0 {
		checks = append(checks, Check{"topic", schemasTopic, "?", "", Note,
			"it belongs to another schema registry, and stays a mirror topic; cut it over with --topic " + schemasTopic})
	} else if slices.Contains(o.topics, schemasTopic) {
		detail := "the built-in schema registry is read-only until `streambus schema adopt`"
		if o.adopted {
			detail = "the built-in schema registry has adopted it, and skips the IDs that the source may have assigned"
		}
		checks = append(checks, Check{"registry", schemasTopic, "?", "", Note, detail})
	}
	if m.Report != nil {
		m.Report(checks)
	}
	return o.topics, errors.Join(append(incomplete, o.err)...)
}

// observeTarget takes a snapshot of the selected topics that are or were mirror topics, without their sources. The
// default selection is those in the state.
func (m *mirror) observeTarget(ctx context.Context) (*snapshot, error) {
	target, err := m.target.metadata(ctx)
	if err == nil {
		err = m.store.refresh(ctx)
	}
	if err != nil {
		return nil, err
	}
	var candidates []*topic
	sides := map[string]*side{}
	for _, name := range slices.Sorted(maps.Keys(target.topics)) {
		t := &topic{name: name, target: target.topics[name]}
		if t.record = m.store.recordOf(name, t.target, false); len(m.selection) == 0 && t.record != nil ||
			len(m.selection) > 0 && m.selection.includes(name) {
			candidates, sides[name] = append(candidates, t), t.target
		}
	}
	m.target.listOffsets(ctx, logsOf(sides))
	m.target.describeSettings(ctx, sides)
	return selectFailover(candidates, m.selection)
}

// selectFailover decides which topics of the target a failover concerns. It fails unless they have a single source,
// because only one is known to be lost.
func selectFailover(candidates []*topic, selected selection) (*snapshot, error) {
	s, bySource := &snapshot{}, map[string][]string{}
	for _, t := range candidates {
		switch {
		case t.target.err != nil:
			return nil, t.target.err
		case t.target.settings.cutOver():
			t.status = statusCutOver
		case !t.target.settings.mirrored():
			continue
		case t.name == schemasTopic && len(selected) == 0 && !t.record.Registry:
			s.unselected = append(s.unselected, t.name)
			continue
		default:
			if t.status = statusMirrored; t.record != nil {
				s.sourceCluster = t.record.SourceCluster
				bySource[s.sourceCluster] = append(bySource[s.sourceCluster], t.name)
			}
		}
		s.topics = append(s.topics, t)
	}
	found := namesOf(s.topics)
	for _, name := range selected.literals() {
		if !slices.Contains(found, name) {
			return nil, permanentf("the target has no mirror topic %s", name)
		}
	}
	if len(found) == 0 {
		return nil, permanentf("the target has no record of a selected mirror topic; name them with --topic")
	}
	if len(bySource) > 1 {
		var lists []string
		for _, id := range slices.Sorted(maps.Keys(bySource)) {
			lists = append(lists, fmt.Sprintf("cluster %s: %s", id, abridge(bySource[id], ", ")))
		}
		return nil, permanentf("the target mirrors several sources; select the topics of the lost one with --topic:\n  %s",
			strings.Join(lists, "\n  "))
	}
	return s, nil
}

// uncertainties returns the rows that say what a topic may lack.
func uncertainties(s *state, t *topic, now time.Time) []Check {
	since := func(at time.Time) string {
		if at.IsZero() {
			return "no mirror has recorded when they were last current"
		}
		return fmt.Sprintf("current as of %s, %v ago; later ones may be missing", at.UTC().Format(time.RFC3339), now.Sub(at).Round(time.Second))
	}
	c := s.currencyOf(t)
	checks := []Check{
		{"topic", t.name, "?", partitionCount(t.target), Note, "records: " + since(c.Records)},
		{"group", "*/" + t.name, "?", "", Note, "committed offsets: " + since(c.Offsets)},
	}
	for _, l := range t.target.logs {
		if _, ok := s.copyOf(t, l.index); !ok && strings.Contains(t.target.settings["cleanup.policy"].value, "compact") {
			checks = append(checks, Check{"partition", l.String(), "?", "", Note,
				"no audit has compared it with the source, so it may have keys that the source had deleted"})
		}
	}
	return checks
}

// knownDefects returns an ErrDifferent for each way in which a topic had stopped following its source, or may have.
func knownDefects(s *state, t *topic) (all []error) {
	if t.record != nil && t.record.Diverged != "" {
		all = append(all, fmt.Errorf("%w: topic %s had diverged: %s", ErrDifferent, t.name, t.record.Diverged))
	}
	for i, l := range t.target.logs {
		if t.record != nil && i < len(t.record.Emptied) && l.err == nil && l.end < t.record.Emptied[i] {
			all = append(all, fmt.Errorf("%w: %s was emptied by `streambus mirror reverse`, and lacks the source's offsets from %d to "+
				"at least %d", ErrDifferent, l.partitionID, l.end, t.record.Emptied[i]-1))
		}
		if r, ok := s.copyOf(t, l.index); ok && !r.Proven {
			why := cmp.Or(r.Stale, unconfirmed)
			all = append(all, fmt.Errorf("%w: %w", ErrDifferent, staleError{id: l.partitionID, why: why, cutOver: true}))
		}
	}
	return all
}

// checkMissingOffsets names the groups that have consumed a topic, but lack an offset for one of its partitions.
func (m *mirror) checkMissingOffsets(ctx context.Context, s *snapshot) (checks []Check) {
	listed, err := m.target.listGroups(ctx)
	if err != nil {
		return []Check{{"group", "*", "?", "?", Note, err.Error()}}
	}
	names := slices.Sorted(slices.Values(m.store.groups(s.sourceCluster)))
	groups, topics := m.target.fetchGroups(ctx, names, func(name string) bool { return listed[name].share }), s.with(statusMirrored)
	for _, name := range names {
		if err := groups[name].err; err != nil {
			checks = append(checks, Check{"group", name, "?", "?", Note, err.Error()})
			continue
		}
		var missing []string
		for _, t := range topics {
			if len(m.store.claims[offsetsKey(s.sourceCluster, name, t.name)]) == 0 {
				continue
			}
			for _, l := range t.target.logs {
				if groups[name].of(l.partitionID) == noCommit {
					missing = append(missing, l.String())
				}
			}
		}
		if len(missing) > 0 {
			checks = append(checks, Check{"group", name, "?", "-", Note,
				"it has no offset for " + abridge(missing, ", ") + ", so auto.offset.reset applies"})
		}
	}
	return append(checks, Check{"group", "*", "?", fmt.Sprintf("groups=%d", len(names)), Note,
		"auto.offset.reset applies to any group whose offsets were never mirrored"})
}
