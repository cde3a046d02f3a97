package topics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/engine"
)

// ResourceKind is a config resource type, with Kafka's numbering.
type ResourceKind int8

// The supported kinds. Kafka's 8 (broker loggers) and 16 (client metrics) are not supported.
const (
	TopicResource  ResourceKind = 2
	BrokerResource ResourceKind = 4
	GroupResource  ResourceKind = 32
)

// String names a kind as kafka-configs does, in the singular.
func (k ResourceKind) String() string {
	switch k {
	case TopicResource:
		return "topic"
	case BrokerResource:
		return "broker"
	case GroupResource:
		return "group"
	case 8:
		return "broker-logger"
	case 16:
		return "client-metrics"
	}
	return fmt.Sprint("type ", int8(k))
}

// Resource is a config resource: a topic, a group, a broker by its ID, or the cluster-wide broker default, whose name
// is empty.
type Resource struct {
	Kind ResourceKind
	Name string
}

// target is a resolved Resource: its overrides, and functions that describe, validate and persist them.
type target struct {
	table     []config.Def
	overrides map[string]string
	apply     func(base map[string]string, changes []config.Change) (map[string]string, error) // a nil base replaces all
	check     func(next map[string]string) (fault string)
	class     error // wraps what check reports, to get Kafka's error code
	set       func(ctx context.Context, next map[string]string) error
	describe  func(names []string) []config.Entry
}

// applier returns target.apply for a resource whose stored settings are just its overrides.
func applier(table []config.Def, current func(string) config.Value) func(map[string]string, []config.Change) (map[string]string, error) {
	return func(base map[string]string, changes []config.Change) (map[string]string, error) {
		return config.Apply(table, base, current, changes)
	}
}

// Configs describes, validates and applies dynamic settings. It is safe for concurrent use.
type Configs struct {
	catalog *Catalog
	store   *meta.Store
	live    *config.Live
	notices *notices
	log     *slog.Logger
	clock   engine.Clock

	askOffsets AskOffsets // nil on a standalone broker

	optionsPending atomic.Bool // some logs have not received their new options; set under the catalog lock
}

// find resolves a resource. Errors: ErrNoTopic, ErrName, ErrResource.
func (c *Configs) find(r Resource) (*target, error) {
	switch r.Kind {
	case TopicResource:
		return c.findTopic(r.Name)
	case BrokerResource:
		return c.findBroker(r.Name)
	case GroupResource:
		return c.findGroup(r.Name)
	}
	return nil, fmt.Errorf("%w: resource type %v is not supported", ErrResource, r.Kind)
}

func (c *Configs) findTopic(name string) (*target, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	t := c.catalog.Topic(name)
	if t == nil {
		return nil, fmt.Errorf("%w: %q", ErrNoTopic, name)
	}

	// In a cluster the catalog lags the metadata, and a change that started from it would undo the one before.
	latest := c.store.Image().ByID.Get(t.ID)
	if latest == nil {
		return nil, fmt.Errorf("%w: %q", ErrNoTopic, name)
	}

	v := c.live.View()
	return &target{
		table: config.TopicDefs, overrides: latest.Settings, class: ErrSetting,
		apply: func(base map[string]string, changes []config.Change) (map[string]string, error) {
			return alteredSettings(v, latest, changes, base == nil)
		},
		check: func(next map[string]string) string {
			fault := checkSettings(v, next)
			if fault == "" && t.Internal && !slices.Equal(v.Topic(next, "cleanup.policy").Items, []string{"compact"}) {
				fault = "the cleanup.policy of an internal topic must be compact"
			}
			return cmp.Or(fault, checkSchemaSettings(v, name, t.Partitions, next),
				v.CheckLocalRetention(latest.Settings, next), c.checkTierChange(v, c.store.Image(), t, next))
		},
		set: func(ctx context.Context, next map[string]string) error {
			return c.changeTopic(ctx, t, latest.Settings, next)
		},
		describe: func(names []string) []config.Entry {
			return describeSettings(v, t.Topic, factorForMinISR(t.Topic), names)
		},
	}, nil
}

