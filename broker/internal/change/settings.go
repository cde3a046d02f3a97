package change

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
)

// AlterSettings sets items of the form KEY=VALUE and unsets keys, atomically.
func AlterSettings(ctx context.Context, a *admin.Client, of admin.Resource, set, unset []string, dryRun bool) (Report, error) {
	values, err := parseSettings(set)
	if err != nil {
		return Report{}, err
	}
	expiring, _ := PlanRetention(ctx, a, of.Topic, set, unset) // the settings have been parsed
	rows, err := a.AlterSettings(ctx, of, values, Names(unset...), dryRun)
	if err != nil {
		return Report{}, err
	}

	var changes []string
	for _, key := range namesOf(rows) {
		if value, ok := values[key]; ok {
			changes = append(changes, key+" is now "+strconv.Quote(value))
		} else {
			changes = append(changes, key+" has its default")
		}
	}
	r := did(rows, "Changed %s: %s.", of, strings.Join(changes, ", "))
	if expiring.Token != "" {
		r.warn("the new retention will %s", expiring.Summary)
	}
	r.warnNoEffect(ctx, a, of, values)
	r.warnCompactedDeadLetters(ctx, a, values["errors.deadletterqueue.topic.name"])
	return r, nil
}

// warnNoEffect warns of each of the settings that the cluster stores but does not use.
func (r *Report) warnNoEffect(ctx context.Context, a *admin.Client, of admin.Resource, set map[string]string) {
	// Only keys that this release knows as unused are worth a request. The change has succeeded, so an error here, such
	// as a missing permission to describe settings, is not its own.
	var keys []string
	for _, d := range slices.Concat(config.WithoutEffect(config.TopicDefs, set, false), config.WithoutEffect(config.Defs, set, false),
		config.WithoutEffect(config.GroupDefs, set, false)) {
		keys = append(keys, d.Name)
	}
	reasons, _ := a.WithoutEffect(ctx, of, keys)
	for _, key := range slices.Sorted(maps.Keys(reasons)) {
		r.warn("%s is stored but has no effect: %s", key, reasons[key])
	}
}

// warnCompactedDeadLetters warns of a dead-letter topic that works, but loses letters that a redrive would need.
func (r *Report) warnCompactedDeadLetters(ctx context.Context, a *admin.Client, topic string) {
	if topic != "" && strings.Contains(cleanupPolicy(ctx, a, topic), "compact") {
		r.warn("%s is compacted, so it refuses dead letters without a key, and keeps only the latest of each key; "+
			"set cleanup.policy=delete on it", topic)
	}
}

// cleanupPolicy returns a topic's cleanup.policy, or "" if the user cannot read it.
func cleanupPolicy(ctx context.Context, a *admin.Client, topic string) string {
	if s, _ := a.Settings(ctx, admin.Resource{Topic: topic}, true, "cleanup.policy"); len(s) == 1 {
		return s[0].Value
	}
	return ""
}
