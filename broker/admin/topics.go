package admin

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// Topic is one topic.
type Topic struct {
	Topic       string `json:"topic"`
	Partitions  int    `json:"partitions"`
	Replication int    `json:"replication"`
	Internal    bool   `json:"internal"`
	ID          string `json:"id"` // in Kafka's format; empty if the cluster has no topic IDs
}

// Topics lists the topics, including internal ones if internal is true.
func (c *Client) Topics(ctx context.Context, internal bool) ([]Topic, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	all, err := c.kadm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, c.explain("list topics", err)
	}
	rows, errs := []Topic{}, []error{}
	for _, t := range all.Sorted() {
		if t.Err != nil {
			errs = append(errs, c.explain("topic "+t.Topic, t.Err))
		} else if !t.IsInternal || internal {
			rows = append(rows, topicRow(t))
		}
	}
	return rows, errors.Join(errs...)
}

func topicRow(t kadm.TopicDetail) Topic {
	row := Topic{Topic: t.Topic, Partitions: len(t.Partitions), Replication: t.Partitions.NumReplicas(), Internal: t.IsInternal}
	if t.ID != (kadm.TopicID{}) {
		row.ID = idString(t.ID)
	}
	return row
}

// idString formats a topic ID as Kafka does: URL-safe base64 without padding.
func idString(id kadm.TopicID) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

// Partition is one partition of a topic.
type Partition struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Leader    int32   `json:"leader"` // -1 if there is none
	Epoch     int32   `json:"epoch"`
	Replicas  []int32 `json:"replicas"`
	ISR       []int32 `json:"isr"`
	Start     int64   `json:"start"` // log start offset
	End       int64   `json:"end"`   // high watermark
}

// Partitions describes topics.
func (c *Client) Partitions(ctx context.Context, topics ...string) ([]Partition, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	known, err := c.lookupTopics(ctx, topics)
	if len(known) == 0 {
		return []Partition{}, err
	}
	starts, serr := c.kadm.ListStartOffsets(ctx, names(known)...)
	ends, eerr := c.kadm.ListEndOffsets(ctx, names(known)...)
	if lerr := cmp.Or(ignoreLeaderless(serr), ignoreLeaderless(eerr)); lerr != nil {
		err = errors.Join(err, c.explain("list offsets", lerr))
	}
	rows := []Partition{}
	for _, t := range known {
		for _, p := range t.Partitions.Sorted() {
			row := Partition{t.Topic, p.Partition, p.Leader, p.LeaderEpoch, p.Replicas, p.ISR, -1, -1}
			if o, ok := starts.Lookup(t.Topic, p.Partition); ok && o.Err == nil {
				row.Start = o.Offset
			}
			if o, ok := ends.Lookup(t.Topic, p.Partition); ok && o.Err == nil {
				row.End = o.Offset
			}
			if p.Err != nil {
				err = errors.Join(err, c.explain(fmt.Sprintf("partition %s-%d", t.Topic, p.Partition), p.Err))
			}
			rows = append(rows, row)
		}
	}
	return rows, err
}

// ignoreLeaderless returns nil if err is only about leaderless partitions, which the caller reports individually.
func ignoreLeaderless(err error) error {
	var all *kadm.ShardErrors
	if errors.As(err, &all) && !slices.ContainsFunc(all.Errs,
		func(e kadm.ShardError) bool { return !errors.Is(e.Err, kerr.LeaderNotAvailable) }) {
		return nil
	}
	return err
}

// lookupTopics returns the metadata of the topics that exist, and an error for each of the others.
func (c *Client) lookupTopics(ctx context.Context, topics []string) ([]kadm.TopicDetail, error) {
	all, err := c.kadm.ListTopicsWithInternal(ctx, topics...)
	if slices.ContainsFunc(all.Sorted(), func(t kadm.TopicDetail) bool { return errors.Is(t.Err, kerr.UnknownTopicOrPartition) }) {
		// kadm's cache may predate the topic. A request for the authorized operations bypasses and refreshes it.
		all, err = c.kadm.ListTopicsWithInternal(kadm.WithAuthorizedOps(ctx), topics...)
	}
	if err != nil {
		return nil, c.explain("describe topics", err)
	}
	var good []kadm.TopicDetail
	var errs []error
	for _, t := range all.Sorted() {
		if t.Err != nil {
			errs = append(errs, c.explain("topic "+t.Topic, t.Err))
			continue
		}
		good = append(good, t)
	}
	return good, errors.Join(errs...)
}

func names(topics []kadm.TopicDetail) []string {
	out := make([]string, len(topics))
	for i, t := range topics {
		out[i] = t.Topic
	}
	return out
}

// NewTopic configures [Client.CreateTopics].
type NewTopic struct {
	Partitions  int32 // -1 uses the cluster's default
	Replication int16 // -1 uses the cluster's default
	Settings    map[string]string
	IfNotExists bool // an existing topic yields neither an error nor a row
	DryRun      bool // only validate
}

// CreateTopics creates topics with the same configuration.
func (c *Client) CreateTopics(ctx context.Context, n NewTopic, topics ...string) ([]Topic, error) {
	settings := map[string]*string{}
	for k, v := range n.Settings {
		settings[k] = &v
	}
	create := c.kadm.CreateTopics
	if n.DryRun {
		create = c.kadm.ValidateCreateTopics
	}
	return inBatches(ctx, c, "create topics", topics, func(ctx context.Context, topics []string) (rows []Topic, errs []error, err error) {
		all, err := create(ctx, n.Partitions, n.Replication, settings, topics...)
		for _, name := range slices.Sorted(maps.Keys(all)) { // kadm sorts them by their IDs
			switch t := all[name]; {
			case t.Err == nil:
				row := Topic{Topic: t.Topic, Partitions: int(t.NumPartitions), Replication: int(t.ReplicationFactor)}
				if t.ID != (kadm.TopicID{}) {
					row.ID = idString(t.ID)
				}
				rows = append(rows, row)
			case n.IfNotExists && errors.Is(t.Err, kerr.TopicAlreadyExists):
			default:
				errs = append(errs, c.kadmError("create topic "+t.Topic, t.Err, t.ErrMessage))
			}
		}
		return rows, errs, err
	})
}

