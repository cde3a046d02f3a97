package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// View is an immutable snapshot of the broker's settings, with the dynamic ones overriding the static ones.
type View struct {
	static  *Config
	broker  map[string]Value // dynamic, for this broker
	cluster map[string]Value // dynamic, cluster-wide
}

// Sources of dynamic values.
const (
	dynamicBroker  = "set for this broker"
	dynamicCluster = "set for all brokers"
)

// Value returns the effective value of a setting. It panics if the key is not in Defs.
func (v *View) Value(name string) Value {
	if x, ok := v.broker[name]; ok {
		return x
	}
	if x, ok := v.cluster[name]; ok {
		return x
	}
	return v.static.Value(name)
}

// Int returns a numeric setting.
func (v *View) Int(name string) int { return int(v.Value(name).Num) }

// Long returns a numeric setting.
func (v *View) Long(name string) int64 { return v.Value(name).Num }

// Bool returns a boolean setting.
func (v *View) Bool(name string) bool { return v.Value(name).On }

// With returns the View that other dynamic settings would give. It skips invalid ones.
func (v *View) With(broker, cluster map[string]string) *View {
	next := &View{static: v.static}
	next.broker, _ = parseAll(broker, dynamicBroker, nil)
	next.cluster, _ = parseAll(cluster, dynamicCluster, nil)
	return next
}

// Live holds the broker's current settings. It is safe for concurrent use.
type Live struct {
	view atomic.Pointer[View]

	mu      sync.Mutex // held while calling watchers, to keep the calls in order
	watches map[*watch]struct{}
}

type watch struct{ f func(*View) }

// NewLive returns a Live without dynamic settings.
func NewLive(c *Config) *Live {
	l := &Live{watches: map[*watch]struct{}{}}
	l.view.Store(&View{static: c})
	return l
}

// View returns the current settings.
func (l *Live) View() *View { return l.view.Load() }

// Watch calls f with the current View, and with each later one until cancel is called. Calls are serialized; f must not
// call Watch, cancel or Set.
func (l *Live) Watch(f func(*View)) (cancel func()) {
	w := &watch{f}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watches[w] = struct{}{}
	f(l.View())
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.watches, w)
	}
}

// Set replaces the per-broker and the cluster-wide dynamic settings. It skips invalid ones, which another version may
// have written, and describes them in ignored.
func (l *Live) Set(broker, cluster map[string]string) (ignored []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	v := &View{static: l.View().static}
	v.broker, ignored = parseAll(broker, dynamicBroker, nil)
	v.cluster, ignored = parseAll(cluster, dynamicCluster, ignored)
	l.view.Store(v)
	for w := range l.watches {
		w.f(v)
	}
	return ignored
}

func parseAll(given map[string]string, source string, ignored []string) (map[string]Value, []string) {
	out := make(map[string]Value, len(given))
	for _, name := range slices.Sorted(maps.Keys(given)) {
		d := Find(name)
		switch {
		case strings.HasPrefix(name, RestoredPrefix):
			continue
		case d == nil || !d.Dynamic:
			ignored = append(ignored, name+": it cannot be changed dynamically"+staticOnlyHint(d))
			continue
		case d.PerBroker && source == dynamicCluster:
			ignored = append(ignored, name+": it can be set only per broker; specify a broker ID")
			continue
		}
		v, problem := d.parse(given[name], source)
		if problem != "" {
			ignored = append(ignored, fmt.Sprintf("%s = %q: %s", name, d.shown(given[name]), problem))
			continue
		}
		if _, restored := given[RestoredPrefix+name]; restored {
			v.Source = restoredCluster
		}
		out[name] = v
	}
	return out, ignored
}

// staticOnlyHint returns the alternative to changing a security setting dynamically. A remote request must not choose
// which files the broker reads.
func staticOnlyHint(d *Def) string {
	if d != nil && slices.Contains(slices.Concat(IdentityKeys, TrustKeys), d.Name) {
		return "; replace the file instead, and the broker reloads it"
	}
	if d != nil && d.Name == "sasl.jaas.config" {
		return "; create users with `streambus user create NAME`, or kafka-configs --entity-type users"
	}
	return ""
}

