package web

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

func groupPath(v values) string { return strings.TrimPrefix(groupURL(v["group"]), prefix) }

const scopeHelp = "One per line: `orders`, or `orders:0,4` for some partitions."

var resetOffsetsForm = &form{
	name: "reset-offsets", section: "Groups", title: "Reset offsets", done: "The offsets were reset.",
	about:   "Sets where the group continues to consume. Stop its members first. You see a preview before anything changes.",
	subject: []string{"group"},
	fields: []field{
		{Name: "to", Label: "Reset to", Required: true, Example: "start",
			Help: "`start`, `end`, an offset, a shift such as `+1` or `-100`, " + timeHelp},
		{Name: "topics", Label: "Topics", Kind: "text", Example: "all with a committed offset", Help: scopeHelp},
	},
	needs: onSubject(acl.Read, acl.Group, "group"), back: groupPath,
	command: func(v values) string {
		return streambus("group reset-offsets", v["group"]).flag("--topic", v.lines("topics")...).
			flag("--to", cmp.Or(v["to"], "POSITION")).on("--execute").String()
	},
	preview: previewReset, apply: applyReset,
}

// scope parses a field with one TOPIC[:PARTITION,...] per line.
func (v values) scope(name string) (admin.Scope, error) {
	scope := admin.Scope{}
	for _, line := range v.lines(name) {
		topic, partitions, err := admin.ParseTopicPartitions(line)
		if _, twice := scope[topic]; twice {
			err = invalid("Topic %s is listed twice. Put all its partitions on one line.", topic)
		}
		if err != nil {
			return nil, err
		}
		scope[topic] = partitions
	}
	return scope, nil
}

// planLine is one partition in the token of a reset: topic, topic ID, partition and offset.
const planLine = "%s %s %d %d\n"

func previewReset(r *request, v values) (*preview, error) {
	to, err := v.position("to")
	if err != nil {
		return nil, err
	}
	scope, err := v.scope("topics")
	if err != nil {
		return nil, err
	}
	plan, err := r.admin.PlanReset(r.ctx, v["group"], scope, to)
	if err != nil {
		return nil, err
	}
	p := &preview{Columns: []string{"Topic", "Partition", "From", "To", "Lag after"}, Omitted: max(len(plan)-pageRows, 0)}
	var token strings.Builder
	var topic admin.TopicHealth
	for i, m := range plan {
		if topic.Topic.Topic != m.Topic {
			if topic, err = r.topicNamed(m.Topic); err != nil {
				return nil, err
			}
		}
		fmt.Fprintf(&token, planLine, m.Topic, topic.ID, m.Partition, m.To)
		if i < pageRows {
			p.Rows = append(p.Rows, []string{m.Topic, fmt.Sprint(m.Partition), formatCount(m.From), formatCount(m.To), formatCount(m.Lag)})
		}
	}
	p.Token = token.String()
	return p, nil
}

// applyReset commits exactly the offsets of the preview, even if the topics have grown since.
func applyReset(r *request, v values) (string, error) {
	var plan []admin.OffsetReset
	checked := ""
	for _, line := range v.lines("plan") {
		var m admin.OffsetReset
		var id string
		if _, err := fmt.Sscanf(line+"\n", planLine, &m.Topic, &id, &m.Partition, &m.To); err != nil {
			return "", invalid("The preview is malformed. Request it again.")
		}
		if checked != m.Topic+id {
			if err := r.checkTopicID(m.Topic, id); err != nil {
				return "", err
			}
		}
		plan, checked = append(plan, m), m.Topic+id
	}
	return groupURL(v["group"]), r.admin.ResetOffsets(r.ctx, v["group"], plan)
}

var deleteOffsetsForm = &form{
	name: "delete-offsets", section: "Groups", title: "Delete offsets", done: "The offsets were deleted.",
	about: "Deletes the group's committed offsets in topics to which no member subscribes. If the group consumes them again, " +
		"it starts as `auto.offset.reset` says. This cannot be undone.",
	subject: []string{"group"}, confirm: "group",
	fields: []field{{Name: "topics", Label: "Topics", Kind: "text", Required: true, Example: "orders", Help: scopeHelp}},
	needs:  onSubject(acl.Delete, acl.Group, "group"), back: groupPath,
	command: func(v values) string {
		return streambus("group delete-offsets", v["group"]).flag("--topic", v.lines("topics")...).String()
	},
	apply: func(r *request, v values) (string, error) {
		scope, err := v.scope("topics")
		if err == nil && len(scope) == 0 {
			err = invalid("Topics is required.")
		}
		if err == nil {
			_, err = r.admin.DeleteOffsets(r.ctx, v["group"], scope)
		}
		return pathTo("/groups"), err // a group without members and offsets no longer exists
	},
}

var deleteGroupForm = &form{
	name: "delete-group", section: "Groups", title: "Delete group", done: "The group was deleted.",
	about:   "Deletes the group's committed offsets. Stop its members first. This cannot be undone.",
	subject: []string{"group"}, confirm: "group",
	needs: onSubject(acl.Delete, acl.Group, "group"), back: groupPath,
	command: func(v values) string { return streambus("group delete", v["group"]).String() },
	apply: func(r *request, v values) (string, error) {
		_, err := r.admin.DeleteGroups(r.ctx, v["group"])
		return pathTo("/groups"), err
	},
}