func (c *Configs) findBroker(name string) (*target, error) {
	if name == problem.AutopilotResource && c.catalog.clustered {
		return c.findEmptied(), nil
	}

	// The name is a broker ID, or empty for the cluster-wide default.
	v := c.live.View()
	self := v.Int("node.id")
	node := meta.EveryBroker
	if name != "" {
		n, err := strconv.Atoi(name)
		if err != nil || (n != self && c.store.Image().Registered[int32(n)] == nil) {
			return nil, fmt.Errorf("%w: broker %q; use %s, or an empty name for the cluster-wide default", ErrResource, name, c.brokers())
		}
		node = int32(n)
	}

	i := c.store.Image()
	t := &target{
		table: config.Defs, overrides: i.BrokerSettings[node], apply: applier(config.Defs, v.Value), class: ErrChange,
		check: func(next map[string]string) string {
			own, cluster := next, i.BrokerSettings[meta.EveryBroker]
			if node == meta.EveryBroker {
				own, cluster = i.BrokerSettings[int32(self)], next
			}
			fault := cmp.Or(v.CheckBroker(own, cluster), checkConfirmedTime(c.clock.Stamp(), i.BrokerSettings[node], next))

			// A new default cleanup policy must suit the tiered topics on each broker that it affects. Only the dynamic
			// settings of other brokers are known here, so this broker's configuration file stands in for theirs.
			for _, id := range c.brokerIDs() {
				before := v.With(i.BrokerSettings[id], i.BrokerSettings[meta.EveryBroker])
				switch node {
				case id:
					fault = cmp.Or(fault, c.checkDefaultPolicy(before, v.With(next, cluster), i))
				case meta.EveryBroker:
					fault = cmp.Or(fault, c.checkDefaultPolicy(before, v.With(i.BrokerSettings[id], next), i))
				}
			}
			return fault
		},
		set:      func(ctx context.Context, next map[string]string) error { return c.changeBroker(ctx, node, next) },
		describe: v.Describe,
	}

	// So far the target is right for this broker. The default and other brokers are described differently.
	switch node {
	case int32(self):
	case meta.EveryBroker:
		t.describe = v.DescribeCluster
		t.apply = func(base map[string]string, changes []config.Change) (map[string]string, error) {
			next, err := config.Apply(config.Defs, base, v.Value, changes)
			if err == nil {
				config.KeepRestored(markPinned(v, i, next), next, changes, decisions.RestoredBrokersKey)
			}
			return next, err
		}
	default:
		t.describe = func(names []string) []config.Entry { return v.DescribeOther(i.BrokerSettings[node], names) }
	}
	return t, nil
}

// brokerIDs returns the IDs of all brokers, sorted.
func (c *Configs) brokerIDs() []int32 {
	if all := c.store.Image().Registered; len(all) > 0 {
		return slices.Sorted(maps.Keys(all))
	}
	return []int32{int32(c.live.View().Int("node.id"))}
}

func (c *Configs) brokers() string {
	ids := c.brokerIDs()
	if len(ids) == 1 {
		return fmt.Sprintf("broker %d", ids[0])
	}
	return "brokers " + strings.Trim(fmt.Sprint(ids), "[]")
}

func (c *Configs) findGroup(name string) (*target, error) {
	if name == "" {
		return nil, fmt.Errorf("%w: the group ID is empty", ErrResource)
	}
	v, own := c.live.View(), c.store.Image().GroupSettings.Get(name)
	return &target{
		table: config.GroupDefs, overrides: own, class: ErrSetting,
		apply: applier(config.GroupDefs, func(key string) config.Value { return v.Group(own, key) }),
		check: func(next map[string]string) string {
			return cmp.Or(v.CheckGroup(next), checkShareChange(v, c.store.Image(), v.Share(own), v.Share(next)),
				c.catalog.checkDeadLetterName(own[DeadLetterTopic], next[DeadLetterTopic]))
		},
		set:      func(ctx context.Context, next map[string]string) error { return c.store.SetGroup(ctx, name, next) },
		describe: func(names []string) []config.Entry { return v.DescribeGroup(own, names) },
	}, nil
}

// Describe returns a resource's settings, sorted by name, and limited to names unless that is empty. Errors:
// ErrNoTopic, ErrName, ErrResource.
func (c *Configs) Describe(r Resource, names []string) ([]config.Entry, error) {
	t, err := c.find(r)
	if err != nil {
		return nil, err
	}
	return t.describe(names), nil
}

// Effective returns the settings that a topic with that replication factor would have.
func (c *Configs) Effective(s Spec, factor int) []config.Entry {
	return describeSettings(c.live.View(), &meta.Topic{Name: s.Name, Settings: meta.StoredSettings(s.Settings)}, factor, nil)
}

