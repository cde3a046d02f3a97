package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// ofTopic are the subjects of a form that changes a topic.
var ofTopic = []string{"topic", "id"}

func topicTab(tab string) func(values) string {
	return func(v values) string { return topicPath(v["topic"]) + tab }
}

// checkTopicID refuses a form that was opened for an earlier topic of the same name (W11).
func (r *request) checkTopicID(name, id string) error {
	t, err := r.topicNamed(name)
	if err == nil && t.ID != id {
		return statusError{http.StatusConflict,
			fmt.Sprintf("Nothing was changed: topic %s was deleted and created again after this page was loaded.", name)}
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

// position parses a field with a position.
func (v values) position(name string) (admin.Position, error) {
	return admin.ParsePosition(strings.TrimSpace(v[name]), time.Now())
}

// pairs parses a field with one KEY=VALUE per line.
func (v values) pairs(name string) (all [][2]string, err error) {
	for _, line := range v.lines(name) {
		key, value, ok := strings.Cut(line, "=")
		if !ok || key == "" {
			return nil, invalid("Each line of the field %s must be KEY=VALUE, but one is %.100q.", name, line)
		}
		all = append(all, [2]string{key, value})
	}
	return all, nil
}

var createTopicForm = &form{
	name: "create-topic", section: "Topics", title: "Create topic", done: "The topic was created.",
	fields: []field{
		{Name: "name", Label: "Name", Required: true, Example: "orders", Help: "Letters, digits, dots, underscores and hyphens."},
		{Name: "partitions", Label: "Partitions", Kind: "number", Example: "cluster default",
			Help: "The most consumers of one group that can share the topic. Partitions can be added later, but not removed."},
		{Name: "replication", Label: "Replication factor", Kind: "number", Example: "cluster default"},
		{Name: "settings", Label: "Settings", Kind: "text", Example: "retention.ms=86400000", Help: "One KEY=VALUE per line."},
	},
	needs: func(values) permission { return permission{op: acl.Create, on: acl.Topic} }, back: always("/topics"),
	command: func(v values) string {
		return streambus("topic create", cmp.Or(v["name"], "NAME")).flag("--partitions", v["partitions"]).
			flag("--replication-factor", v["replication"]).flag("--config", v.lines("settings")...).String()
	},
	apply: func(r *request, v values) (string, error) {
		partitions, err1 := v.integer("partitions", 32)
		replication, err2 := v.integer("replication", 16)
		settings, err3 := v.pairs("settings")
		if err := cmp.Or(err1, err2, err3); err != nil {
			return "", err
		}
		t := admin.NewTopic{Partitions: int32(partitions), Replication: int16(replication), Settings: map[string]string{}}
		for _, s := range settings {
			t.Settings[s[0]] = s[1]
		}
		_, err := r.admin.CreateTopics(r.ctx, t, v["name"])
		if !r.may(permission{acl.Describe, acl.Topic, v["name"]}) {
			return pathTo("/topics"), err
		}
		return topicURL(v["name"]), err
	},
}

var topicSettingForm = &form{
	name: "topic-setting", section: "Topics", title: "Change setting", label: "Edit", done: "The setting was changed.",
	subject: []string{"topic", "id", "key"},
	fields: []field{
		{Name: "value", Label: "Value"},
		{Name: "unset", Label: "Use the default instead", Kind: "checkbox"},
	},
	needs: onSubject(acl.AlterConfigs, acl.Topic, "topic"), back: topicTab("/settings"),
	command: func(v values) string {
		if v["unset"] != "" {
			return streambus("topic alter", v["topic"]).flag("--unset", v["key"]).String()
		}
		return streambus("topic alter", v["topic"]).flag("--set", v["key"]+"="+v["value"]).String()
	},
	apply: func(r *request, v values) (string, error) {
		if err := r.checkTopicID(v["topic"], v["id"]); err != nil {
			return "", err
		}
		set, unset := map[string]string{v["key"]: v["value"]}, []string(nil)
		if v["unset"] != "" {
			set, unset = nil, []string{v["key"]}
		}
		_, err := r.admin.AlterSettings(r.ctx, admin.Resource{Topic: v["topic"]}, set, unset, false)
		return topicURL(v["topic"]) + "/settings", err
	},
}

var addPartitionsForm = &form{
	name: "add-partitions", section: "Topics", title: "Add partitions", done: "The partitions were added.",
	about:   "Producers will map keys to other partitions, so the order of each key's records is lost across this change.",
	subject: ofTopic,
	fields:  []field{{Name: "total", Label: "New number of partitions", Kind: "number", Required: true}},
	needs:   onSubject(acl.Alter, acl.Topic, "topic"), back: topicTab("/partitions"),
	command: func(v values) string {
		return streambus("topic add-partitions", v["topic"]).flag("--total", cmp.Or(v["total"], "N")).String()
	},
	apply: func(r *request, v values) (string, error) {
		total, err := v.integer("total", 32)
		if err = cmp.Or(err, r.checkTopicID(v["topic"], v["id"])); err != nil {
			return "", err
		}
		_, err = r.admin.AddPartitions(r.ctx, int(total), false, v["topic"])
		return topicURL(v["topic"]) + "/partitions", err
	},
}

// scope joins a topic and its partitions as the command line does.
func scope(topic, partitions string) string {
	return strings.TrimSuffix(topic+":"+strings.ReplaceAll(partitions, " ", ""), ":")
}

var trimTopicForm = &form{
	name: "trim-topic", section: "Topics", title: "Delete records", done: "The records were deleted.",
	about:   "Deletes the oldest records on all replicas. This cannot be undone.",
	subject: ofTopic, confirm: "topic",
	fields: []field{
		{Name: "before", Label: "Delete everything before", Required: true, Example: "end",
			Help: "`end`, an offset, " + timeHelp},
		{Name: "partitions", Label: "Partitions", Example: "all", Help: "Numbers separated by commas."},
	},
	needs: onSubject(acl.Delete, acl.Topic, "topic"), back: topicTab("/partitions"),
	command: func(v values) string {
		return streambus("topic trim", scope(v["topic"], v["partitions"])).flag("--before", cmp.Or(v["before"], "POSITION")).String()
	},
	apply: func(r *request, v values) (string, error) {
		before, err1 := v.position("before")
		_, partitions, err2 := admin.ParseTopicPartitions(scope(v["topic"], v["partitions"]))
		if err := cmp.Or(err1, err2, r.checkTopicID(v["topic"], v["id"])); err != nil {
			return "", err
		}
		_, err := r.admin.Trim(r.ctx, v["topic"], partitions, before)
		return topicURL(v["topic"]) + "/partitions", err
	},
}

var deleteTopicForm = &form{
	name: "delete-topic", section: "Topics", title: "Delete topic", done: "The topic was deleted.",
	about:   "Deletes the topic, all its records and the offsets that groups have committed for it. This cannot be undone.",
	subject: ofTopic, confirm: "topic",
	needs: onSubject(acl.Delete, acl.Topic, "topic"), back: topicTab(""),
	command: func(v values) string { return streambus("topic delete", v["topic"]).String() },
	apply: func(r *request, v values) (string, error) {
		if err := r.checkTopicID(v["topic"], v["id"]); err != nil { // the ID must belong to the name that was typed
			return "", err
		}
		return pathTo("/topics"), r.admin.DeleteTopicByID(r.ctx, v["id"])
	},
}
