package admin

import (
	"context"

	"github.com/streambus/streambus/broker/admin/internal/mirror"
)

// ReverseOptions say what ReverseMirror may do.
type ReverseOptions struct {
	Save   string // the directory for the records that the new primary lacks; without it, no topic is deleted
	DryRun bool   // change nothing
}

// SavedLayout is the layout of the records that ReverseMirror saves.
const SavedLayout = mirror.SavedLayout

// ReversedTopic is what ReverseMirror has done with a topic. The counts are those of the records that the new primary lacks.
type ReversedTopic struct {
	Topic      string `json:"topic"`
	Action     string `json:"action"`     // kept, deleted, already_reversed or absent; would_keep or would_delete in a dry run
	Unmirrored int64  `json:"unmirrored"` // its consumers have never seen them
	Aborted    int64  `json:"aborted"`    // of aborted transactions
	History    int64  `json:"history"`    // its retention or compaction has removed them
	Bytes      int64  `json:"bytes"`      // of a deleted topic, which a mirror copies again
}

// ReverseMirror makes this cluster, a former primary, a valid target for a mirror of the cluster that took over from it. The
// topics that were cut over refuse producers from then on. One that has diverged is deleted, after the records that the new
// primary lacks are saved. A topic that fails does not stop the others, and the call can be repeated.
func (c *Client) ReverseMirror(ctx context.Context, from *Client, o MirrorOptions, r ReverseOptions) ([]ReversedTopic, error) {
	options, err := o.options()
	if err != nil {
		return nil, err
	}
	topics, err := mirror.Reverse(ctx, from.asSource(), c.asTarget(), mirror.ReverseOptions{Options: options, Save: r.Save, DryRun: r.DryRun})
	rows := make([]ReversedTopic, len(topics))
	for i, t := range topics {
		rows[i] = ReversedTopic(t)
	}
	return rows, err
}
