package web

import (
	"cmp"
	"strings"

	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

func groupPath(v values) string { return strings.TrimPrefix(groupURL(v["group"]), prefix) }

const scopeHelp = "One per line: `orders`, `orders-4` for one partition, or `orders:0,4` for several."

var resetOffsetsForm = &form{
	name: "reset-offsets", section: "Groups", title: "Reset offsets",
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
	plan: func(_ *request, v values) change.Planned {
		return change.ResetOffsets{Group: v["group"], Topics: v.lines("topics"), To: v["to"]}
	},
}

var deleteOffsetsForm = &form{
	name: "delete-offsets", section: "Groups", title: "Delete offsets",
	about: "Deletes the group's committed offsets in topics to which no member subscribes. If the group consumes them again, " +
		"it starts as `auto.offset.reset` says. This cannot be undone.",
	subject: []string{"group"}, confirm: "group",
	fields: []field{{Name: "topics", Label: "Topics", Kind: "text", Required: true, Example: "orders", Help: scopeHelp}},
	needs:  onSubject(acl.Delete, acl.Group, "group"), back: groupPath,
	command: func(v values) string {
		return streambus("group delete-offsets", v["group"]).flag("--topic", v.lines("topics")...).String()
	},
	plan: func(_ *request, v values) change.Planned {
		return change.DeleteOffsets{Group: v["group"], Topics: v.lines("topics")}
	},
	next: goTo("/groups"), // a group without members and offsets no longer exists
}

var deleteGroupForm = &form{
	name: "delete-group", section: "Groups", title: "Delete group",
	about:   "Deletes the group's committed offsets. Stop its members first. This cannot be undone.",
	subject: []string{"group"}, confirm: "group",
	needs: onSubject(acl.Delete, acl.Group, "group"), back: groupPath,
	command: func(v values) string { return streambus("group delete", v["group"]).String() },
	plan:    func(_ *request, v values) change.Planned { return change.DeleteGroups{v["group"]} },
	next:    goTo("/groups"),
}
