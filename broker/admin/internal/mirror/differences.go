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

// differencesOf returns what the mirrors of some sources found last, and whether any has recorded that.
func (s *state) differencesOf(clusters []string) (all []Check, recorded bool) {
	for key, checks := range s.differences {
		if slices.Contains(clusters, key.Cluster) {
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
	return slices.CompactFunc(checks, sameRow)
}

func sameRow(a, b Check) bool {
	return a.String() == b.String() && a.Source == b.Source && a.Target == b.Target
}

// union returns the rows of both lists, each once. The result of a later row replaces that of an equal, earlier one.
func union(checks, more []Check) (all []Check) {
	positions := map[string]int{}
	for _, c := range slices.Concat(checks, more) {
		if at, ok := positions[c.String()]; ok {
			all[at] = c
		} else {
			positions[c.String()] = len(all)
			all = append(all, c)
		}
	}
	return all
}

// nextDifferences returns the lasting differences after a comparison that has found some rows. One that met transient
// errors has not seen everything, so it removes none of the earlier differences.
func nextDifferences(earlier, found []Check, transientErrors int, waivers []Waiver) []Check {
	next := slices.Clone(found)
	if transientErrors > 0 {
		renewed := map[[2]string]bool{}
		for _, c := range found {
			if c.Result == Differs {
				renewed[[2]string{c.Kind, c.Name}] = true
			}
		}
		next = append(next, slices.DeleteFunc(slices.Clone(earlier), func(c Check) bool { return renewed[[2]string{c.Kind, c.Name}] })...)
	}
	return unwaived(next, waivers)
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

// inspectRound adds the differences that a round has seen to its errors.
func (m *mirror) inspectRound(ctx context.Context, s *snapshot) {
	m.found.round = append(m.found.round, m.inspect(ctx, forReady, s, stage{with: needsRound})...)
}

// syncInstallation compares what a round cannot change: access, the brokers, and the mirror's own permissions.
func (m *mirror) syncInstallation(ctx context.Context, s *snapshot) {
	f := &m.found
	resources := len(s.with(actionFollow)) + len(s.groups)
	if len(f.installation) > 0 || resources != f.resources || time.Since(f.compared) >= installationInterval {
		transient := 0
		checks := slices.DeleteFunc(m.inspect(ctx, forReady, s, stage{without: needsRound}), func(c Check) bool {
			if c.Result != Differs || c.Err == nil || permanent(c.Err) {
				return false
			}
			transient++
			m.report(c.Kind, c.Err)
			return true
		})
		f.installation = nextDifferences(f.installation, checks, transient, m.Waivers)
		if transient == 0 {
			f.compared, f.resources = time.Now(), resources
		}
	}
	f.round = append(f.round, f.installation...)
}

// recordDifferences ends a round.
func (m *mirror) recordDifferences(ctx context.Context, s *snapshot) error {
	key := differencesKey(s.sourceCluster, m.selection)
	was, recorded := m.store.differences[key]
	m.found.round = nextDifferences(was, m.found.round, len(m.found.transient), m.Waivers)
	now := m.found.round[:min(len(m.found.round), maxRecordedDifferences)]
	if recorded && slices.EqualFunc(was, now, sameRow) {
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
	checks = unwaived(checks, m.Waivers)
	for _, c := range checks {
		if c.Err != nil {
			m.progress.note(c.Detail)
		} else {
			m.progress.note(c.String())
		}
	}
	m.progress.update(func(s *Status) { s.Differences = checks })
}
