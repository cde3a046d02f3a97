package web

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// topicRow is a line of the list of topics.
type topicRow struct {
	admin.TopicHealth
	Name   string
	Size   int64   // of one replica of each partition
	Rate   float64 // produced bytes per second
	Rates  samples
	Groups []string
	Lag    int64 // of the group that lags most
}

// sparklineWindow is the history in a row of a table.
var sparklineWindow = observe.Window{Length: 5 * time.Minute, Points: 30}

func topicsPage(r *request) (any, error) {
	var (
		topics []admin.TopicHealth
		sizes  map[string]map[int32]int64
		groups []groupRow
		err    error
	)
	concurrently(func() { topics, err = r.admin.TopicsHealth(r.ctx) }, func() { sizes = r.partitionSizes() },
		func() { groups = r.groups(observe.GroupsQuery{}) })
	if len(topics) == 0 && err != nil {
		return nil, err
	}
	r.warn(err)
	var rows []*topicRow
	byName := map[string]*topicRow{}
	for _, t := range topics {
		if name := t.Topic.Topic; !t.Internal || r.Param("internal") != "" {
			byName[name] = &topicRow{TopicHealth: t, Name: name, Size: totalSize(sizes[name], t.Partitions), Lag: -1}
			rows = append(rows, byName[name])
		}
	}
	for _, g := range groups {
		lags := map[string]int64{}
		for _, p := range g.Partitions {
			if g.Active(p) && g.Diagnosis.Cause != observe.Abandoned {
				lags[p.Topic] = addKnown(lags[p.Topic], p.Lag())
			}
		}
		for topic, lag := range lags {
			if row := byName[topic]; row != nil {
				row.Groups, row.Lag = append(row.Groups, g.ID), max(row.Lag, lag)
			}
		}
	}
	sortedByRate := strings.HasSuffix(r.Param("sort"), "rate")
	if sortedByRate {
		r.addRates(rows)
	}
	t := tableOf(r, rows, func(t *topicRow) string { return t.Name }, orders[*topicRow]{
		"name":       func(a, b *topicRow) int { return cmp.Compare(a.Name, b.Name) },
		"partitions": func(a, b *topicRow) int { return cmp.Compare(a.Partitions, b.Partitions) },
		"size":       func(a, b *topicRow) int { return cmp.Compare(a.Size, b.Size) },
		"rate":       func(a, b *topicRow) int { return cmp.Compare(a.Rate, b.Rate) },
		"lag":        func(a, b *topicRow) int { return cmp.Compare(a.Lag, b.Lag) },
	})
	if !sortedByRate {
		r.addRates(t.Rows)
	}
	return t, nil
}

func (r *request) addRates(rows []*topicRow) {
	q := observe.TrafficQuery{Window: sparklineWindow}
	for _, row := range rows {
		q.Topics = append(q.Topics, row.Name)
	}
	traffic := r.observer().Traffic(r.ctx, q)
	r.warnMissing(traffic.Missing)
	for _, row := range rows {
		in := traffic.Topics[row.Name].BytesIn
		row.Rate, row.Rates = in.Last(), samples(in)
	}
}

// partitionSizes returns nothing if the user may not describe the cluster. Asking anyway would audit a denial at each
// refresh.
func (r *request) partitionSizes() map[string]map[int32]int64 {
	if !r.mayDescribeCluster() {
		return nil
	}
	sizes, err := r.admin.PartitionSizes(r.optional)
	r.warnOptional(err)
	return sizes
}

func (r *request) mayDescribeCluster() bool {
	return r.may(permission{acl.Describe, acl.Cluster, acl.ClusterName})
}

// totalSize is unknown unless the sizes of all partitions are known.
func totalSize(sizes map[int32]int64, partitions int) (total int64) {
	if len(sizes) < partitions {
		return -1
	}
	for _, size := range sizes {
		total += size
	}
	return total
}

// topicContents is what a topic holds. A negative number is unknown.
type topicContents struct {
	Partitions    []partitionRow
	Records, Size int64 // Size is that of one replica of each partition.
	Rates         observe.Rates
}

