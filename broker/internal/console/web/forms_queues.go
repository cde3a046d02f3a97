package web

import (
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// maxRedrive is how many letters one submission redrives, which bounds the time and memory of its preview.
const maxRedrive = 10_000

// longRedrive is the number of jobs from which the browser shows the progress instead of waiting for the end.
const longRedrive = 1000

var redriveForm = &form{
	name: "redrive", section: "Groups", title: "Redrive dead letters",
	about: "Produces the jobs of the group's pending dead letters again, with their keys, values, headers and partitions. " +
		"Every group that consumes the topic sees them again. You see a preview of up to 10,000 letters before anything changes.",
	subject: []string{"group"},
	fields: []field{
		{Name: "topic", Label: "Only the jobs of topic", Example: "all of the group's"},
		{Name: "letters", Label: "Only these letters", Example: "all pending",
			Help: "As the preview names them: `0:17`, or `0:17,0:20-25` for several."},
	},
	needs: onSubject(acl.DescribeConfigs, acl.Group, "group"), back: groupPath,
	command: func(v values) string {
		return streambus("group redrive", v["group"]).flag("--topic", v["topic"]).flag("--letters", v["letters"]).String()
	},
	plan: func(r *request, v values) change.Planned {
		o := admin.RedriveOptions{Group: v["group"], Topic: v["topic"], Max: maxRedrive}
		o.Progress = func(jobs int) {
			if jobs >= longRedrive {
				r.submission.reportProgress("Redrove %s so far.", plural(jobs, "job"))
			}
		}
		return change.Redrive{Options: o, Letters: v["letters"]}
	},
}