// describeSettings lists a topic's settings as they are in effect. A defaultMinISR is shown as a default, so that tools
// do not take it for an override.
func describeSettings(v *config.View, t *meta.Topic, factor int, names []string) []config.Entry {
	settings := withDefaults(v, t, factor)
	entries := showDefaults(v.DescribeTopic(settings, names), t.Settings, names)
	entries = slices.DeleteFunc(entries, func(e config.Entry) bool {
		return (e.Name == takeoversKey && t.Name != SchemasTopic) || (e.Name == cutoversKey && !v.Topic(t.Settings, mirrorKey).On)
	})
	for i, e := range entries {
		if e.Name == minISRKey && len(settings) > len(t.Settings) {
			entries[i].Origin = config.FromDefault
			entries[i].Synonyms = []config.Synonym{{Name: e.Name, Value: e.Value, Origin: config.FromDefault}}
		}
	}
	return entries
}

// Alter replaces all overrides of a resource with next, in which a nil value is an error. The change is in effect when
// it returns. With validateOnly it changes nothing. Errors: ErrNoTopic, ErrName, ErrResource, ErrSetting, ErrChange,
// meta.ErrTooLong, engine.ErrFull and the disk's.
func (c *Configs) Alter(ctx context.Context, r Resource, next map[string]*string, validateOnly bool) error {
	return c.alter(ctx, r, validateOnly, func(t *target) (map[string]string, error) {
		changes := make([]config.Change, 0, len(next))
		for _, name := range slices.Sorted(maps.Keys(next)) {
			changes = append(changes, config.Change{Name: name, Op: config.OpSet, Value: next[name]})
		}
		return t.apply(nil, changes)
	})
}

// IncrementalAlter applies changes to a resource's overrides atomically, and is otherwise like Alter. If the resource
// is another broker, whose configuration file is unknown here, lists has its current values of the list settings that
// changes append to or subtract from. Otherwise lists is nil.
func (c *Configs) IncrementalAlter(ctx context.Context, r Resource, lists map[string]string, changes []config.Change,
	validateOnly bool) error {
	return c.alter(ctx, r, validateOnly, func(t *target) (map[string]string, error) {
		own := map[string]string{}
		maps.Copy(own, lists)
		maps.Copy(own, t.overrides) // an override may have been set since lists was read
		return t.apply(own, changes)
	})
}

// alter changes a resource's overrides to those that decide returns, and waits until this broker has applied them. It
// starts again if they have changed concurrently.
func (c *Configs) alter(ctx context.Context, r Resource, validateOnly bool, decide func(*target) (map[string]string, error)) error {
	err := c.alterOne(ctx, r, validateOnly, decide)
	for errors.Is(err, errOutdated) {
		err = c.alterOne(ctx, r, validateOnly, decide)
	}
	if err != nil {
		return err
	}
	return c.catalog.awaitApplied(ctx, c.store.Image().Index())
}

func (c *Configs) alterOne(ctx context.Context, r Resource, validateOnly bool, decide func(*target) (map[string]string, error)) error {
	if err := c.catalog.lock(ctx); err != nil {
		return err
	}
	defer c.catalog.unlock()

	if r == (Resource{Kind: TopicResource}) {
		return fmt.Errorf("%w: topics have no default resource; change the broker's defaults instead", ErrChange)
	}
	t, err := c.find(r)
	if err != nil {
		return err
	}
	next, err := decide(t)
	if err != nil {
		return err
	}
	if fault := t.check(next); fault != "" {
		return fmt.Errorf("%w: %s", t.class, fault)
	}

	if validateOnly {
		return nil
	}
	// A client may repeat a change whose log options could not be set, so an unchanged resource retries those.
	if maps.Equal(next, t.overrides) {
		return c.retryOptions()
	}
	if err := t.set(ctx, next); err != nil {
		return err
	}
	c.notices.logNoEffect(t.table, next)
	return nil
}

// Resources returns all topics, all brokers, and the groups that have overrides, sorted by kind and name, and limited
// to kinds unless that is empty.
func (c *Configs) Resources(kinds []ResourceKind) []Resource {
	var out []Resource
	for _, t := range c.catalog.All() {
		out = append(out, Resource{TopicResource, t.Name})
	}
	for _, id := range c.brokerIDs() {
		out = append(out, Resource{BrokerResource, strconv.Itoa(int(id))})
	}
	for name := range c.store.Image().GroupSettings.Keys() {
		out = append(out, Resource{GroupResource, name})
	}
	if len(kinds) > 0 {
		out = slices.DeleteFunc(out, func(r Resource) bool { return !slices.Contains(kinds, r.Kind) })
	}
	slices.SortFunc(out, func(a, b Resource) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name)) })
	return out
}