// loadTopic sets r.Topic and r.Contents to the topic in the path, for the block "topic-head". It never creates the topic (W5).
func (r *request) loadTopic() (err error) {
	if r.Topic, err = r.topicNamed(r.PathValue("topic")); err != nil {
		return err
	}
	if r.TopicName() == "_schemas" && r.may(permission{acl.DescribeConfigs, acl.Topic, "_schemas"}) {
		s, _ := r.admin.Settings(r.ctx, admin.Resource{Topic: "_schemas"}, true, "schema.registry.managed")
		r.managed = len(s) == 1 && s[0].Value == "true"
	}
	var sizes map[int32]int64
	var partitions []admin.Partition
	var traffic observe.Traffic
	concurrently(func() { sizes = r.partitionSizes()[r.TopicName()] }, func() {
		traffic = r.observer().Traffic(r.ctx, observe.TrafficQuery{Topics: []string{r.TopicName()}}) // also finds hung brokers
		r.warnMissing(traffic.Missing)
	}, func() {
		var err error
		partitions, err = r.admin.Partitions(r.optional, r.TopicName())
		r.warnOptional(err)
	})

	c := topicContents{Size: totalSize(sizes, r.Topic.Partitions), Rates: traffic.Topics[r.TopicName()]}
	if len(partitions) < r.Topic.Partitions {
		c.Records = -1
	}
	for _, p := range partitions {
		row := partitionRow{Partition: p, ID: p.Partition, Records: -1, Size: -1,
			OutOfSync: slices.DeleteFunc(slices.Clone(p.Replicas), func(b int32) bool { return slices.Contains(p.ISR, b) })}
		if size, ok := sizes[p.Partition]; ok {
			row.Size = size
		}
		if p.Start >= 0 && p.End >= 0 {
			row.Records = p.End - p.Start
		}
		c.Partitions, c.Records = append(c.Partitions, row), addKnown(c.Records, row.Records)
	}
	r.Contents = c
	return nil
}

func (r *request) topicNamed(name string) (t admin.TopicHealth, err error) {
	found, err := r.admin.TopicsHealth(r.ctx, name)
	if err != nil {
		return t, err
	}
	if len(found) != 1 {
		return t, invalid("%q is not a topic name.", name)
	}
	return found[0], nil
}

// TopicName returns the name of r.Topic.
func (r *request) TopicName() string { return r.Topic.Topic.Topic }

// partitionRow is a line of a topic's partitions.
type partitionRow struct {
	admin.Partition
	ID            int32
	Records, Size int64
	OutOfSync     []int32
}

func partitionsPage(r *request) (any, error) {
	if err := r.loadTopic(); err != nil {
		return nil, err
	}
	return tableOf(r, r.Contents.Partitions, nil, orders[partitionRow]{
		"id":      func(a, b partitionRow) int { return cmp.Compare(a.ID, b.ID) },
		"records": func(a, b partitionRow) int { return cmp.Compare(a.Records, b.Records) },
		"size":    func(a, b partitionRow) int { return cmp.Compare(a.Size, b.Size) },
	}), nil
}

// addKnown adds two counts, of which a negative one means unknown.
func addKnown(a, b int64) int64 {
	if a < 0 || b < 0 {
		return -1
	}
	return a + b
}

func topicGroupsPage(r *request) (any, error) {
	if err := r.loadTopic(); err != nil {
		return nil, err
	}
	return r.groupTable(r.groups(observe.GroupsQuery{Topic: r.TopicName()})), nil
}

// settingRow is a line of a topic's or a broker's settings.
type settingRow struct {
	admin.Setting
	Readable string // the value with a unit, if it has one
	Doc      string
	Origin   string // empty for a default
}

var origins = map[string]string{"DYNAMIC_TOPIC_CONFIG": "topic", "DYNAMIC_BROKER_CONFIG": "broker",
	"DYNAMIC_DEFAULT_BROKER_CONFIG": "cluster", "STATIC_BROKER_CONFIG": "startup"}

// settingsTable lists the settings that differ from their defaults first. It omits defaults that have no effect.
func (r *request) settingsTable(of admin.Resource, defs []config.Def) (table[settingRow], error) {
	settings, err := r.admin.Settings(r.ctx, of, true)
	var set, defaults []settingRow
	for _, s := range settings {
		row := settingRow{Setting: s, Readable: readable(s.Key, s.Value), Origin: origins[s.Source]}
		var def config.Def
		if i := slices.IndexFunc(defs, func(d config.Def) bool { return d.Name == s.Key }); i >= 0 {
			def = defs[i]
		}
		if row.Doc, _, _ = strings.Cut(def.Doc, ". "); row.Doc != "" {
			row.Doc = strings.TrimSuffix(row.Doc, ".") + "."
		}
		if row.Origin != "" {
			set = append(set, row)
		} else if def.NoEffect == "" {
			defaults = append(defaults, row)
		}
	}
	return tableOf(r, append(set, defaults...), func(s settingRow) string { return s.Key }, nil), err
}

// readable restates a large number of milliseconds or bytes.
func readable(key, value string) string {
	const century = 100 * 365 * 24 * 3600 * 1000
	n, err := strconv.ParseInt(value, 10, 64)
	switch {
	case err != nil || n < 1000:
	case strings.HasSuffix(key, ".ms") && n < century:
		return formatDuration(time.Duration(n) * time.Millisecond)
	case strings.HasSuffix(key, ".bytes"):
		return formatBytes(n)
	}
	return ""
}

func topicSettingsPage(r *request) (any, error) {
	if err := r.loadTopic(); err != nil {
		return nil, err
	}
	return r.settingsTable(admin.Resource{Topic: r.TopicName()}, config.TopicDefs)
}

func topicAccessPage(r *request) (any, error) {
	if err := r.loadTopic(); err != nil {
		return nil, err
	}
	return r.aclTable(admin.ACL{Resource: "TOPIC", Name: r.TopicName(), Pattern: "MATCH"})
}
