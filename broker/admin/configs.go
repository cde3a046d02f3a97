package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strconv"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Resource selects whose settings are meant: a topic, a broker, a group, or the cluster-wide broker defaults (the zero
// value).
type Resource struct {
	Topic  string
	Broker string // broker ID; used if Topic and Group are empty
	Group  string // used if Topic is empty; the group need not exist
}

func (r Resource) String() string {
	switch {
	case r.Topic != "":
		return "topic " + r.Topic
	case r.Group != "":
		return "group " + r.Group
	case r.Broker != "":
		return "broker " + r.Broker
	}
	return "all brokers"
}

func (r Resource) kind() (t kmsg.ConfigResourceType, name string) {
	if r.Topic != "" {
		return kmsg.ConfigResourceTypeTopic, r.Topic
	}
	if r.Group != "" {
		return kmsg.ConfigResourceTypeGroupConfig, r.Group
	}
	return kmsg.ConfigResourceTypeBroker, r.Broker
}

func (r Resource) check() error {
	if _, err := strconv.ParseInt(r.Broker, 10, 32); r.Topic == "" && r.Broker != "" && err != nil {
		return fmt.Errorf("%w: broker %q must be a numeric ID, or \"default\" for all brokers", ErrOptions, r.Broker)
	}
	return nil
}

// Setting is a setting with its value and source.
type Setting struct {
	Resource string `json:"resource"`
	Key      string `json:"key"`
	Value    string `json:"value"`
	Source   string `json:"source"` // as Kafka names it: DYNAMIC_TOPIC_CONFIG, DEFAULT_CONFIG, …
	ReadOnly bool   `json:"read_only"`
	Hidden   bool   `json:"hidden"` // the value is sensitive, and the broker withholds it
}

// Settings returns the named settings of a resource. Without keys it returns those that are set explicitly, or every
// one if all is true.
func (c *Client) Settings(ctx context.Context, of Resource, all bool, keys ...string) ([]Setting, error) {
	if err := of.check(); err != nil {
		return nil, err
	}
	ctx, done := c.withTimeout(ctx)
	defer done()
	kind, name := of.kind()
	// A topic's own defaults are among the synonyms.
	query := kafka.ConfigQuery{Type: kind, Synonyms: of.Topic != "" && len(keys) == 0 && !all}
	if len(keys) > 0 { // null selects all keys, but an empty list selects none
		query.Keys = keys
	}
	what := "settings of " + of.String()
	var via kmsg.Requestor = c.kgo
	if of.Topic != "" && c.o.Dial != nil { // the dialled broker knows them; franz-go may pick another one that hangs
		via = retrying{c.kgo.SeedBrokers()[0]}
	}
	configs, err := query.DescribeOne(ctx, via, name)
	if err != nil {
		return nil, c.explain(what, err)
	}
	rows := []Setting{}
	for _, s := range configs {
		byDefault := s.IsDefault || s.Source == kmsg.ConfigSourceDefaultConfig ||
			s.Source == kmsg.ConfigSourceStaticBrokerConfig && of.Topic+of.Group != ""
		for _, own := range s.ConfigSynonyms {
			if own.Name == "default."+s.Name && query.Synonyms {
				rows = append(rows, Setting{of.String(), own.Name, deref(own.Value, ""), own.Source.String(), false, false})
			}
		}
		if len(keys) > 0 || all || !byDefault {
			rows = append(rows, Setting{of.String(), s.Name, deref(s.Value, ""), s.Source.String(), s.ReadOnly, s.IsSensitive})
		}
	}
	slices.SortFunc(rows, func(a, b Setting) int { return cmp.Compare(a.Key, b.Key) })
	for _, k := range keys {
		if !slices.ContainsFunc(rows, func(s Setting) bool { return s.Key == k }) {
			advice := "unknown setting %q; `streambus config get --all` lists the settings"
			if of == (Resource{}) { // Brokers describe only the cluster-wide values that are set.
				advice = "%q is not set for all brokers, or is misspelled; `streambus config get --broker ID --all` lists the settings"
			}
			err = errors.Join(err, fmt.Errorf("%s: "+advice, what, k))
		}
	}
	return rows, err
}

// TopicDefault returns the value that a topic's setting has once it is unset, or "" if the broker names none.
func (c *Client) TopicDefault(ctx context.Context, topic, key string) (string, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	query := kafka.ConfigQuery{Type: kmsg.ConfigResourceTypeTopic, Keys: []string{key}, Synonyms: true}
	configs, err := query.DescribeOne(ctx, c.kgo, topic)
	for _, s := range configs {
		for _, synonym := range s.ConfigSynonyms { // in order of precedence
			if synonym.Source == kmsg.ConfigSourceDynamicTopicConfig || synonym.Value == nil {
				continue
			}
			// A key in milliseconds can inherit from one in minutes or hours, such as log.retention.hours.
			unit := map[string]int64{".minutes": 60_000, ".hours": 3_600_000}[path.Ext(synonym.Name)]
			n, notNumber := strconv.ParseInt(*synonym.Value, 10, 64)
			if unit > 0 && notNumber == nil && n > 0 {
				return strconv.FormatInt(n*unit, 10), nil
			}
			return *synonym.Value, nil
		}
	}
	return "", c.explain("settings of topic "+topic, err)
}

