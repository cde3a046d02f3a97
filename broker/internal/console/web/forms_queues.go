package web

import (
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// maxRedrive is how many letters one submission redrives, so that it ends within the time of a request.
const maxRedrive = 1000

var redriveForm = &form{
	name: "redrive", section: "Groups", title: "Redrive dead letters", done: "The jobs are back in their queue.",
	about: "Produces the jobs of the group's pending dead letters again, with their keys, values, headers and partitions. " +
		"Every group that consumes the topic sees them again. You see a preview of up to 1,000 letters before anything changes.",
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
	preview: previewRedrive, apply: applyRedrive,
}

// previewRedrive lists the pending letters. Its token names those that can be redriven.
func previewRedrive(r *request, v values) (*preview, error) {
	letters, err := admin.ParseLetters(v["letters"])
	if err != nil {
		return nil, err
	}
	p := &preview{Columns: []string{"Job", "Letter", "Cause", "Attempts"}}
	rows, err := r.admin.Redrive(r.ctx, admin.RedriveOptions{Group: v["group"], Topic: v["topic"], Letters: letters, Max: maxRedrive,
		DryRun: true, Warn: func(text string) { p.Warnings = append(p.Warnings, text) }})
	var possible []string
	for _, x := range rows {
		job := fmt.Sprintf("%s-%d, offset %d", x.Topic, x.Partition, x.Offset)
		if x.Key != "" {
			job += fmt.Sprintf(", key %.60q", x.Key)
		}
		if x.Status == admin.StatusPending || x.Status == admin.StatusDuplicate {
			possible = append(possible, x.Letter)
		} else {
			job += " (skipped:" + strings.TrimPrefix(x.Status, "failed:") + ")"
		}
		if len(p.Rows) < pageRows {
			p.Rows = append(p.Rows, []string{job, x.Letter, x.Cause, fmt.Sprint(x.Attempts)})
		}
	}
	switch {
	case len(possible) > 0:
	case err != nil:
		return nil, err
	default:
		return nil, invalid("The group has no pending dead letters that match.")
	}
	letters, err = admin.ParseLetters(strings.Join(possible, ","))
	p.Omitted, p.Token = len(rows)-len(p.Rows), letters.String()
	return p, err
}

// applyRedrive redrives exactly the letters of the preview that are still pending, even if more have arrived since.
func applyRedrive(r *request, v values) (string, error) {
	letters, err := admin.ParseLetters(v["plan"])
	if err != nil || len(letters) == 0 {
		return "", invalid("The preview is malformed. Request it again.")
	}
	_, err = r.admin.Redrive(r.ctx, admin.RedriveOptions{Group: v["group"], Topic: v["topic"], Letters: letters, Max: maxRedrive})
	return groupURL(v["group"]), err
}
