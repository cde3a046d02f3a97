package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/rundiscovery"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
)

// Cleanup limits.
const (
	cleanupTimeout          = 10 * time.Second
	cleanupTimePerPartition = 20 * time.Millisecond // added to the timeout for each partition to delete
	topicsPerDelete         = 100
)

// Release deletes what the run created, unless a scenario that is not done yet uses one of the created topics.
func (fx *Fixtures) Release(ctx context.Context, p *plan.Plan, done map[int]bool) {
	for i := range p.Scenarios {
		if done[i] {
			continue
		}
		for _, t := range p.Scenarios[i].Topics() {
			if _, ok := fx.topics.created[t.Name]; ok {
				return // clean up everything together later
			}
		}
	}
	fx.cleanUp(ctx)
}

// Close cleans up and removes this run from the run list.
func (fx *Fixtures) Close(ctx context.Context) {
	fx.cleanUp(ctx)
	ctx, cancel := context.WithTimeout(ctx, max(cleanupTimeout, fx.opts.Grace))
	defer cancel()
	if err := fx.otherRuns.runs.Close(ctx); err != nil && !fx.opts.BrokerDied() {
		fx.opts.Note("cannot delete this run's run list group %s: %v; it holds no records and will expire",
			fx.otherRuns.runs.Group, err)
	}
}

// cleanUp deletes the groups and topics that this run created, and topics that earlier runs left behind. A topic that
// another run still uses is left for that run to delete.
func (fx *Fixtures) cleanUp(ctx context.Context) {
	if fx.opts.BrokerDied() {
		return
	}
	partitions := 0
	for topic := range fx.topics.created {
		partitions += fx.topics.partitions[topic]
	}
	ctx, cancel := context.WithTimeout(ctx, max(cleanupTimeout, fx.opts.Grace)+time.Duration(partitions)*cleanupTimePerPartition)
	defer cancel()
	fx.Groups.delete(ctx)
	used := fx.topics.used
	fx.topics.used = map[string]bool{}
	var remove []string
	for topic, keep := range used {
		if _, ours := fx.topics.created[topic]; ours && !keep {
			remove = append(remove, topic)
		}
	}
	if !fx.opts.Dedicated {
		remove = fx.releaseTopics(ctx, used)
	}
	slices.Sort(remove)
	for some := range slices.Chunk(remove, topicsPerDelete) {
		fx.deleteTopics(ctx, some)
	}
	clear(fx.topics.created)
}

func (fx *Fixtures) deleteTopics(ctx context.Context, names []string) {
	deleted, err := fx.admin.DeleteTopics(ctx, names...)
	for _, topic := range names {
		if err := cmp.Or(err, deleted[topic].Err); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			fx.opts.Note("cannot delete topic %s, which this run created: %v", topic, err)
		}
	}
}

// releaseTopics marks the used topics as released and returns those to delete: topics that a run created and no other
// run uses.
func (fx *Fixtures) releaseTopics(ctx context.Context, used map[string]bool) (remove []string) {
	fx.otherRuns.update(ctx, func(mine map[string]rundiscovery.Entry) {
		for topic := range used {
			if e, ok := mine[topic]; ok {
				e.Released = true
				mine[topic] = e
			}
		}
	})
	others, err := fx.awaitLiveness(ctx, used)
	stays := map[string]bool{} // created by this run and left to another
	for topic, keep := range used {
		_, ours := fx.topics.created[topic]
		created, present := ours, false
		for _, g := range others {
			if e, uses := g.Topics[topic]; uses {
				alive, _ := fx.otherRuns.runs.Presence(g, topic)
				created, present = created || e.Created, present || alive
			}
		}
		switch {
		case keep || !created:
		case present, err != nil && fx.opts.Segment.Distributed(): // other segments may still be reading it back
			stays[topic] = ours
		case ours || err == nil && fx.onlyRunRecords(ctx, topic):
			remove = append(remove, topic)
		}
	}
	fx.otherRuns.update(ctx, func(mine map[string]rundiscovery.Entry) {
		maps.DeleteFunc(mine, func(topic string, _ rundiscovery.Entry) bool { _, was := used[topic]; return was && !stays[topic] })
	})
	for _, g := range others { // remove what killed runs left behind
		if !slices.ContainsFunc(slices.Collect(maps.Keys(g.Topics)), func(topic string) bool {
			alive, _ := fx.otherRuns.runs.Presence(g, topic)
			return alive || !slices.Contains(remove, topic)
		}) {
			for _, e := range g.Topics {
				for _, group := range e.Groups {
					_, _ = fx.admin.DeleteGroup(ctx, group) // fails until the dead members expire; the group then expires too
				}
			}
			_ = fx.otherRuns.runs.Remove(ctx, g.Group) // the group expires otherwise
		}
	}
	return remove
}

// awaitLiveness lists the other runs. It waits until it knows whether each run that shares a topic is alive. After an
// interrupt it returns at once, and such a run counts as alive.
func (fx *Fixtures) awaitLiveness(ctx context.Context, used map[string]bool) ([]rundiscovery.Peer, error) {
	for {
		others, err := fx.otherRuns.list(ctx)
		unsure := ""
		for _, g := range others {
			for topic := range g.Topics {
				if _, shared := used[topic]; !shared {
					continue
				}
				if _, sure := fx.otherRuns.runs.Presence(g, topic); !sure {
					unsure = topic
				}
			}
		}
		if err != nil || unsure == "" || fx.opts.Interrupted() {
			return others, err
		}
		fx.notices.show(fmt.Sprintf("another run has used topic %s: waiting up to %s to see whether that run is alive before deleting the topic",
			unsure, rundiscovery.SessionTimeout))
		if pace.Sleep(ctx, 500*time.Millisecond) != nil {
			return others, err
		}
	}
}

// onlyRunRecords reports whether a topic that an earlier run created still holds only records written by runs.
func (fx *Fixtures) onlyRunRecords(ctx context.Context, topic string) bool {
	starts, err := fx.admin.ListStartOffsets(ctx, topic)
	ends, err2 := fx.admin.ListEndOffsets(ctx, topic)
	if errors.Join(err, err2) != nil {
		return false
	}
	heads, tails := sampleOffsets(starts, ends)
	for _, from := range []map[string]map[int32]kgo.Offset{heads, tails} {
		foreign, unread := findForeign(ctx, fx.opts.Client, from, sampleTimeout, nil)
		if foreign[topic] || unread[topic] != nil {
			return false
		}
	}
	return true
}
