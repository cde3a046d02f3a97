package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"
)

// A lasting difference is one that further rounds will not remove: a row of the verification table that is not due to lag.
// It makes the mirror unready. The state keeps the latest ones, because a forced cutover cannot ask the source.

const (
	// installationInterval is how often a running mirror compares access and brokers, unless they differ or topics change.
	installationInterval = 30 * time.Second
	// lastingAfter is how long a transient error must recur to count as a difference.
	lastingAfter = 2 * time.Minute
	// maxRecordedDifferences bounds the record in the state.
	maxRecordedDifferences = 100
)

// findings is what a mirror knows about lasting differences.
type findings struct {
	round     []Check              // found by the current round
	transient map[string]error     // the current round's last transient error of each kind of check
	since     map[string]time.Time // since when every round has had one

	installation []Check
	compared     time.Time
	resources    int // topics and groups, when the installation was compared
}

// differencesKey names the record of the mirrors that have one source and one selection.
func differencesKey(cluster string, s selection) stateKey {
	name, _ := json.Marshal(slices.Sorted(slices.Values(s))) // strings always encode
	return stateKey{Kind: kindDifferences, Cluster: cluster, Name: string(name)}
}

// selectionsOf returns the selections with which mirrors of a source have run.
func (s *state) selectionsOf(cluster string) (all []selection) {
	for key := range s.differences {
		var selected selection
		if key.Cluster == cluster && json.Unmarshal([]byte(key.Name), &selected) == nil {
			all = append(all, selected)
		}
	}
	return all
}

// differencesOf returns what the mirrors of a source found last, and whether any has recorded that.
func (s *state) differencesOf(cluster string) (all []Check, recorded bool) {
	for key, checks := range s.differences {
		if key.Cluster == cluster {
			all, recorded = append(all, checks...), true
		}
	}
	return sortedDifferences(all), recorded
}

// sortedDifferences returns the rows that differ, each once.
func sortedDifferences(checks []Check) []Check {
	checks = slices.DeleteFunc(append([]Check{}, checks...), func(c Check) bool { return c.Result != Differs })
	slices.SortFunc(checks, func(a, b Check) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Detail, b.Detail))
	})
	return slices.Compact(checks)
}

// report notes an error that concerns a part of a round. kind is that of the check which it keeps from passing.
func (m *mirror) report(kind string, err error) { m.reportAbout(kind, "*", err) }

// reportAbout is report for an error that concerns the check with a name.
func (m *mirror) reportAbout(kind, name string, err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	m.progress.note(err.Error())
	if permanent(err) {
		m.found.round = append(m.found.round, unknown(kind, name, err))
	} else {
		m.found.transient[kind] = err
	}
}

// differs notes the rows that are lasting differences.
func (m *mirror) differs(checks ...Check) { m.found.round = append(m.found.round, checks...) }

// syncInstallation compares what a round cannot change: access, the brokers, and the mirror's own permissions.
func (m *mirror) syncInstallation(ctx context.Context, s *snapshot) {
	f := &m.found
	resources := len(s.with(actionFollow)) + len(s.groups)
	if len(f.installation) > 0 || resources != f.resources || time.Since(f.compared) >= installationInterval {
		checks, err := m.checkInstallation(ctx, s, Differs)
		if err == nil {
			var permissions []Check
			permissions, err = m.target.checkPermissions(ctx, namesOf(s.with(actionFollow)))
			checks = slices.Concat(checks, permissions, m.target.checkProducerIDs(ctx, Differs))
		}
		if err == nil {
			var hidden []Check
			hidden, err = m.checkVisibility(ctx, s, Differs)
			checks = append(checks, hidden...)
		}
		m.report("access", err)
		if err == nil {
			waive(checks, m.Waivers)
			f.installation, f.compared, f.resources = sortedDifferences(checks), time.Now(), resources
		}
	}
	m.differs(f.installation...)
}

// recordDifferences ends a round. One that could not see everything removes no difference.
func (m *mirror) recordDifferences(ctx context.Context, s *snapshot) error {
	key := differencesKey(s.sourceCluster, m.selection)
	was, recorded := m.store.differences[key]
	if len(m.found.transient) > 0 {
		m.differs(slices.DeleteFunc(slices.Clone(was), func(old Check) bool {
			return slices.ContainsFunc(m.found.round, func(c Check) bool { return c.Kind == old.Kind && c.Name == old.Name })
		})...)
	}
	waive(m.found.round, m.Waivers)
	now := sortedDifferences(m.found.round)
	now = now[:min(len(now), maxRecordedDifferences)]
	if recorded && slices.Equal(was, now) {
		return nil
	}
	return m.store.write(ctx, []entry{{key, now}})
}

// publishDifferences puts the round's differences into the status, with the transient errors that have lasted.
func (m *mirror) publishDifferences(now time.Time) {
	f := &m.found
	maps.DeleteFunc(f.since, func(kind string, _ time.Time) bool { return f.transient[kind] == nil })
	checks := slices.Clone(f.round)
	for kind, err := range f.transient {
		f.since[kind] = cmp.Or(f.since[kind], now)
		if now.Sub(f.since[kind]) >= lastingAfter {
			checks = append(checks, unknown(kind, "*", err))
		}
	}
	waive(checks, m.Waivers)
	checks = sortedDifferences(checks)
	for _, c := range checks {
		if c.Source != "?" { // otherwise it is an error, which has been noted
			m.progress.note(c.String())
		}
	}
	m.progress.update(func(s *Status) { s.Differences = checks })
}
