package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// perTopic asks about names in batches. ask puts each topic's error or nil into outcomes; perTopic returns the failures.
// It stops asking after a request has failed as a whole, because every further one would wait for the timeout too.
func (c *Cluster) perTopic(names []string, size int, what, operation string,
	ask func(names []string, outcomes map[string]error) error) map[string]error {
	failures := map[string]error{}
	var failed error
	for some := range slices.Chunk(names, size) {
		outcomes := map[string]error{}
		if failed == nil {
			failed = ask(some, outcomes)
		}
		for _, name := range some {
			switch err, ok := outcomes[name]; {
			case failed != nil:
				failures[name] = c.wrap(failed, what+" topics", operation+" on the topics")
			case !ok:
				failures[name] = c.wrap(kafka.ErrOmitted, what+" topic "+name, "")
			case err != nil:
				failures[name] = c.wrap(err, what+" topic "+name, operation+" on topic "+name)
			}
		}
	}
	return failures
}

// describeSettings fills in the settings of topics, or their errors. They stay nil if the cluster describes none.
func (c *Cluster) describeSettings(ctx context.Context, topics map[string]*side) {
	failures := c.perTopic(slices.Sorted(maps.Keys(topics)), readBatch, "describe the settings of", "DESCRIBE_CONFIGS",
		func(names []string, outcomes map[string]error) error {
			// Topic defaults are among the synonyms.
			all, err := kafka.ConfigQuery{Type: kmsg.ConfigResourceTypeTopic, Synonyms: true}.Describe(ctx, c, names...)
			for _, name := range names {
				topics[name].settings, outcomes[name] = settingsOf(all[name].Configs).translated(), all[name].Err
			}
			return err
		})
	for name, err := range failures {
		topics[name].settings = nil
		if !client.Unsupported(err) {
			topics[name].err = err
		}
	}
}

// brokerSettings returns the settings of one of the brokers.
func (c *Cluster) brokerSettings(ctx context.Context) (settings, error) {
	m, err := c.metadata(ctx, probeName)
	if err != nil || len(m.brokers) == 0 {
		return nil, cmp.Or(err, kafka.ErrOmitted)
	}
	configs, err := kafka.ConfigQuery{Type: kmsg.ConfigResourceTypeBroker}.DescribeOne(ctx, c, fmt.Sprint(m.brokers[0]))
	return settingsOf(configs), c.wrap(err, "describe the settings of a broker", "DESCRIBE_CONFIGS on the cluster")
}

func settingsOf(configs []kafka.Config) settings {
	s := make(settings, len(configs))
	for _, c := range configs {
		if c.Value != nil {
			s[c.Name] = setting{*c.Value, c.Source == kmsg.ConfigSourceDynamicTopicConfig}
		}
		for _, synonym := range c.ConfigSynonyms {
			if name, ok := strings.CutPrefix(synonym.Name, defaultPrefix); ok && name == c.Name && synonym.Value != nil {
				s[synonym.Name] = setting{value: *synonym.Value}
			}
		}
	}
	return s
}

// createTopics creates topics with a number of partitions each, and the same replication factor and settings.
func (c *Cluster) createTopics(ctx context.Context, partitions map[string]int, replicas int, set map[string]string) map[string]error {
	var configs []kmsg.CreateTopicsRequestTopicConfig
	for key, value := range set {
		configs = append(configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	if replicas == 0 {
		replicas = -1 // the cluster's default
	}
	return c.perTopic(slices.Sorted(maps.Keys(partitions)), writeBatch, "create", "CREATE",
		func(names []string, outcomes map[string]error) error {
			req := kmsg.NewPtrCreateTopicsRequest()
			req.TimeoutMillis = kafka.Millis(c.Timeout)
			for _, name := range names {
				req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{
					Topic: name, NumPartitions: int32(partitions[name]), ReplicationFactor: int16(replicas), Configs: configs,
				})
			}
			resp, err := req.RequestWith(ctx, c)
			if err != nil {
				return err
			}
			for _, t := range resp.Topics {
				outcomes[t.Topic] = kafka.Error(t.ErrorCode, t.ErrorMessage)
			}
			return nil
		})
}

// replicasFor returns a function that turns the replication factor of a source's topic into that of its copy on a cluster
// with some brokers: the same if there are enough, but never below the cluster's default, for which it returns 0.
func (c *Cluster) replicasFor(ctx context.Context, brokers int, probe string) func(source int) int {
	usual := sync.OnceValue(func() int {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.TimeoutMillis, req.ValidateOnly = kafka.Millis(c.Timeout), true
		req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: probe, NumPartitions: 1, ReplicationFactor: -1}}
		resp, err := req.RequestWith(ctx, c)
		if err != nil || len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != 0 {
			return brokers // the creation reports the error, or a comparison the lower factor
		}
		return int(resp.Topics[0].ReplicationFactor)
	})
	return func(source int) int {
		if want := min(source, brokers); want > 1 && want > usual() {
			return want
		}
		return 0
	}
}