// CheckBroker validates proposed per-broker and cluster-wide dynamic settings. It returns "" if they are valid.
func (v *View) CheckBroker(broker, cluster map[string]string) (problem string) {
	next := &View{static: v.static}
	var problems []string
	next.broker, problems = parseAll(broker, dynamicBroker, nil)
	next.cluster, problems = parseAll(cluster, dynamicCluster, problems)
	const factor = "default.replication.factor"
	// a stored value must not block other changes
	if n := next.Int(factor); !v.static.clustered && n > 1 && n != v.Int(factor) {
		problems = append(problems, fmt.Sprintf("%s = %d: a standalone broker holds one replica of each partition", factor, n))
	}
	return strings.Join(append(problems, checkOrder(next.Value)...), "; ")
}

// Topic returns the effective value of a setting for a topic whose overrides are set. It ignores an invalid override,
// which another version may have written, and panics if the key is not in TopicDefs.
func (v *View) Topic(set map[string]string, name string) Value { return v.of(TopicDefs, set, name) }

// Group is like Topic, for GroupDefs.
func (v *View) Group(set map[string]string, name string) Value { return v.of(GroupDefs, set, name) }

func (v *View) of(table []Def, set map[string]string, name string) Value {
	d := find(table, name)
	if d == nil {
		panic("config: no such key: " + name)
	}
	if raw, ok := set[name]; ok {
		if x, problem := d.parse(raw, "set"); problem == "" {
			return x
		}
	}
	if d.Broker != "" {
		return v.Value(d.Broker)
	}
	x, _ := d.parse(d.under(v.static.tiered).Default, Default)
	return x
}

// CheckTopic validates a topic's overrides. It returns "" if they are valid.
func (v *View) CheckTopic(set map[string]string) (problem string) {
	if problem = checkAll(TopicDefs, set); problem != "" {
		return problem
	}
	if !v.static.tiered && v.Topic(set, "remote.storage.enable").On {
		return "remote.storage.enable = true needs tiered storage: set remote.storage.url on all brokers"
	}
	if lo, hi := v.Topic(set, "min.compaction.lag.ms").Num, v.Topic(set, "max.compaction.lag.ms").Num; lo > hi {
		return fmt.Sprintf("min.compaction.lag.ms = %d is above max.compaction.lag.ms = %d", lo, hi)
	}
	return ""
}

// CheckGroup validates a group's overrides. It returns "" if they are valid.
func (v *View) CheckGroup(set map[string]string) (problem string) {
	if problem = checkAll(GroupDefs, set); problem != "" {
		return problem
	}
	for _, b := range groupBounds {
		n, lo, hi := v.Group(set, b.name).Num, v.Long(b.lo), v.Long(b.hi)
		if _, given := set[b.name]; given && (n < lo || n > hi) {
			return fmt.Sprintf("%s = %d: it must be from %d (%s) to %d (%s)", b.name, n, lo, b.lo, hi, b.hi)
		}
	}
	return v.checkShare(set)
}

// WithoutEffect lists the settings in set that have a non-default value but no effect, with tiered storage on or off.
func WithoutEffect(table []Def, set map[string]string, tiered bool) (out []*Def) {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		d := find(table, name)
		if d == nil || d.under(tiered).NoEffect == "" {
			continue
		}
		d = d.under(tiered)
		usual := d.Default
		if d.Broker != "" {
			usual = Find(d.Broker).Default
		}
		if !strings.EqualFold(strings.TrimSpace(set[name]), usual) {
			out = append(out, d)
		}
	}
	return out
}

// checkAll validates settings against a table in name order, and returns the first problem.
func checkAll(table []Def, set map[string]string) (problem string) {
	for _, name := range slices.Sorted(maps.Keys(set)) {
		d := find(table, name)
		if d == nil {
			return "unknown setting " + name + nearest(table, name)
		}
		if _, problem := d.parse(set[name], ""); problem != "" {
			return fmt.Sprintf("%s = %q: %s", name, d.shown(set[name]), problem)
		}
	}
	return ""
}