// setLive loads the dynamic broker settings from the metadata into live. The caller holds the catalog lock.
func (c *Configs) setLive() {
	i := c.store.Image()
	node := int32(c.live.View().Int("node.id"))
	for _, what := range c.live.Set(maps.Clone(i.BrokerSettings[node]), maps.Clone(i.BrokerSettings[meta.EveryBroker])) {
		c.log.Warn("ignoring a dynamic broker setting in the metadata", "setting", what)
	}
}

// errOutdated reports that a topic's settings have changed since a change to them was computed. The catalog lock excludes
// neither the previous controller's changes nor one whose caller has timed out, and overwriting them could undo a cutover.
var errOutdated = errors.New("the settings have changed")

// changeTopic persists and applies a topic's new settings, which were computed from before. The caller holds the catalog lock.
func (c *Configs) changeTopic(ctx context.Context, t *Topic, before, next map[string]string) error {
	if err := c.store.Topics().ChangeIf(ctx, t.ID, next, func(now *meta.Topic) error {
		if !maps.Equal(now.Settings, before) {
			return errOutdated
		}
		return nil
	}); err != nil {
		return err
	}
	c.logKept(meta.DeclaredSettings(before), meta.DeclaredSettings(next), meta.DefaultPrefix, "topic", t.Name)
	for name, why := range fixedForInternal {
		if value, set := next[name]; (t.Internal || t.Managed) && set && value != t.Settings[name] {
			c.log.Warn("setting has no effect on an internal topic", "topic", t.Name, "setting", name, "why", why)
		}
	}
	if c.catalog.clustered {
		return nil
	}
	return c.refresh([]*Topic{t})
}

// changeBroker persists a broker's new settings and applies them, also to all topics. The caller holds the catalog
// lock.
func (c *Configs) changeBroker(ctx context.Context, node int32, next map[string]string) error {
	before := c.store.Image().BrokerSettings[node]
	if err := c.store.SetBroker(ctx, node, next); err != nil {
		return err
	}
	c.logKept(before, next, config.RestoredPrefix)
	if c.catalog.clustered {
		return nil
	}
	c.setLive()
	return c.refresh(c.catalog.All())
}

// refresh applies the current topic and broker settings to topics. It publishes the validation rules first, so that no
// batch is accepted under old rules once a log has changed. The caller holds the catalog lock. Errors: the disk's.
func (c *Configs) refresh(old []*Topic) error {
	view := *c.catalog.view.Load()
	var changed []*Topic
	for _, o := range old {
		// In a cluster only the reconciler takes a topic's new metadata, because it must open the replicas for it.
		now := o.Topic
		if !c.catalog.clustered {
			now = c.store.Image().ByID.Get(o.ID)
		}
		t := newTopic(c.live.View(), c.store.Image(), now, o.slots)
		if t.Topic == o.Topic && t.Rules == o.Rules && t.options == o.options && t.Tier == o.Tier {
			continue
		}
		view = view.with(t)
		changed = append(changed, t)
	}

	c.catalog.publish(view)
	err := setOptions(changed)
	if err != nil {
		c.optionsPending.Store(true)
	}
	for _, t := range changed {
		c.catalog.notify(Event{Kind: Changed, Topic: t})
	}
	return err
}

// retryOptions sets log options that failed earlier; changing a log's durability needs disk space. The caller holds the
// catalog lock.
func (c *Configs) retryOptions() error {
	if !c.optionsPending.Load() {
		return nil
	}
	err := setOptions(c.catalog.All())
	c.optionsPending.Store(err != nil)
	return err
}

// setOptions applies the topics' options to all their logs and returns the first error. It skips closed logs, which get
// the new options when they are reopened.
func setOptions(topics []*Topic) error {
	var g errgroup.Group
	g.SetLimit(maxParallelCheckpointed)
	for _, t := range topics {
		for _, s := range t.slots {
			if s.p == nil {
				continue
			}
			g.Go(func() error {
				if err := s.p.Log().SetOptions(t.options); !errors.Is(err, engine.ErrClosed) {
					return err
				}
				return nil
			})
		}
	}
	return g.Wait()
}
