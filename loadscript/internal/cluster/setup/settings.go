package setup

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
)

// TopicSettings fetches the configuration of topics. Topics that cannot be described are omitted.
func TopicSettings(ctx context.Context, admin *kadm.Client, topics ...string) map[string]workload.Settings {
	found := map[string]workload.Settings{}
	for some := range slices.Chunk(topics, configsPerRequest) {
		described, err := admin.DescribeTopicConfigs(ctx, some...)
		if err != nil {
			return found
		}
		for _, r := range described {
			if r.Err != nil {
				continue
			}
			found[r.Name] = workload.Settings{}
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
func scriptSettings(t plan.Topic) workload.Settings {
	list := workload.Settings{}
	for _, c := range t.Config {
		list[c.Name] = c.Value
	}
	return list
}

// differences describes how an existing topic differs from the script.
func differences(t plan.Topic, partitions int32, actual workload.Settings) (list []string) {
	if t.Partitions > 0 && t.Partitions != int(partitions) {
		list = append(list, fmt.Sprintf("it has %s, not %d", text.Plural(int(partitions), "partition"), t.Partitions))
	}
	for _, c := range t.Config {
		if have, known := actual[c.Name]; known && have != c.Value {
			list = append(list, fmt.Sprintf("%s is %s, not %s", c.Name, have, c.Value))
		}
	}
	return list
}
