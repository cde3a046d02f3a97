package change

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/internal/humanize"
)

// retentionKeys are the settings that decide which of a topic's records expire.
var retentionKeys = []string{"cleanup.policy", "retention.bytes", "retention.ms"}

// oversized is a row of the preview of a retention.bytes.
type oversized struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Bytes     int64  `json:"bytes"`
	Excess    int64  `json:"excess_bytes"`
}

// PlanRetention previews what expires once a topic's settings are set and unset. The plan has no token if nothing
// does. A failure to find out does not prevent the change.
func PlanRetention(ctx context.Context, a *admin.Client, topic string, set, unset []string) (plan Plan, err error) {
	changed, err := parseSettings(set)
	if err != nil || topic == "" {
		return plan, err
	}
	after := map[string]string{}
	for _, key := range retentionKeys {
		if value, ok := changed[key]; ok {
			after[key] = value
		} else if slices.Contains(Names(unset...), key) {
			after[key], _ = a.TopicDefault(ctx, topic, key)
		}
	}
	if len(after) == 0 {
		return plan, nil
	}

	before := map[string]string{"cleanup.policy": "delete"} // assumed for a user who may not read the settings
	current, _ := a.Settings(ctx, admin.Resource{Topic: topic}, true)
	for _, s := range current {
		before[s.Key] = s.Value
	}
	settings := maps.Clone(before)
	maps.Copy(settings, after)

	var losses []string
	if ms, ok := loweredLimit(before, settings, "retention.ms"); ok {
		if rows := olderThan(ctx, a, topic, ms); deletedBy(rows) > 0 {
			losses, plan.Rows = append(losses, "up to "+count(deletedBy(rows), "record")), rows
		}
	}
	if limit, ok := loweredLimit(before, settings, "retention.bytes"); ok {
		rows, excess, err := largerThan(ctx, a, topic, limit)
		switch {
		case err != nil || settings["remote.storage.enable"] == "true": // the sizes lack what is only in the bucket
			losses = append(losses, "any records beyond the newest "+humanize.Bytes(limit)+" in each partition")
		case excess > 0:
			losses, plan.Rows = append(losses, "up to "+humanize.Bytes(excess)+" in "+count(len(rows), "partition")), rows
		}
	}
	if len(losses) > 0 {
		plan.Summary, plan.Token = "let "+strings.Join(losses, " and ")+" of "+topic+" expire now", digest(after)
	}
	return plan, nil
}

// loweredLimit returns a retention limit if it is in effect after a change, and was higher or not in effect before.
func loweredLimit(before, after map[string]string, key string) (int64, bool) {
	limitIn := func(settings map[string]string) (int64, bool) {
		n, err := strconv.ParseInt(settings[key], 10, 64)
		unlimited := n < 0 || (n == 0 && key == "retention.bytes")
		return n, err == nil && !unlimited && strings.Contains(settings["cleanup.policy"], "delete")
	}
	old, wasLimited := limitIn(before)
	limit, isLimited := limitIn(after)
	return limit, isLimited && (!wasLimited || limit < old)
}

// olderThan counts each partition's records before the first one that is at most ms old. It returns nil if it cannot.
func olderThan(ctx context.Context, a *admin.Client, topic string, ms int64) (rows []trimmed) {
	since := time.UnixMilli(max(time.Now().UnixMilli()-ms, 0))
	cuts, _ := a.PlanTrim(ctx, topic, nil, admin.Position{Kind: admin.AtTime, Time: since})
	for _, c := range cuts {
		rows = append(rows, trimmed{topic, c.Partition, c.Before, c.Before - c.Start})
	}
	return rows
}

// largerThan returns the partitions that hold more than limit bytes on a broker's disk, and their total excess.
func largerThan(ctx context.Context, a *admin.Client, topic string, limit int64) (rows []oversized, excess int64, err error) {
	sizes, err := a.PartitionSizes(ctx)
	for _, partition := range slices.Sorted(maps.Keys(sizes[topic])) {
		if size := sizes[topic][partition]; size > limit {
			rows, excess = append(rows, oversized{topic, partition, size, size - limit}), excess+size-limit
		}
	}
	return rows, excess, err
}
