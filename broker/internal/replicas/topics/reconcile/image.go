// Package reconcile decides how a broker follows the cluster metadata: which logs it deletes, which replicas it opens,
// and in which order a replica stops fetching, changes its role and starts again. It has no clock, file or goroutine.
// Package topics is its shell and states the invariants, and the simulator (broker/sim) runs it too.
//
//	image.go          one metadata image: deleted and new topics
//	replica.go        one partition's assignment
//	state.go          State: how far a replica's log can be trusted
//	restarts.go       when the records above a high watermark become unconfirmed
//	gate.go           the rules by which a broker removes a log
//	gate_follower.go  the rules by which a follower empties its log in place
//	unconfirmed.go    the rules by which a broker deletes a copy of unconfirmed records
//	verdicts.go       what other brokers have found about the local logs
package reconcile

import (
	"context"
	"iter"
	"slices"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// Hosted durably records the topics of which a broker has logs, because a log's name does not identify its topic ID.
// meta.Member implements it.
type Hosted interface {
	Hosted(ctx context.Context) (immutable.Map[meta.UUID, string], error)
	AddHosted(ctx context.Context, topics map[meta.UUID]string) error
	RemoveHosted(ctx context.Context, topics ...meta.UUID) error
}

// Broker is a broker's open topics and its logs.
type Broker interface {
	// CloseDeleted closes the open topics that i lacks. If before is not nil, all of those topics are in it.
	CloseDeleted(ctx context.Context, before, i *meta.Image) error
	// DropTopics deletes the logs of closed topics.
	DropTopics(all []*meta.Topic) error
	// DropLogs deletes the logs, and their pending copies, for which match returns true. It has to look at every log.
	DropLogs(match func(topic string, partition int) bool) error
	// Applied reports whether this version of a topic is fully in effect.
	Applied(t *meta.Topic) bool
}

// Image prepares a broker for a metadata image, and returns the topics whose changed partitions it must then pass to Partition.
// before is the last image that was fully applied; with nil, every topic is checked. Deletions come first, because a new
// topic may reuse a name (T3).
func Image(ctx context.Context, b Broker, h Hosted, node int32, before, i *meta.Image) (changed []*meta.Topic, err error) {
	if err := deleteTopics(ctx, b, h, before, i); err != nil {
		return nil, err
	}

	hosted, err := h.Hosted(ctx)
	if err != nil {
		return nil, err
	}
	newlyHosted := map[meta.UUID]string{}
	for id := range ChangedOr(i.ByID.Keys(), before, i) {
		t := i.ByID.Get(id)
		if t == nil || b.Applied(t) {
			continue
		}
		changed = append(changed, t)
		if _, ok := hosted.Lookup(t.ID); !ok && hosts(t, node) {
			newlyHosted[t.ID] = t.Name
		}
	}

	// The topics must be recorded as hosted before the caller creates any of their logs.
	return changed, h.AddHosted(ctx, newlyHosted)
}

// hosts reports whether a broker is a replica of any partition of a topic.
func hosts(t *meta.Topic, node int32) bool {
	return t.Replicas.ContainsFunc(func(at meta.Replicas) bool { return slices.Contains(at.Brokers, node) })
}

// ChangedOr iterates over the topics that differ between two images, or over all if there is no earlier image.
func ChangedOr(all iter.Seq[meta.UUID], before, after *meta.Image) iter.Seq[meta.UUID] {
	if before == nil {
		return all
	}
	return immutable.Changed(before.ByID, after.ByID)
}

// deleteTopics removes deleted topics and their logs, including topics deleted while this broker was down.
func deleteTopics(ctx context.Context, b Broker, h Hosted, before, i *meta.Image) error {
	if err := b.CloseDeleted(ctx, before, i); err != nil {
		return err
	}

	hosted, err := h.Hosted(ctx)
	if err != nil {
		return err
	}
	var deleted []meta.UUID
	names := map[string]bool{}
	for id := range ChangedOr(hosted.Keys(), before, i) {
		if name, ok := hosted.Lookup(id); ok && i.ByID.Get(id) == nil {
			deleted = append(deleted, id)
			names[name] = true
		}
	}
	if len(deleted) == 0 {
		return nil
	}

	// Without an earlier image the partition counts are unknown, so the logs must be found by name.
	if before == nil {
		err = b.DropLogs(func(topic string, _ int) bool { return names[topic] })
	} else {
		topics := make([]*meta.Topic, len(deleted))
		for n, id := range deleted {
			topics[n] = before.ByID.Get(id)
		}
		err = b.DropTopics(topics)
	}
	if err != nil {
		return err
	}

	// The record goes last, so that a broker that crashes before this repeats the deletion.
	return h.RemoveHosted(ctx, deleted...)
}

// WasReassigned reports whether a log that a starting broker finds belongs to a partition that was reassigned while it was
// down, or just before it stopped. hosted has the topics of which it had replicas then.
func WasReassigned(i *meta.Image, hosted immutable.Map[meta.UUID, string], node int32, topic string, partition int) bool {
	t := i.Topics.Get(topic)
	return t != nil && hosted.Get(t.ID) != "" && partition < t.Replicas.Len() && !slices.Contains(t.Replicas.At(int(partition)).Brokers, node)
}