// Result describes one completed change.
type Result struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
	Done string `json:"done"`
}

// DeleteTopics deletes topics and all their records.
func (c *Client) DeleteTopics(ctx context.Context, ifExists bool, topics ...string) ([]Result, error) {
	return inBatches(ctx, c, "delete topics", topics, func(ctx context.Context, topics []string) (rows []Result, errs []error, err error) {
		all, err := c.kadm.DeleteTopics(ctx, topics...)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			switch t := all[name]; {
			case t.Err == nil:
				rows = append(rows, Result{"topic", t.Topic, "deleted"})
			case ifExists && errors.Is(t.Err, kerr.UnknownTopicOrPartition):
			default:
				errs = append(errs, c.kadmError("delete topic "+t.Topic, t.Err, t.ErrMessage))
			}
		}
		return rows, errs, err
	})
}

// AddPartitions raises the partition count of topics to total.
func (c *Client) AddPartitions(ctx context.Context, total int, dryRun bool, topics ...string) ([]Result, error) {
	update, what := c.kadm.UpdatePartitions, fmt.Sprintf("has_%d_partitions", total)
	if dryRun {
		update, what = c.kadm.ValidateUpdatePartitions, fmt.Sprintf("could_have_%d_partitions", total)
	}
	return inBatches(ctx, c, "add partitions", topics, func(ctx context.Context, topics []string) (rows []Result, errs []error, err error) {
		all, err := update(ctx, total, topics...)
		for _, t := range all.Sorted() {
			if t.Err != nil {
				errs = append(errs, c.kadmError("add partitions to topic "+t.Topic, t.Err, t.ErrMessage))
				continue
			}
			rows = append(rows, Result{"topic", t.Topic, what})
		}
		return rows, errs, err
	})
}

// resolve returns the offset of a position in each partition. No partitions means all.
func (c *Client) resolve(ctx context.Context, topic string, partitions []int32, to Position) (map[int32]int64, error) {
	scope, err := c.expandScope(ctx, Scope{topic: partitions})
	if err != nil {
		return nil, err
	}
	all, err := c.resolveScope(ctx, scope, to)
	return all[topic], err
}

// resolveScope is resolve for a scope from expandScope, whose topics share their requests.
func (c *Client) resolveScope(ctx context.Context, scope Scope, to Position) (map[string]map[int32]int64, error) {
	topics := slices.Sorted(maps.Keys(scope))
	var toList []string // the topics in which the position is not an offset
	listAt := to
	for _, topic := range topics {
		at, err := c.Interpret(ctx, topic, to)
		if err != nil {
			return nil, err
		}
		if at.Kind != AtOffset {
			toList, listAt = append(toList, topic), at
		}
	}
	listed, err := c.listOffsets(ctx, toList, listAt)

	all := make(map[string]map[int32]int64, len(scope))
	for _, topic := range topics {
		_, isListed := slices.BinarySearch(toList, topic)
		all[topic] = make(map[int32]int64, len(scope[topic]))
		for _, p := range scope[topic] {
			switch o, ok := listed.Lookup(topic, p); {
			case !isListed:
				all[topic][p] = to.Offset
			case ok && o.Err == nil:
				all[topic][p] = o.Offset
			default: // a failure in a partition that is not selected does not matter
				return nil, c.explain(fmt.Sprintf("list offsets of %s-%d", topic, p), cmp.Or[error](o.Err, err, kerr.UnknownTopicOrPartition))
			}
		}
	}
	return all, nil
}

// expandScope returns a scope that names all its partitions. It fails if one of them does not exist. The scope must
// not be empty.
func (c *Client) expandScope(ctx context.Context, scope Scope) (Scope, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	topics := slices.Sorted(maps.Keys(scope))
	known, err := c.lookupTopics(ctx, topics)
	if err != nil {
		return nil, err
	}
	have := make(map[string]kadm.PartitionDetails, len(known))
	for _, t := range known {
		have[t.Topic] = t.Partitions
	}
	expanded := maps.Clone(scope)
	for _, topic := range topics {
		for _, p := range scope[topic] {
			if _, ok := have[topic][p]; !ok {
				return nil, fmt.Errorf("topic %s has no partition %[3]d; it has %[2]d partitions", topic, len(have[topic]), p)
			}
		}
		if len(scope[topic]) == 0 {
			expanded[topic] = slices.Sorted(maps.Keys(have[topic]))
		}
	}
	return expanded, nil
}

// listOffsets asks the leaders of topics for a position that is not an offset.
func (c *Client) listOffsets(ctx context.Context, topics []string, at Position) (kadm.ListedOffsets, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	switch {
	case len(topics) == 0: // an empty list would select all topics
		return nil, nil
	case at.Kind == AtStart:
		return c.kadm.ListStartOffsets(ctx, topics...)
	case at.Kind == AtEnd:
		return c.kadm.ListEndOffsets(ctx, topics...)
	case at.Kind == atStable:
		return c.kadm.ListCommittedOffsets(ctx, topics...)
	}
	// Negative timestamps have other meanings in ListOffsets.
	return c.kadm.ListOffsetsAfterMilli(ctx, max(at.Time.UnixMilli(), 0), topics...)
}
