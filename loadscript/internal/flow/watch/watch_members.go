package watch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/wire/client/groups"
)

// describeInterval is the time between two requests for a watched group's members.
const describeInterval = 2 * time.Second

// refreshMembers records the group's size and assignment, if that is due. On error it keeps what it knows. The caller
// holds w.polling.
func (w *watchedGroup) refreshMembers(ctx context.Context) {
	if time.Since(w.described) < describeInterval {
		return
	}
	w.described = time.Now()
	g, _ := groups.DescribeOne(ctx, w.run.Conn, w.plan.Group)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.members = max(w.members, len(g.Members))
	for _, m := range g.Members {
		for topic := range m.Assigned {
			w.reads.Assign(topic)
		}
	}
}

// warnIfAbsent says before the load that the group does not read it. The run continues, because the application may
// start later, or assign its partitions itself and have no offsets yet.
func (w *watchedGroup) warnIfAbsent(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxLagAge)
	defer cancel()
	if problem := w.absence(ctx); problem != "" {
		w.run.Opts.Note("warning: watched group %s %s; the run will be invalid unless loadscript sees it commit", w.plan.Group, problem)
	}
}

// absence returns why the group seems not to read its inputs, or "" if it does or the cluster did not say.
func (w *watchedGroup) absence(ctx context.Context) string {
	committed, err := w.committed(ctx)
	g, describeErr := groups.DescribeOne(ctx, w.run.Conn, w.plan.Group)
	for _, err := range []error{err, describeErr} {
		if kclient.IsDenied(err) {
			return "needs the Describe ACL"
		}
		if err != nil && !kclient.IsGroupNotFound(err) {
			return ""
		}
	}
	topics := slices.Collect(maps.Keys(committed))
	for _, m := range g.Members {
		topics = append(topics, m.Assigned.Topics()...)
	}
	slices.Sort(topics)
	rebalancing := len(g.Members) > 0 && (g.State != "Stable" || len(topics) == 0)
	switch {
	case rebalancing || slices.ContainsFunc(topics, w.isInput):
		return ""
	case len(topics) > 0:
		return fmt.Sprintf("reads %s, not %s: name its topic with watch(…, topic = …)",
			strings.Join(slices.Compact(topics), ", "), strings.Join(w.inputs, " or "))
	}
	all, _ := groups.List(ctx, w.run.Conn) // A partial list can still suggest a name.
	if name := diag.Nearest(w.plan.Group, slices.Sorted(maps.Keys(all))); name != "" {
		return fmt.Sprintf("has no members and no offsets (did you mean %q?)", name)
	}
	return "has no members and no offsets: check its name, and start its consumers"
}
