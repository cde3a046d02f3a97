package change

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/admin"
)

// Trim deletes the oldest records of a topic.
type Trim struct {
	Target string // TOPIC[:PARTITION,...]
	Before string // a position
}

// trimmed is a row of a Trim.
type trimmed struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start"`   // afterwards
	Deleted   int64  `json:"deleted"` // offsets, which include transaction markers
}

// trimToken fixes the offsets, so that a position such as end does not move after the preview.
type trimToken struct {
	TopicID string
	Before  map[int32]int64
}

func deletedBy(rows []trimmed) (n int64) {
	for _, row := range rows {
		n += row.Deleted
	}
	return n
}

// Plan implements Planned.
func (t Trim) Plan(ctx context.Context, a *admin.Client) (Plan, error) {
	topic, partitions, err := admin.ParseTopicPartitions(t.Target)
	if err != nil {
		return Plan{}, invalid("%w", err)
	}
	before, err := parsePosition(t.Before)
	if err != nil {
		return Plan{}, err
	}
	ids, err := topicIDs(ctx, a, topic)
	if err != nil {
		return Plan{}, err
	}
	if cleanupPolicy(ctx, a, topic) == "compact" {
		return Plan{}, fmt.Errorf("trim %s: %w", topic, admin.ErrCompacted)
	}
	cuts, err := a.PlanTrim(ctx, topic, partitions, before)
	if err != nil {
		return Plan{}, err
	}

	var rows []trimmed
	var kept int64
	token := trimToken{ids[topic], map[int32]int64{}}
	for _, c := range cuts {
		rows, kept = append(rows, trimmed{topic, c.Partition, c.Before, c.Before - c.Start}), kept+c.End-c.Before
		token.Before[c.Partition] = c.Before
	}
	text, err := json.Marshal(token)
	if deletedBy(rows) == 0 {
		return Plan{t.untouched(rows), string(text)}, err
	}

	plan := Plan{did(rows, "delete %s in %s of %s, and keep %s there", count(deletedBy(rows), "record"),
		count(len(rows), "partition"), topic, count(kept, "record")), string(text)}
	if before.Kind == admin.AtTime && before.Time.After(time.Now()) {
		plan.warn("%s is in the future", before.Time.UTC().Format("2006-01-02 15:04:05 MST"))
	}
	return plan, err
}

func (t Trim) untouched(rows []trimmed) Report {
	return Report{Summary: fmt.Sprintf("Nothing was deleted: no record is before %s.", strings.TrimSpace(t.Before)), Nothing: true, Rows: rows}
}

// Apply implements Planned.
func (t Trim) Apply(ctx context.Context, a *admin.Client, token string) (Report, error) {
	var planned trimToken
	topic, _, err := admin.ParseTopicPartitions(t.Target)
	if err != nil || json.Unmarshal([]byte(token), &planned) != nil || len(planned.Before) == 0 {
		return Report{}, errToken
	}
	if err := checkTopicIDs(ctx, a, map[string]string{topic: planned.TopicID}, topic); err != nil {
		return Report{}, err
	}
	cuts, err := a.CheckTrim(ctx, topic, planned.Before)
	if err != nil {
		return Report{}, err
	}

	done, err := a.ApplyTrim(ctx, topic, planned.Before)
	var rows []trimmed
	for _, c := range cuts {
		if i := slices.IndexFunc(done, func(d admin.Trimmed) bool { return d.Partition == c.Partition }); i >= 0 {
			rows = append(rows, trimmed{topic, c.Partition, done[i].Start, c.Before - c.Start})
		}
	}
	if err == nil && deletedBy(rows) == 0 {
		return t.untouched(rows), nil
	}
	return did(rows, "Deleted %s in %s of %s.", count(deletedBy(rows), "record"), count(len(rows), "partition"), topic), err
}
