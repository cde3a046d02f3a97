package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/streambus/streambus/wire/client/groups"
)

// checkApplications names the groups of the mirrored topics that could not join on StreamBus.
func (in *inspection) checkApplications(ctx context.Context) (checks []Check) {
	listed := maps.Clone(in.s.sourceGroups)
	maps.DeleteFunc(listed, func(_ string, g groups.Listed) bool { return g.Type == groups.Classic || g.Type == groups.Share })
	hasOffsets, mirrored := map[string]bool{}, sourcesOf(in.s.with(actionFollow))
	for _, g := range in.s.groups {
		hasOffsets[g.name] = true
	}
	reads := func(m groups.Member) bool {
		return slices.ContainsFunc(m.Assigned.Topics(), func(topic string) bool { return mirrored[topic] != nil })
	}
	for some := range slices.Chunk(slices.Sorted(maps.Keys(listed)), readBatch) {
		described, err := in.source.describeGroups(ctx, some)
		checks = append(checks, unlessDenied("group", "*/group.protocol", err)...)
		for _, name := range some {
			if g := described[name]; len(in.selection) == 0 || hasOffsets[name] || slices.ContainsFunc(g.Members, reads) {
				checks = append(checks, compareApplication(name, listed[name].Type, g.Assignor)...)
			}
		}
	}
	return checks
}

// compareApplication returns a row that names the client setting which StreamBus does not support, if a group has one.
func compareApplication(group string, kind groups.Type, assignor string) []Check {
	row := func(key, value, supported string) []Check {
		name := group + "/" + key
		return []Check{newCheck("group", name, value, "-", Differs, fmt.Sprintf("StreamBus does not support %s=%s; start the "+
			"application there with %[1]s=%[3]s, which keeps its offsets, and pass --waive 'group:%s'", key, value, supported, name))}
	}
	switch {
	case kind != groups.Consumer:
		return row("group.protocol", string(kind), "classic")
	case !slices.Contains([]string{"", "uniform", "range"}, assignor):
		return row("group.remote.assignor", assignor, "uniform")
	}
	return nil
}
