package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/cluster/rundiscovery"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/client/groups"
)

// On a shared cluster, an application may use the same group name as the script. A member of the run in that group
// would consume and commit the application's records. So the run never joins a group that has foreign members or
// commits. It uses a substitute group that starts from the original's committed offsets. Thresholds, faults and the
// report keep the script's name.

// commitMark is the prefix of the metadata of every offset that a run commits. Older releases wrote the member ID
// there, which has the same prefix.
const commitMark = "loadscript"

// MarkCommits returns a context that marks a member's offset commits as made by loadscript.
func MarkCommits(ctx context.Context) context.Context {
	return kgo.PreCommitFnContext(ctx, func(r *kmsg.OffsetCommitRequest) error {
		for _, t := range r.Topics {
			for i := range t.Partitions {
				t.Partitions[i].Metadata = kmsg.StringPtr(commitMark)
			}
		}
		return nil
	})
}

// groupsOf lists the scenarios' consumer groups in script order, without duplicates.
func groupsOf(scenarios ...plan.Scenario) (list []string) {
	for i := range scenarios {
		for _, f := range scenarios[i].Consume {
			if f.Group != "" && f.Share == nil && !slices.Contains(list, f.Group) {
				list = append(list, f.Group)
			}
		}
	}
	return list
}

// Groups manages the consumer groups of a run.
type Groups struct {
	client    *kgo.Client
	admin     *kadm.Client
	opts      Options
	notices   *notices
	otherRuns *otherRuns
	topics    *topics

	names     map[string]string // name in the script -> name on the cluster
	created   map[string]bool   // groups to delete at cleanup
	described map[string]groups.Group

	configured map[string][]plan.Config // settings to delete at cleanup, by share group
}

// substitute returns the name of the group that the run uses when the script's group belongs to another client.
func (g *Groups) substitute(group string) string {
	return fmt.Sprintf("%s-loadscript-%08x", group, uint32(g.opts.RunID>>32))
}

// resolve chooses the name on the cluster of each of the scenario's groups. It returns notes for the report.
func (g *Groups) resolve(ctx context.Context, sc *plan.Scenario) (notes []string) {
	var open []string
	for _, group := range groupsOf(*sc) {
		if _, settled := g.names[group]; !settled {
			open = append(open, group)
			g.names[group] = group
			if g.opts.Segment.Distributed() { // all segments must choose the same name without coordinating
				g.names[group] = g.substitute(group)
			}
		}
	}
	if g.opts.Segment.Distributed() {
		g.claim(ctx, sc)
		return nil
	}
	if g.opts.Dedicated || len(open) == 0 {
		return nil
	}
	g.claim(ctx, sc) // claim first, so that at least one of two simultaneous runs sees the other
	moved := false
	for group, why := range g.inUse(ctx, open) {
		g.names[group], moved = g.substitute(group), true
		note := g.substituteNote(group, why)
		g.notices.show(note)
		notes = append(notes, note)
	}
	if moved {
		g.claim(ctx, sc)
	}
	slices.Sort(notes)
	return notes
}

func (g *Groups) substituteNote(group, why string) string {
	return fmt.Sprintf("group %s %s: this run does not join it and reads as group %s, starting from its committed offsets; "+
		"to measure your own application, write watch(%[1]q) instead of consume(…)",
		group, why, g.substitute(group))
}

// claim records the scenario's groups in the run list.
func (g *Groups) claim(ctx context.Context, sc *plan.Scenario) {
	g.otherRuns.update(ctx, func(mine map[string]rundiscovery.Entry) {
		for _, f := range sc.Consume {
			if e, name := mine[f.Topic.Name], g.names[f.Group]; f.Group != "" && f.Share == nil && !slices.Contains(e.Groups, name) {
				e.Groups = append(slices.Clone(e.Groups), name)
				mine[f.Topic.Name] = e
			}
		}
	})
}

// inUse returns the groups that this run must not join, each with the reason.
func (g *Groups) inUse(ctx context.Context, names []string) map[string]string {
	reasons := map[string]string{}
	if len(names) == 0 {
		return reasons
	}
	// The offsets decide about a group that cannot be described.
	described, _ := groups.Describe(ctx, g.client, names...)
	offsets := g.admin.FetchManyOffsets(ctx, names...)
	for _, group := range names {
		d, fetched := described[group], offsets[group]
		foreign := 0
		fetched.Fetched.Each(func(o kadm.OffsetResponse) {
			if o.Err == nil && o.At >= 0 && !strings.HasPrefix(o.Metadata, commitMark) {
				foreign++
			}
		})
		runs := len(d.Members) > 0 && !slices.ContainsFunc(d.Members,
			func(m groups.Member) bool { return !strings.HasPrefix(m.ClientID, "loadscript-") })
		switch {
		case runs && foreign == 0:
			reasons[group] = "has members from another run, which may have just been killed"
		case len(d.Members) > 0:
			reasons[group] = "is in use by " + text.Plural(len(d.Members), "member")
		case d.Err == nil && (d.Type == groups.Share || d.Type == groups.Streams):
			reasons[group] = fmt.Sprintf("is a %s group", d.Type)
		case foreign > 0:
			reasons[group] = "has committed offsets from another application"
		case fetched.Err != nil && !kclient.IsGroupNotFound(fetched.Err):
			reasons[group] = fmt.Sprintf("could not be described (%v)", fetched.Err)
		}
	}
	others, err := g.otherRuns.list(ctx)
	if err != nil {
		return reasons // the run list is unreadable, so members and commits must suffice
	}
	for _, other := range others {
		for topic, e := range other.Topics {
			present, _ := g.otherRuns.runs.Presence(other, topic)
			for _, group := range e.Groups {
				if present && reasons[group] == "" && slices.Contains(names, group) {
					reasons[group] = "belongs to another active run"
				}
			}
		}
	}
	return reasons
}

