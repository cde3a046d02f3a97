package drive

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Settings is a topic's configuration on the cluster. It is nil if the cluster does not report it.
type Settings map[string]string

// TopicSettings fetches the configuration of topics. Topics that cannot be described are omitted.
func TopicSettings(ctx context.Context, admin *kadm.Client, topics ...string) map[string]Settings {
	found := map[string]Settings{}
	for some := range slices.Chunk(topics, configsPerRequest) {
		described, err := admin.DescribeTopicConfigs(ctx, some...)
		if err != nil {
			return found
		}
		for _, r := range described {
			if r.Err != nil {
				continue
			}
			found[r.Name] = Settings{}
			for _, c := range r.Configs {
				found[r.Name][c.Key] = c.MaybeValue()
			}
		}
	}
	return found
}

// configsPerRequest limits how many topics one request describes. Each has about 40 settings.
const configsPerRequest = 200

// scriptSettings returns the settings that the script gives a topic, as a fallback when the cluster reports none.
func scriptSettings(t plan.Topic) Settings {
	list := Settings{}
	for _, c := range t.Config {
		list[c.Name] = c.Value
	}
	return list
}

func (l Settings) Compacts() bool { return strings.Contains(l["cleanup.policy"], "compact") }

// Expires reports whether retention may have deleted records that are no older than age.
func (l Settings) Expires(age time.Duration) bool {
	if policy, known := l["cleanup.policy"]; known && !strings.Contains(policy, "delete") {
		return false
	}
	if bytes, err := strconv.ParseInt(l["retention.bytes"], 10, 64); err == nil && bytes >= 0 {
		return true
	}
	ms, err := strconv.ParseInt(l["retention.ms"], 10, 64)
	return err == nil && ms >= 0 && time.Duration(ms) <= age/time.Millisecond
}

// differences describes how an existing topic differs from the script.
func differences(t plan.Topic, partitions int32, actual Settings) (list []string) {
	if t.Partitions > 0 && t.Partitions != int(partitions) {
		list = append(list, fmt.Sprintf("it has %s, not %d", plural(int(partitions), "partition"), t.Partitions))
	}
	for _, c := range t.Config {
		if have, known := actual[c.Name]; known && have != c.Value {
			list = append(list, fmt.Sprintf("%s is %s, not %s", c.Name, have, c.Value))
		}
	}
	return list
}

// actualTopic returns t with the partition count, replication factor and settings that it has on the cluster.
func actualTopic(t plan.Topic, f *topicState) plan.Topic {
	if f == nil || f.created {
		return t
	}
	t.Partitions, t.Replication = int(f.partitions), f.replication
	t.Config = append([]plan.Config(nil), t.Config...)
	for i, c := range t.Config {
		if have, known := f.settings[c.Name]; known {
			t.Config[i].Value = have
		}
	}
	return t
}