// AlterSettings atomically sets and unsets settings of a resource. dryRun only validates.
func (c *Client) AlterSettings(ctx context.Context, of Resource, set map[string]string, unset []string, dryRun bool) ([]Result, error) {
	if err := errors.Join(of.check(), checkValues(set)); err != nil {
		return nil, err
	}
	ctx, done := c.withTimeout(ctx)
	defer done()
	if topic := set[deadLetterSetting]; topic != "" && of.Group != "" {
		if err := c.checkDeadLetterTopic(ctx, of.Group, topic); err != nil {
			return nil, err
		}
	}
	rows, changes := []Result{}, kafka.Changes(set, unset...)
	for _, change := range changes {
		row := Result{"setting", change.Name, "set"}
		if change.Value == nil {
			row.Done = "unset"
			if of == (Resource{}) { // a setting that a restore has written goes only with its marker; brokers ignore an absent one
				changes = append(changes, kafka.Changes(nil, "restored."+change.Name)...)
			}
		}
		if dryRun {
			row.Done = "could_be_" + row.Done
		}
		rows = append(rows, row)
	}
	what := "change settings of " + of.String()
	via, err := c.recipientOfChange(ctx, of, what)
	if err != nil {
		return nil, err
	}
	kind, name := of.kind()
	err = kafka.ConfigUpdate{Type: kind, ValidateOnly: dryRun}.AlterOne(ctx, via, name, changes...)
	if err != nil {
		return nil, c.explain(what, err)
	}
	return rows, nil
}

// checkValues rejects values that the protocol cannot encode. A broker would close the connection without an
// explanation.
func checkValues(set map[string]string) error {
	for _, k := range slices.Sorted(maps.Keys(set)) {
		if n := len(set[k]); n > math.MaxInt16 {
			return fmt.Errorf("%w: the value of %s has %d bytes; the protocol allows at most %d", ErrOptions, k, n, math.MaxInt16)
		}
	}
	return nil
}

// recipientOfChange returns where a change of settings goes. Kafka accepts a change of one broker's settings at that broker
// only. If it is unreachable another broker gets the request, which StreamBus accepts.
func (c *Client) recipientOfChange(ctx context.Context, of Resource, what string) (kmsg.Requestor, error) {
	if of.Topic+of.Group != "" || of.Broker == "" {
		return c.kgo, nil
	}
	m, to, err := firstSeedResponse[*kmsg.MetadataResponse](ctx, c, what, brokersRequest)
	if err != nil {
		return nil, err
	}
	id, _ := strconv.Atoi(of.Broker) // checked by the caller
	if slices.ContainsFunc(m.Brokers, func(b kmsg.MetadataResponseBroker) bool { return int(b.NodeID) == id }) {
		probe, cancel := context.WithTimeout(ctx, min(probeTimeout, c.o.Timeout/2))
		defer cancel()
		if own := (retrying{c.kgo.Broker(id)}); responds(probe, own) {
			to = own
		}
	}
	return to, nil
}

func responds(ctx context.Context, broker kmsg.Requestor) bool {
	_, err := broker.Request(ctx, brokersRequest())
	return err == nil
}

func brokerResource(id int32) Resource { return Resource{Broker: strconv.Itoa(int(id))} }

// topicValues returns the effective values of some settings, by topic and key. Topics that do not exist are left out.
func (c *Client) topicValues(ctx context.Context, from kmsg.Requestor, topics []string,
	keys ...string) (map[string]map[string]string, error) {
	ctx, done := c.withTimeout(ctx)
	defer done()
	values := map[string]map[string]string{}
	var refused error
	for some := range slices.Chunk(topics, itemsPerRequest) {
		all, err := kafka.ConfigQuery{Type: kmsg.ConfigResourceTypeTopic, Keys: keys}.Describe(ctx, from, some...)
		if err != nil {
			return values, c.explain("settings of topics", err)
		}
		for _, topic := range some {
			if err := all[topic].Err; err == nil {
				values[topic] = map[string]string{}
				for _, s := range all[topic].Configs {
					values[topic][s.Name] = deref(s.Value, "")
				}
			} else if !errors.Is(err, kerr.UnknownTopicOrPartition) {
				refused = cmp.Or(refused, c.explain("settings of topic "+topic, err))
			}
		}
	}
	return values, refused
}

// topicChange is one operation on one setting of a topic.
type topicChange struct {
	topic, key string
	op         kmsg.IncrementalAlterConfigOp
	value      string
}

// alterTopics applies changes, at most one per topic. It skips topics that were deleted.
func (c *Client) alterTopics(ctx context.Context, changes []topicChange) error {
	const topicsAtOnce = 50 // each is a write to the metadata log, and a request must finish within the timeout
	var errs []error
	for some := range slices.Chunk(changes, topicsAtOnce) {
		byTopic := map[string][]kafka.Change{}
		for _, ch := range some {
			byTopic[ch.topic] = []kafka.Change{{Name: ch.key, Op: ch.op, Value: &ch.value}}
		}
		ctx, done := c.withTimeout(ctx)
		failures, err := kafka.ConfigUpdate{Type: kmsg.ConfigResourceTypeTopic}.Alter(ctx, c.kgo, byTopic)
		done()
		if err != nil {
			return errors.Join(append(errs, c.explain("change settings of topics", err))...)
		}
		for _, ch := range some {
			if err := failures[ch.topic]; !errors.Is(err, kerr.UnknownTopicOrPartition) {
				errs = append(errs, c.explain("change settings of topic "+ch.topic, err))
			}
		}
	}
	return errors.Join(errs...)
}
