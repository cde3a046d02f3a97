package topics

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/meta"
)

// ResourceKind is what can be configured, with Kafka's numbers.
type ResourceKind int8

// The kinds. Kafka's 8 (the levels of a broker's loggers) and 16 (client metrics) are not served.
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

// Resource is what is configured: a topic, a group, a broker by its id, or all brokers, whose name is empty.
type Resource struct {
	Kind ResourceKind
	Name string
}

// target is a resource that was found: its own settings, how they are described, checked and made durable.
type target struct {
	table []config.Def
	own   map[string]string
	now   func(name string) config.Value
	check func(next map[string]string) (fault string)
	class error // of what check finds, as in Kafka
	set   func(ctx context.Context, next map[string]string) error
	tell  func(names []string) []config.Entry
}

// Configs is what may be configured: it describes settings, takes changes, and brings them into effect. Its methods may be called by any goroutine.
type Configs struct {
	catalog *Catalog
	store   *meta.Store
	live    *config.Live
	notes   *notes
	log     *slog.Logger

	owed atomic.Bool // logs lack options that are in effect for all else; who has the turn sets it
}

// find looks a resource up. Errors: ErrNoTopic, ErrName, ErrResource.
func (c *Configs) find(r Resource) (*target, error) {
	switch r.Kind {
	case TopicResource:
		return c.findTopic(r.Name)
	case BrokerResource:
		return c.findBroker(r.Name)
	case GroupResource:
		return c.findGroup(r.Name)
	}
	return nil, fmt.Errorf("%w: settings of kind %v are not served", ErrResource, r.Kind)
}

func (c *Configs) findTopic(name string) (*target, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	t := c.catalog.Topic(name)
	if t == nil {
		return nil, fmt.Errorf("%w: %q", ErrNoTopic, name)
	}
	v := c.live.View()
	return &target{
		table: config.TopicDefs, own: t.Settings, class: ErrSetting,
		now: func(name string) config.Value { return v.Topic(withDefaults(v, t.Topic), name) },
		check: func(next map[string]string) string {
			fault := v.CheckTopic(next)
			if fault == "" && t.Internal && !slices.Equal(v.Topic(next, "cleanup.policy").Items, []string{"compact"}) {
				fault = "the broker's own topics are compacted, and never deleted from"
			}
			return fault
		},
		set:  func(ctx context.Context, next map[string]string) error { return c.changeTopic(ctx, t, next) },
		tell: func(names []string) []config.Entry { return describeSettings(v, t.Topic, names) },
	}, nil
}

func (c *Configs) findBroker(name string) (*target, error) {
	v := c.live.View()
	self := v.Int("node.id")
	node := meta.EveryBroker
	if name != "" {
		n, err := strconv.Atoi(name)
		if err != nil || n != self && c.store.Image().Registered[int32(n)] == nil {
			return nil, fmt.Errorf("%w: broker %q; there is %s, and all brokers by the empty name", ErrResource, name, c.brokers())
		}
		node = int32(n)
	}
	i := c.store.Image()
	t := &target{
		table: config.Defs, own: i.Brokers[node], now: v.Value, class: ErrChange,
		check: func(next map[string]string) string {
			if node == meta.EveryBroker {
				return v.CheckBroker(i.Brokers[int32(self)], next)
			}
			return v.CheckBroker(next, i.Brokers[meta.EveryBroker])
		},
		set:  func(ctx context.Context, next map[string]string) error { return c.changeBroker(ctx, node, next) },
		tell: v.Describe,
	}
	switch node {
	case int32(self):
	case meta.EveryBroker:
		t.tell = v.DescribeCluster
	default:
		t.tell = func(names []string) []config.Entry { return v.DescribeOther(i.Brokers[node], names) }
	}
	return t, nil
}

// brokerIDs are the brokers that there are, in order.
func (c *Configs) brokerIDs() []int32 {
	if all := c.store.Image().Registered; len(all) > 0 {
		return slices.Sorted(maps.Keys(all))
	}
	return []int32{int32(c.live.View().Int("node.id"))}
}

func (c *Configs) brokers() string {
	ids := c.brokerIDs()
	if len(ids) == 1 {
		return fmt.Sprintf("only broker %d", ids[0])
	}
	return "brokers " + strings.Trim(fmt.Sprint(ids), "[]")
}