// Prepare readies a group for reading a topic and returns its name on the cluster. A new group is deleted at cleanup.
// If the topic was just created, offsets that an earlier run committed refer to the old topic, so Prepare resets them.
func (g *Groups) Prepare(ctx context.Context, group, topic string, partitions int32, freshTopic bool) string {
	name := g.names[group]
	if name != group {
		g.created[name] = true
		if !freshTopic && !g.opts.Segment.Distributed() {
			g.copyOffsets(ctx, group, name, topic)
		}
		return name
	}
	described, err := g.describe(ctx, name)
	if kclient.IsGroupNotFound(err) || (err == nil && described.State == "") {
		g.created[name] = true
		return name
	}
	abandoned := err == nil && described.State == "Empty"
	if !freshTopic || g.created[name] {
		return name
	}
	committed, err := g.admin.FetchOffsets(ctx, name)
	if err != nil {
		return name // assume that the group has no offsets
	}
	if abandoned && g.onlyStaleOffsets(committed) { // left by a killed run; the cluster would keep it for days
		g.created[name] = true
	}
	reset := kadm.Offsets{}
	for p := range partitions {
		if o, ok := committed.Lookup(topic, p); ok && o.Err == nil && o.At > 0 {
			reset.Add(kadm.Offset{Topic: topic, Partition: p, LeaderEpoch: -1, Metadata: commitMark})
		}
	}
	if len(reset) > 0 {
		if _, err := g.admin.CommitOffsets(ctx, name, reset); err != nil {
			g.opts.Note("cannot reset the stale offsets of group %s for the new topic %s: %v", name, topic, err)
		}
	}
	return name
}

// describe returns a group's description, from the DescribeAll cache if possible.
func (g *Groups) describe(ctx context.Context, name string) (groups.Group, error) {
	if found, known := g.described[name]; known {
		delete(g.described, name) // the group is about to change
		return found, found.Err
	}
	return groups.DescribeOne(ctx, g.client, name)
}

// groupsPerRequest limits how many groups one request describes.
const groupsPerRequest = 200

// DescribeAll describes the scenario's groups in batches and caches the result. A workload may have thousands.
func (g *Groups) DescribeAll(ctx context.Context, sc *plan.Scenario) {
	var names []string
	for _, group := range groupsOf(*sc) {
		names = append(names, g.names[group])
	}
	if len(names) < 2 {
		return
	}
	g.described = map[string]groups.Group{}
	for some := range slices.Chunk(names, groupsPerRequest) {
		if described, err := groups.Describe(ctx, g.client, some...); err == nil {
			maps.Copy(g.described, described)
		}
	}
}

// onlyStaleOffsets reports whether runs made all of a group's commits, for topics that this run had to create again.
func (g *Groups) onlyStaleOffsets(committed kadm.OffsetResponses) bool {
	nothing := true
	committed.Each(func(o kadm.OffsetResponse) {
		nothing = nothing && (o.Err != nil || o.At < 0 || g.topics.created[o.Topic] && strings.HasPrefix(o.Metadata, commitMark))
	})
	return nothing
}

// copyOffsets copies a group's committed offsets to its substitute, so that the run reads what the original would read.
func (g *Groups) copyOffsets(ctx context.Context, group, name, topic string) {
	committed, err := g.admin.FetchOffsetsForTopics(ctx, group, topic)
	start := kadm.Offsets{}
	committed.Each(func(o kadm.OffsetResponse) {
		if o.Err == nil && o.At >= 0 {
			start.Add(kadm.Offset{Topic: topic, Partition: o.Partition, At: o.At, LeaderEpoch: o.LeaderEpoch, Metadata: commitMark})
		}
	})
	if err == nil && len(start) > 0 {
		_, err = g.admin.CommitOffsets(ctx, name, start)
	}
	if err != nil {
		g.opts.Note("group %s starts where the script says, because the offsets of %s could not be copied: %v", name, group, err)
	}
}

// delete deletes the groups that the run created.
func (g *Groups) delete(ctx context.Context) {
	defer g.deleteSettings(ctx)
	for _, group := range slices.Sorted(maps.Keys(g.created)) {
		delete(g.created, group)
		r, err := g.admin.DeleteGroup(ctx, group)
		// the last segment deletes it
		if err = cmp.Or(err, r.Err); err != nil && !kclient.IsGroupNotFound(err) &&
			!(g.opts.Segment.Distributed() && errors.Is(err, kerr.NonEmptyGroup)) {
			g.opts.Note("cannot delete group %s, which this run created: %v", group, err)
		}
	}
}

// Names maps the script's group names to those on the cluster. The caller must not modify the map.
func (g *Groups) Names() map[string]string { return g.names }

// IsNew reports whether the group with this name on the cluster has no earlier commits that the run must respect.
func (g *Groups) IsNew(name string) bool { return g.created[name] }
