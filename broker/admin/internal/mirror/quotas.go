package mirror

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// quota names one limit of one entity.
type quota struct {
	entity string // a JSON object from each entity type to its name, or to null for the default
	key    string
}

func (q quota) components() (names map[string]*string) {
	_ = json.Unmarshal([]byte(q.entity), &names) // without components, the broker refuses the entity
	return names
}

func (q quota) String() string {
	s, names := q.key+" of", q.components()
	for _, kind := range slices.Sorted(maps.Keys(names)) {
		s += fmt.Sprintf(" %s=%s", kind, *cmp.Or(names[kind], new("<default>")))
	}
	return s
}

func quotaKey(cluster string, q quota) stateKey {
	return stateKey{Kind: kindQuota, Cluster: cluster, Name: q.entity, Quota: q.key}
}

// quotasOf returns the values that a source's quotas had when they were last mirrored.
func (s *state) quotasOf(cluster string) map[quota]float64 {
	values := map[quota]float64{}
	for key, value := range s.quotas {
		if key.Cluster == cluster {
			values[quota{key.Name, key.Quota}] = value
		}
	}
	return values
}

// quotaChange is a quota whose value on the source is not the one that was last mirrored. 0 stands for no quota, which
// brokers do not accept as a value.
type quotaChange struct {
	quota
	source, target float64
	own            bool // the target's value was set there, and stands
}

func (c quotaChange) applies() bool { return !c.own && c.source != c.target }

// planQuotas is a three-way merge, with the state as the common ancestor. The target takes each change of the source, but
// keeps a quota that it had before the first one, and one that it has changed when the source removes its own.
func planQuotas(source, target, mirrored map[quota]float64) (changes []quotaChange) {
	all := maps.Clone(mirrored)
	maps.Copy(all, source)
	for q := range all {
		if s, t, was := source[q], target[q], mirrored[q]; s != was {
			changes = append(changes, quotaChange{q, s, t, t != s && t != was && (was == 0 || s == 0)})
		}
	}
	slices.SortFunc(changes, func(a, b quotaChange) int { return cmp.Compare(a.String(), b.String()) })
	return changes
}

func quotaEntry(cluster string, q quota, value float64) entry {
	e := entry{key: quotaKey(cluster, q)}
	if value != 0 {
		e.value = value
	}
	return e
}

// reverseQuotas returns the entries that give a former primary the common ancestor that the new primary knows.
func reverseQuotas(ours, theirs *state, primary, former string) (entries []entry) {
	values := ours.quotasOf(primary)
	for q := range values {
		values[q] = 0
	}
	maps.Copy(values, theirs.quotasOf(former))
	for q, value := range values {
		entries = append(entries, quotaEntry(primary, q, value))
	}
	return entries
}

// compareQuotas returns a row for each change that the target has yet to take, or one row for all quotas.
func compareQuotas(changes []quotaChange, err error) (checks []Check) {
	if err != nil {
		return []Check{unknown("quota", "*", err)}
	}
	format := func(v float64) string {
		if v == 0 {
			return "-"
		}
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	for _, c := range changes {
		if c.applies() {
			checks = append(checks, newCheck("quota", c.String(), format(c.source), format(c.target), Differs,
				"`streambus mirror --quotas` changes it, or says why the target refuses"))
		}
	}
	if len(checks) == 0 {
		return []Check{newCheck("quota", "*", "", "", OK, "")}
	}
	return checks
}