func (c *Configs) findGroup(name string) (*target, error) {
	if name == "" {
		return nil, fmt.Errorf("%w: the group's name is empty", ErrResource)
	}
	v, own := c.live.View(), c.store.Image().Groups[name]
	return &target{
		table: config.GroupDefs, own: own, class: ErrSetting,
		now:   func(key string) config.Value { return v.Group(own, key) },
		check: v.CheckGroup,
		set:   func(ctx context.Context, next map[string]string) error { return c.store.SetGroup(ctx, name, next) },
		tell:  func(names []string) []config.Entry { return v.DescribeGroup(own, names) },
	}, nil
}

// Describe lists the settings of a resource, by name; only those of names, where there are any. Errors: ErrNoTopic, ErrName,
// ErrResource.
func (c *Configs) Describe(r Resource, names []string) ([]config.Entry, error) {
	t, err := c.find(r)
	if err != nil {
		return nil, err
	}
	return t.tell(names), nil
}

// Effective lists the settings that a topic would have with settings of its own.
func (c *Configs) Effective(own map[string]string) []config.Entry {
	return c.live.View().DescribeTopic(own, nil)
}

// Alter sets all of a resource's own settings: those that are not among next are taken back. A nil value is refused. With
// validateOnly it only says whether it could be done. What was changed has taken effect when it returns. Errors: ErrNoTopic, ErrName,
// ErrResource, ErrSetting, ErrChange, meta.ErrTooLong, engine.ErrFull and the disk's.
func (c *Configs) Alter(ctx context.Context, r Resource, next map[string]*string, validateOnly bool) error {
	return c.alter(ctx, r, validateOnly, func(t *target) (map[string]string, error) {
		changes := make([]config.Change, 0, len(next))
		for _, name := range slices.Sorted(maps.Keys(next)) {
			changes = append(changes, config.Change{Name: name, Op: config.OpSet, Value: next[name]})
		}
		return config.Apply(t.table, nil, t.now, c.notes.current(changes))
	})
}

// IncrementalAlter makes changes to a resource's own settings: all of them or none. Otherwise it is as Alter.
func (c *Configs) IncrementalAlter(ctx context.Context, r Resource, changes []config.Change, validateOnly bool) error {
	return c.IncrementalAlterOther(ctx, r, nil, changes, validateOnly)
}

// IncrementalAlterOther is IncrementalAlter for another broker. lists are those that are appended to or subtracted from, as they are there: its file is not
// known here.
func (c *Configs) IncrementalAlterOther(ctx context.Context, r Resource, lists map[string]string, changes []config.Change, validateOnly bool) error {
	return c.alter(ctx, r, validateOnly, func(t *target) (map[string]string, error) {
		own := map[string]string{}
		maps.Copy(own, lists)
		maps.Copy(own, t.own) // which may have been set since
		return config.Apply(t.table, own, t.now, c.notes.current(changes))
	})
}

func (c *Configs) alter(ctx context.Context, r Resource, validateOnly bool, decide func(*target) (map[string]string, error)) error {
	if err := c.alterOne(ctx, r, validateOnly, decide); err != nil {
		return err
	}
	return c.catalog.carriedOut(ctx, c.store.Image().Index())
}

func (c *Configs) alterOne(ctx context.Context, r Resource, validateOnly bool, decide func(*target) (map[string]string, error)) error {
	if err := c.catalog.take(ctx); err != nil {
		return err
	}
	defer c.catalog.give()
	if r == (Resource{Kind: TopicResource}) {
		return fmt.Errorf("%w: there are no settings of all topics; set the broker's, which they follow", ErrChange)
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
	if maps.Equal(next, t.own) {
		return c.makeUp()
	}
	if err := t.set(ctx, next); err != nil {
		return err
	}
	c.notes.mention(t.table, next)
	return nil
}

// Resources lists what could be configured or has settings: topics, brokers, groups that have some; only of kinds, where there are
// any. In order of kind and name.
func (c *Configs) Resources(kinds []ResourceKind) []Resource {
	var out []Resource
	for _, t := range c.catalog.All() {
		out = append(out, Resource{TopicResource, t.Name})
	}
	for _, id := range c.brokerIDs() {
		out = append(out, Resource{BrokerResource, strconv.Itoa(int(id))})
	}
	for name := range c.store.Image().Groups {
		out = append(out, Resource{GroupResource, name})
	}
	if len(kinds) > 0 {
		out = slices.DeleteFunc(out, func(r Resource) bool { return !slices.Contains(kinds, r.Kind) })
	}
	slices.SortFunc(out, func(a, b Resource) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), strings.Compare(a.Name, b.Name)) })
	return out
}