// createMirrorTopics is createTopics for mirror topics.
func (c *Cluster) createMirrorTopics(ctx context.Context, partitions map[string]int, replicas int, set map[string]string) map[string]error {
	all := map[string]string{defaultPrefix + mirrorEnable: "true"}
	maps.Copy(all, set)
	return c.createTopics(ctx, partitions, replicas, all)
}

// alterState is alterSettings for plans from withState. It retries transient failures.
func (c *Cluster) alterState(ctx context.Context, plans map[string]settingsPlan, validateOnly bool) (failures map[string]error) {
	plans = maps.Clone(plans)
	_ = retry(ctx, c.Timeout, func() error {
		failures = c.alterSettings(ctx, plans, validateOnly)
		maps.DeleteFunc(plans, func(name string, _ settingsPlan) bool { return failures[name] == nil })
		return joined(failures)
	})
	return failures
}

// joined joins the failures of topics, in the order of their names.
func joined(failures map[string]error) error {
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(failures)) {
		errs = append(errs, failures[name])
	}
	return errors.Join(errs...)
}

// growTopics raises the partition counts of topics.
func (c *Cluster) growTopics(ctx context.Context, partitions map[string]int) map[string]error {
	return c.perTopic(slices.Sorted(maps.Keys(partitions)), writeBatch, "add partitions to", "ALTER",
		func(names []string, outcomes map[string]error) error {
			req := kmsg.NewPtrCreatePartitionsRequest()
			req.TimeoutMillis = kafka.Millis(c.Timeout)
			for _, name := range names {
				req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: int32(partitions[name])})
			}
			resp, err := req.RequestWith(ctx, c)
			if err != nil {
				return err
			}
			for _, t := range resp.Topics {
				outcomes[t.Topic] = kafka.Error(t.ErrorCode, t.ErrorMessage)
			}
			return nil
		})
}

// alterSettings carries out plans. Each topic changes atomically.
func (c *Cluster) alterSettings(ctx context.Context, plans map[string]settingsPlan, validateOnly bool) map[string]error {
	return c.perTopic(slices.Sorted(maps.Keys(plans)), writeBatch, "change the settings of", "ALTER_CONFIGS",
		func(names []string, outcomes map[string]error) error {
			changes := map[string][]kafka.Change{}
			for _, name := range names {
				changes[name] = kafka.Changes(plans[name].set, plans[name].unset...)
			}
			all, err := kafka.ConfigUpdate{Type: kmsg.ConfigResourceTypeTopic, ValidateOnly: validateOnly}.Alter(ctx, c, changes)
			maps.Copy(outcomes, all)
			return err
		})
}

// describe returns a topic with its offsets and settings, or nil if it does not exist.
func (c *Cluster) describe(ctx context.Context, name string) (t *side, err error) {
	err = retry(ctx, c.Timeout, func() error {
		m, err := c.metadata(ctx, name)
		if t = m.topics[name]; err != nil || t == nil {
			return err
		}
		if t.err == nil {
			c.listOffsets(ctx, logsOf(m.topics))
			c.describeSettings(ctx, m.topics)
		}
		err = t.err
		for _, l := range t.logs {
			err = cmp.Or(err, l.err)
		}
		return err
	})
	return t, err
}

// onlyIfMirror returns the name which, beside a topic ID, makes the controller delete the topic only if it is a mirror topic
// and has not been cut over since it had these settings.
func onlyIfMirror(s settings) string { return mirrorCutovers + "=" + s[mirrorCutovers].value }

func cutOverError(topic string) error { return permanentf("topic %s has been cut over", topic) }

// checkUnchanged reports whether a mirror topic still exists as it was described. It fails if the topic has been cut over or
// has grown.
func (c *Cluster) checkUnchanged(ctx context.Context, name string, was *side) (exists bool, err error) {
	now, err := c.describe(ctx, name)
	switch {
	case err != nil || now == nil || now.id != was.id:
		return false, err
	case !was.settings.mirrored() || !now.settings.mirrored():
		return false, cutOverError(name)
	case !slices.EqualFunc(now.logs, was.logs, func(a, b partitionLog) bool { return a.end == b.end }):
		return false, fmt.Errorf("topic %s has received records meanwhile", name)
	}
	return true, nil
}

// deleteUnchanged deletes a mirror topic unless it has been cut over or has grown since it was described. It names the
// topic by its ID, and so never deletes a successor. The controller checks for a cutover, which may come at any time.
func (c *Cluster) deleteUnchanged(ctx context.Context, name string, was *side) error {
	if exists, err := c.checkUnchanged(ctx, name, was); !exists {
		return err
	}
	err := kafka.DeleteTopic(ctx, c, kmsg.DeleteTopicsRequestTopic{Topic: new(onlyIfMirror(was.settings)), TopicID: was.id}, c.Timeout)
	switch {
	case errors.Is(err, kerr.UnknownTopicID): // another process was faster
		return nil
	case errors.Is(err, kerr.PolicyViolation):
		return cutOverError(name)
	}
	return c.wrap(err, "delete topic "+name, "DELETE on topic "+name)
}
