package api

import (
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/wire"
)

// This file writes the audit lines of requests that destroy data or move offsets. Handlers write them when the change
// is accepted, not when the response is sent, so that a client cannot avoid the line by disconnecting.

// auditList formats the first items of a list that may be very long.
func auditList[T any](items []T, format func(T) string) string {
	const maxItems = 100
	var out []string
	for _, item := range items[:min(len(items), maxItems)] {
		out = append(out, format(item))
	}
	if len(items) > maxItems {
		out = append(out, fmt.Sprintf("and %d more", len(items)-maxItems))
	}
	return strings.Join(out, " ")
}

// auditGroup shortens a group ID, which a client chooses freely.
func auditGroup(id string) string { return fmt.Sprintf("%.256s", id) }

// auditCommit records a commit that no group member made: an offset reset, or a consumer that uses assign().
func (c *caller) auditCommit(groupID string, offsets []group.Committed) {
	c.session.s.Security.Audit.OffsetsAltered(c.actor(), groupID, func() string {
		return auditList(offsets, func(o group.Committed) string { return fmt.Sprintf("%s-%d=%d", o.Topic, o.Partition, o.Offset) })
	})
}

// auditOffsetDelete records the partitions that have no error.
func (c *caller) auditOffsetDelete(groupID string, partitions []group.TopicPartition, errs []error) {
	var deleted []group.TopicPartition
	for i, p := range partitions {
		if i >= len(errs) || errs[i] == nil {
			deleted = append(deleted, p)
		}
	}
	if len(deleted) > 0 {
		c.auditChange("offsets deleted", "group", auditGroup(groupID), "partitions",
			auditList(deleted, func(p group.TopicPartition) string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }))
	}
}

// auditDeleteRecords records each partition's new log start offset. After a timeout the leader has deleted the records
// but its followers have not confirmed that.
func (c *caller) auditDeleteRecords(results []wire.DeleteRecordsResponseTopic) {
	type result = wire.DeleteRecordsResponsePartition
	for _, t := range results {
		var deleted []result
		for _, p := range t.Partitions {
			if p.ErrorCode == wire.CodeNone || p.ErrorCode == wire.CodeRequestTimedOut {
				deleted = append(deleted, p)
			}
		}
		if len(deleted) == 0 {
			continue
		}
		c.auditChange("records deleted", "topic", t.Name, "log_start_offsets", auditList(deleted, func(p result) string {
			if p.ErrorCode != wire.CodeNone {
				return fmt.Sprintf("%d=unconfirmed", p.PartitionIndex)
			}
			return fmt.Sprintf("%d=%d", p.PartitionIndex, p.LowWatermark)
		}))
	}
}
