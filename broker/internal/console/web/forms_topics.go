package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// ofTopic are the subjects of a form that changes a topic.
var ofTopic = []string{"topic", "id"}

func topicTab(tab string) func(values) string {
	return func(v values) string { return topicPath(v["topic"]) + tab }
}

// checkTopicID refuses a form that was opened for an earlier topic of the same name (W11).
func (r *request) checkTopicID(v values) error {
	if v["id"] == "" {
		return nil
	}
	t, err := r.topicNamed(v["topic"])
	if err == nil && t.ID != v["id"] {
		return statusError{http.StatusConflict,
			fmt.Sprintf("Nothing was changed: topic %s was deleted and created again after this page was loaded.", v["topic"])}
	}
	return err
}

// integer parses an optional field. It returns -1 if the field is empty.
func (v values) integer(name string, bits int) (int64, error) {
	if v[name] == "" {
		return -1, nil
	}
	n, err := strconv.ParseUint(v[name], 10, bits-1)
	if err != nil {
		return 0, invalid("The field %s must be a whole number from 0 to %d.", name, 1<<(bits-1)-1)
	}
	return int64(n), nil
}

// timeHelp ends the help of each field that takes a position.
const timeHelp = "a UTC time such as `2026-11-24 10:00`, a date, Unix milliseconds, or an age such as `-7d`."

var createTopicForm = &form{
	name: "create-topic", section: "Topics", title: "Create topic",
	fields: []field{
		{Name: "name", Label: "Name", Required: true, Example: "orders", Help: "Letters, digits, dots, underscores and hyphens."},
		{Name: "partitions", Label: "Partitions", Kind: "number", Example: "cluster default",
			Help: "The most consumers of one group that can share the topic. Partitions can be added later, but not removed."},
		{Name: "replication", Label: "Replication factor", Kind: "number", Example: "cluster default"},
		{Name: "settings", Label: "Settings", Kind: "text", Example: "retention.ms=7d", Help: "One KEY=VALUE per line."},
	},
	needs: func(values) permission { return permission{op: acl.Create, on: acl.Topic} }, back: always("/topics"),
	command: func(v values) string {
		return streambus("topic create", cmp.Or(v["name"], "NAME")).flag("--partitions", v["partitions"]).
			flag("--replication-factor", v["replication"]).flag("--config", v.lines("settings")...).String()
	},
	apply: func(r *request, v values) (change.Report, error) {
		partitions, err1 := v.integer("partitions", 32)
		replication, err2 := v.integer("replication", 16)
		if err := cmp.Or(err1, err2); err != nil {
			return change.Report{}, err
		}
		t := admin.NewTopic{Partitions: int32(partitions), Replication: int16(replication)}
		return change.CreateTopics(r.ctx, r.admin, t, v.lines("settings"), v["name"])
	},
	next: func(r *request, v values) string {
		if !r.may(permission{acl.Describe, acl.Topic, v["name"]}) {
			return pathTo("/topics")
		}
		return topicURL(v["name"])
	},
}

var topicSettingForm = &form{
	name: "topic-setting", section: "Topics", title: "Change setting", label: "Edit",
	subject: []string{"topic", "id", "key"},
	fields: []field{
		{Name: "value", Label: "Value",
			Help: "A key that ends in `.ms` also takes a duration such as `7d`, and one in `.bytes` a size such as `10 GB`."},
		{Name: "unset", Label: "Use the default instead", Kind: "checkbox"},
	},
	needs: onSubject(acl.AlterConfigs, acl.Topic, "topic"), back: topicTab("/settings"),
	command: func(v values) string {
		set, unset := settingOf(v)
		return streambus("topic alter", v["topic"]).flag("--set", set...).flag("--unset", unset...).String()
	},
	caution: func(r *request, v values) (change.Plan, error) {
		set, unset := settingOf(v)
		return change.PlanRetention(r.ctx, r.admin, v["topic"], set, unset)
	},
	apply: func(r *request, v values) (change.Report, error) {
		set, unset := settingOf(v)
		return change.AlterSettings(r.ctx, r.admin, admin.Resource{Topic: v["topic"]}, set, unset, false)
	},
}

func settingOf(v values) (set, unset []string) {
	if v["unset"] != "" {
		return nil, []string{v["key"]}
	}
	return []string{v["key"] + "=" + v["value"]}, nil
}

var addPartitionsForm = &form{
	name: "add-partitions", section: "Topics", title: "Add partitions",
	about:   "Producers will map keys to other partitions, so the order of each key's records is lost across this change.",
	subject: ofTopic,
	fields:  []field{{Name: "total", Label: "New number of partitions", Kind: "number", Required: true}},
	needs:   onSubject(acl.Alter, acl.Topic, "topic"), back: topicTab("/partitions"),
	command: func(v values) string {
		return streambus("topic add-partitions", v["topic"]).flag("--total", cmp.Or(v["total"], "N")).String()
	},
	apply: func(r *request, v values) (change.Report, error) {
		total, err := v.integer("total", 32)
		if err != nil {
			return change.Report{}, err
		}
		return change.AddPartitions(r.ctx, r.admin, int(total), false, v["topic"])
	},
}

// scope joins a topic and its partitions as the command line does.
func scope(topic, partitions string) string {
	if partitions == "" {
		return topic
	}
	return topic + ":" + partitions
}

var trimTopicForm = &form{
	name: "trim-topic", section: "Topics", title: "Delete records",
	about:   "Deletes the oldest records on all replicas. This cannot be undone.",
	subject: ofTopic, confirm: "topic",
	fields: []field{
		{Name: "before", Label: "Delete everything before", Required: true, Example: "end",
			Help: "`end`, an offset, " + timeHelp},
		{Name: "partitions", Label: "Partitions", Example: "all", Help: "Numbers separated by commas or spaces."},
	},
	needs: onSubject(acl.Delete, acl.Topic, "topic"), back: topicTab("/partitions"),
	command: func(v values) string {
		return streambus("topic trim", scope(v["topic"], v["partitions"])).flag("--before", cmp.Or(v["before"], "POSITION")).String()
	},
	plan: func(_ *request, v values) change.Planned {
		return change.Trim{Target: scope(v["topic"], v["partitions"]), Before: v["before"]}
	},
}

var deleteTopicForm = &form{
	name: "delete-topic", section: "Topics", title: "Delete topic",
	about:   "Deletes the topic, all its records and the offsets that groups have committed for it. This cannot be undone.",
	subject: ofTopic, confirm: "topic",
	needs: onSubject(acl.Delete, acl.Topic, "topic"), back: topicTab(""),
	command: func(v values) string { return streambus("topic delete", v["topic"]).String() },
	plan: func(_ *request, v values) change.Planned {
		return change.DeleteTopics{Names: []string{v["topic"]}, ID: v["id"]}
	},
	next: goTo("/topics"),
}
