package topics

import (
	"maps"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// stateKeys are the settings that hold a topic's state rather than a preference. Declarative tools delete the overrides
// that they do not know, so only setting another value changes these.
var stateKeys = []string{mirrorKey, cutoversKey, managedKey, takeoversKey, decisions.RestoredFactorKey}

// declarable are the names that clients may change: each topic setting, and its topic default.
var declarable = func() []config.Def {
	table := slices.Clone(config.TopicDefs)
	for _, d := range config.TopicDefs {
		table = append(table, config.Def{Name: meta.DefaultPrefix + d.Name, Kind: config.String})
	}
	return table
}()

// alteredSettings returns a topic's stored settings after changes. With replace, the changes replace all overrides.
// Errors: those of config.Apply.
func alteredSettings(v *config.View, t *meta.Topic, changes []config.Change, replace bool) (map[string]string, error) {
	overrides, _ := meta.SplitSettings(t.Settings)
	base := meta.DeclaredSettings(t.Settings)
	if replace {
		maps.DeleteFunc(base, func(key, _ string) bool { _, ok := overrides[key]; return ok })
	}
	inEffect := withDefaults(v, t, factorForMinISR(t))
	next, err := config.Apply(declarable, base, func(name string) config.Value { return v.Topic(inEffect, name) }, changes)
	if err != nil {
		return nil, err
	}
	keepPinned(v, t.Settings, next, changes)

	// A state key whose override is deleted keeps its value, as a topic default.
	sets := func(name string) bool {
		return slices.ContainsFunc(changes, func(c config.Change) bool { return c.Name == name && c.Op == config.OpSet })
	}
	for _, key := range stateKeys {
		value, had := overrides[key]
		if _, has := next[key]; had && !has && !sets(meta.DefaultPrefix+key) {
			next[meta.DefaultPrefix+key] = value
		}
	}

	// Count a change that ends mirroring. A verified cutover sets the number of takeovers itself.
	stored := countCutover(v, t, meta.StoredSettings(next))
	if !sets(takeoversKey) && !sets(meta.DefaultPrefix+takeoversKey) {
		stored = countTakeover(v, t, stored)
	}
	return stored, nil
}

// checkSettings returns what is wrong with the values in a topic's next stored settings, or "".
func checkSettings(v *config.View, next map[string]string) (fault string) {
	overrides, defaults := meta.SplitSettings(next)
	if fault := v.CheckTopic(defaults); fault != "" {
		return "topic default: " + fault
	}
	maps.Copy(defaults, overrides)
	return v.CheckTopic(defaults)
}

// showDefaults reports a topic's own defaults in its entries: as the origin of a value in effect, and as synonyms. It
// also lists those that names asks for.
func showDefaults(entries []config.Entry, stored map[string]string, names []string) []config.Entry {
	overrides, defaults := meta.SplitSettings(stored)
	for i, e := range entries {
		value, ok := defaults[e.Name]
		if !ok {
			continue
		}
		own := config.Synonym{Name: meta.DefaultPrefix + e.Name, Value: &value, Origin: config.FromDefault}
		if _, overridden := overrides[e.Name]; overridden {
			entries[i].Synonyms = slices.Insert(e.Synonyms, 1, own)
		} else {
			entries[i].Origin, entries[i].Synonyms[0] = config.FromDefault, own
		}
	}
	for _, name := range slices.Sorted(maps.Keys(defaults)) {
		if key := meta.DefaultPrefix + name; slices.Contains(names, key) {
			entries = append(entries, config.Entry{Def: &config.Def{Name: key}, Value: new(defaults[name]), Origin: config.FromDefault})
		}
	}
	return entries
}
