package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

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
	req := kmsg.NewPtrDescribeConfigsRequest()
	one := kmsg.NewDescribeConfigsRequestResource()
	one.ResourceType, one.ResourceName = of.kind()
	if len(keys) > 0 { // null selects all keys, but an empty list selects none
		one.ConfigNames = keys
	}
	req.Resources = append(req.Resources, one)
	req.IncludeSynonyms = of.Topic != "" && len(keys) == 0 && !all // a topic's own defaults are among them
	what := "settings of " + of.String()
	var resp *kmsg.DescribeConfigsResponse
	var err error
	if of.Topic != "" && c.o.Dial != nil { // the dialled broker knows them; franz-go may pick another one that hangs
		resp, _, err = firstSeedResponse[*kmsg.DescribeConfigsResponse](ctx, c, what, func() kmsg.Request { return req })
	} else {
		resp, err = call[*kmsg.DescribeConfigsResponse](ctx, c, what, req)
	}
	if err != nil {
		return nil, err
	}
	rows := []Setting{}
	for _, r := range resp.Resources {
		if err := c.responseError(what, r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, err
		}
		for _, s := range r.Configs {
			byDefault := s.IsDefault || s.Source == kmsg.ConfigSourceDefaultConfig ||
				s.Source == kmsg.ConfigSourceStaticBrokerConfig && of.Topic+of.Group != ""
			for _, own := range s.ConfigSynonyms {
				if own.Name == "default."+s.Name && req.IncludeSynonyms {
					rows = append(rows, Setting{of.String(), own.Name, deref(own.Value, ""), own.Source.String(), false, false})
				}
			}
			if len(keys) == 0 && !all && byDefault {
				continue
			}
			rows = append(rows, Setting{of.String(), s.Name, deref(s.Value, ""), s.Source.String(), s.ReadOnly, s.IsSensitive})
		}
	}
	slices.SortFunc(rows, func(a, b Setting) int { return cmp.Compare(a.Key, b.Key) })
	for _, k := range keys {
		if !slices.ContainsFunc(rows, func(s Setting) bool { return s.Key == k }) {
			err = errors.Join(err, fmt.Errorf("%s: unknown setting %q; `streambus config get --all` lists the settings", what, k))
		}
	}
	return rows, err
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
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = dryRun
	one := kmsg.NewIncrementalAlterConfigsRequestResource()
	one.ResourceType, one.ResourceName = of.kind()
	rows := []Result{}
	add := func(key string, op kmsg.IncrementalAlterConfigOp, value *string, what string) {
		s := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		s.Name, s.Op, s.Value = key, op, value
		one.Configs = append(one.Configs, s)
		if dryRun {
			what = "could_be_" + what
		}
		rows = append(rows, Result{"setting", key, what})
	}
	for _, k := range slices.Sorted(maps.Keys(set)) {
		v := set[k]
		add(k, kmsg.IncrementalAlterConfigOpSet, &v, "set")
	}
	for _, k := range unset {
		add(k, kmsg.IncrementalAlterConfigOpDelete, nil, "unset")
		if of == (Resource{}) { // a setting that a restore has written goes only with its marker; brokers ignore an absent one
			one.Configs = append(one.Configs,
				kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "restored." + k, Op: kmsg.IncrementalAlterConfigOpDelete})
		}
	}
	req.Resources = append(req.Resources, one)
	what := "change settings of " + of.String()
	resp, err := sendChange(ctx, c, of, what, req)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		if err := c.responseError(what, r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, err
		}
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

// sendChange sends a change of settings. Kafka accepts a change of one broker's settings at that broker only. If it is
// unreachable another broker gets the request, which StreamBus accepts.
func sendChange(ctx context.Context, c *Client, of Resource, what string,
	req *kmsg.IncrementalAlterConfigsRequest) (*kmsg.IncrementalAlterConfigsResponse, error) {
	if of.Topic+of.Group != "" || of.Broker == "" {
		return call[*kmsg.IncrementalAlterConfigsResponse](ctx, c, what, req)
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
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, c.explain(what, err)
	}
	return resp, nil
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
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, topic := range some {
			req.Resources = append(req.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: keys})
		}
		resp, err := req.RequestWith(ctx, from)
		if err != nil {
			return values, c.explain("settings of topics", err)
		}
		for _, r := range resp.Resources {
			if r.ErrorCode == kerr.UnknownTopicOrPartition.Code {
				continue
			}
			if err := c.responseError("settings of topic "+r.ResourceName, r.ErrorCode, r.ErrorMessage); err != nil {
				refused = cmp.Or(refused, err)
				continue
			}
			values[r.ResourceName] = map[string]string{}
			for _, s := range r.Configs {
				values[r.ResourceName][s.Name] = deref(s.Value, "")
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
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		for _, ch := range some {
			req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: ch.topic,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: ch.key, Op: ch.op, Value: &ch.value}},
			})
		}
		ctx, done := c.withTimeout(ctx)
		resp, err := call[*kmsg.IncrementalAlterConfigsResponse](ctx, c, "change settings of topics", req)
		done()
		if err != nil {
			return errors.Join(append(errs, err)...)
		}
		for _, r := range resp.Resources {
			if r.ErrorCode != kerr.UnknownTopicOrPartition.Code {
				errs = append(errs, c.responseError("change settings of topic "+r.ResourceName, r.ErrorCode, r.ErrorMessage))
			}
		}
	}
	return errors.Join(errs...)
}
