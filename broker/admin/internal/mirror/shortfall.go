package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// shortfalls returns a row for each partition of a topic that is known to lack records of the source. That is a difference
// if the target is at fault. seen is the topic as the last round saw it on both clusters, or nil.
func shortfalls(t, seen *topic, faults map[partitionID]fault) (checks []Check) {
	if seen == nil || seen.phase == phaseStopped || seen.phase == phaseRecreated { // the source may have another log by now
		seen = &topic{}
	}
	sources, before := cmp.Or(seen.source, &side{}).logs, cmp.Or(seen.target, &side{}).logs
	for i := range max(len(t.target.logs), len(sources)) {
		id := partitionID{t.name, int32(i)}
		var end, sourceEnd int64
		var cause error
		switch {
		case i >= len(t.target.logs):
			cause = errors.New("the target lacks the partition")
		case t.target.logs[i].err != nil:
			checks = append(checks, unknown("partition", id.String(), t.target.logs[i].err))
			continue
		case i < len(before) && !errors.Is(before[i].err, context.Canceled):
			end, cause = t.target.logs[i].end, before[i].err
		default:
			end = t.target.logs[i].end
		}
		if i < len(sources) && sources[i].err == nil && sources[i].end > sources[i].start {
			sourceEnd = sources[i].end
		}
		if w := faults[id]; end < w.end {
			sourceEnd, cause = max(sourceEnd, w.end), w.err
		}
		if end >= sourceEnd {
			continue
		}
		row := newCheck("partition", id.String(), "?", "", Note,
			fmt.Sprintf("it lacks the source's records from offset %d to at least %d, which `streambus mirror reverse` saves", end, sourceEnd-1))

		if cause != nil {
			row.Result, row.Detail = Differs, row.Detail+": "+cause.Error()
		}
		checks = append(checks, row)
	}
	return checks
}
