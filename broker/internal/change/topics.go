package change

import (
	"context"
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/admin"
)

// CreateTopics creates topics with settings of the form KEY=VALUE, which replace n.Settings.
func CreateTopics(ctx context.Context, a *admin.Client, n admin.NewTopic, settings []string, names ...string) (r Report, err error) {
	n.Settings, err = parseSettings(settings)
	if err != nil {
		return r, err
	}
	rows, err := a.CreateTopics(ctx, n, Names(names...)...)
	if len(rows) == 0 {
		return did(rows, ""), err
	}

	var created []string
	for _, t := range rows {
		created = append(created, t.Topic)
	}
	r = did(rows, "Created %s with %s.", named("topic", created), count(rows[0].Partitions, "partition"))
	if !n.DryRun {
		r.warnNoEffect(ctx, a, admin.Resource{Topic: created[0]}, n.Settings)
	}
	return r, err
}

// AddPartitions raises the partition count of topics to total.
func AddPartitions(ctx context.Context, a *admin.Client, total int, dryRun bool, topics ...string) (Report, error) {
	rows, err := a.AddPartitions(ctx, total, dryRun, Names(topics...)...)
	return did(rows, "Raised %s to %s.", named("topic", namesOf(rows)), count(total, "partition")), err
}

// Produced reports the result of admin.Client.Produce.
func Produced(rows []admin.Produced) Report {
	var records int64
	for _, p := range rows {
		records += p.Records
	}
	return did(rows, "Produced %s.", count(records, "record"))
}

// DeleteTopics deletes topics with all their records, including those that arrive after the preview.
type DeleteTopics struct {
	Names    []string
	IfExists bool   // a missing topic is no error
	ID       string // optional, of the only topic; the cluster then never deletes a newer topic of its name
}

// doomedTopic is a row of the plan of DeleteTopics.
type doomedTopic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Records    int64  `json:"records"` // -1 if unknown
}

// Plan implements Planned.
func (d DeleteTopics) Plan(ctx context.Context, a *admin.Client) (Plan, error) {
	var rows []doomedTopic
	var names, ids []string
	var records int64
	topics, failed := a.LookupTopics(ctx, Names(d.Names...)...)
	counts := countRecords(ctx, a, topics)
	for _, name := range Names(d.Names...) {
		row := doomedTopic{name, -1, -1}
		switch t, err := topics[name], failed[name]; {
		case admin.IsUnknownTopic(err) && d.IfExists:
			continue
		case admin.IsDenied(err): // a user who may delete on the cluster need not see the topic
		case err != nil:
			return Plan{}, err
		default:
			row.Partitions, ids = t.Partitions, append(ids, t.ID)
			if n, counted := counts[name]; counted {
				row.Records = n
			}
		}
		rows, names = append(rows, row), append(names, name)
		if records >= 0 && row.Records >= 0 {
			records += row.Records
		} else {
			records = -1
		}
	}

	plan := Plan{nothing[doomedTopic]("Nothing was deleted: no such topic exists."), digest([][]string{names, ids})}
	if len(rows) > 0 && records >= 0 {
		plan.Report = did(rows, "delete %s with %s", named("topic", names), count(records, "record"))
	} else if len(rows) > 0 {
		plan.Report = did(rows, "delete %s with an unknown number of records", named("topic", names))
	}
	return plan, nil
}

// Apply implements Planned.
func (d DeleteTopics) Apply(ctx context.Context, a *admin.Client, token string) (Report, error) {
	plan, err := replan(ctx, a, d, token)
	if err != nil || plan.Nothing {
		return nothing[admin.Result]("%s", plan.Summary), err
	}
	var names []string
	for _, t := range plan.Rows.([]doomedTopic) {
		names = append(names, t.Topic)
	}

	var rows []admin.Result
	if d.ID == "" {
		rows, err = a.DeleteTopics(ctx, d.IfExists, names...)
	} else if err = a.DeleteTopicByID(ctx, d.ID); err == nil {
		rows = []admin.Result{{Kind: "topic", Name: names[0], Done: "deleted"}}
	}
	return plan.deleted(rows, "topic"), err
}

// deleted reports that a plan with one row per resource was carried out, with its counts if it was in full.
func (p Plan) deleted(rows []admin.Result, noun string) Report {
	if len(rows) == p.Len() {
		return did(rows, "Deleted%s.", strings.TrimPrefix(p.Summary, "delete"))
	}
	return did(rows, "Deleted %s.", named(noun, namesOf(rows)))
}

// topicIDs returns the IDs of topics by name, or the error of the first one that it cannot look up.
func topicIDs(ctx context.Context, a *admin.Client, names ...string) (map[string]string, error) {
	found, failed := a.LookupTopics(ctx, names...)
	ids := map[string]string{}
	for _, name := range names {
		if failed[name] != nil {
			return nil, failed[name]
		}
		ids[name] = found[name].ID
	}
	return ids, nil
}

// checkTopicIDs requires topics to be those of a preview.
func checkTopicIDs(ctx context.Context, a *admin.Client, previewed map[string]string, names ...string) error {
	ids, err := topicIDs(ctx, a, names...)
	for name, id := range ids {
		if id != previewed[name] {
			return fmt.Errorf("%w: topic %s was deleted and created again", ErrStale, name)
		}
	}
	return err
}

// countRecords returns the number of offsets in each topic. That is missing or -1 if a partition does not report its
// own, since a broken topic must remain deletable.
func countRecords(ctx context.Context, a *admin.Client, topics map[string]admin.TopicHealth) map[string]int64 {
	var online []string
	for name, t := range topics {
		if t.Offline == 0 {
			online = append(online, name)
		}
	}
	if len(online) == 0 { // an empty list would select all topics
		return nil
	}
	partitions, _ := a.Partitions(ctx, online...)
	counts := map[string]int64{}
	for _, p := range partitions {
		if p.Start < 0 || p.End < 0 || counts[p.Topic] < 0 {
			counts[p.Topic] = -1
		} else {
			counts[p.Topic] += p.End - p.Start
		}
	}
	return counts
}
