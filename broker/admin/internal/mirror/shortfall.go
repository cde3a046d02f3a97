package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
)

// failedWrite is the target's failure to store records that the source has delivered.
type failedWrite struct {
	end int64 // a log that reaches this offset has got them since
	err error
}

// failedWrites holds the last failedWrite of each partition.
type failedWrites map[partitionID]failedWrite

// watch returns a sink that records the failures of another. Its writes end with ctx, not with their stream: if the
// deadline for the source canceled them, a target that hangs would look like a source that is busy.
func (w failedWrites) watch(ctx context.Context, write sink) sink {
	var mu sync.Mutex
	return func(_ context.Context, deliveries []delivery) map[partitionID]error {
		failures := write(ctx, deliveries)
		mu.Lock()
		defer mu.Unlock()
		for _, d := range deliveries {
			id := d.source.partitionID
			switch err := failures[id]; {
			case err == nil:
			case !errors.Is(err, kerr.OutOfOrderSequenceNumber):
				w[id] = failedWrite{d.chunk.next, err}
			case w[id].end <= d.targetEnd: // another mirror was first, perhaps with fewer records
				w[id] = failedWrite{d.targetEnd + 1, err}
			}
		}
		return failures
	}
}

// shortfalls returns a row for each partition of a topic that is known to lack records of the source. That is a difference
// if the target is at fault. seen is the topic as the last round saw it on both clusters, or nil.
func shortfalls(t, seen *topic, failed failedWrites) (checks []Check) {
	if seen == nil || seen.phase == phaseStopped || seen.phase == phaseRecreated { // the source may have another log by now
		seen = &topic{}
	}
	sources, before := cmp.Or(seen.source, &side{}).logs, cmp.Or(seen.target, &side{}).logs
	for i := range max(len(t.target.logs), len(sources)) {
		id := partitionID{t.name, int32(i)}
		var end, sourceEnd int64
		var fault error
		switch {
		case i >= len(t.target.logs):
			fault = errors.New("the target lacks the partition")
		case t.target.logs[i].err != nil:
			checks = append(checks, unknown("partition", id.String(), t.target.logs[i].err))
			continue
		case i < len(before) && !errors.Is(before[i].err, context.Canceled):
			end, fault = t.target.logs[i].end, before[i].err
		default:
			end = t.target.logs[i].end
		}
		if i < len(sources) && sources[i].err == nil && sources[i].end > sources[i].start {
			sourceEnd = sources[i].end
		}
		if w := failed[id]; end < w.end {
			sourceEnd, fault = max(sourceEnd, w.end), w.err
		}
		if end >= sourceEnd {
			continue
		}
		row := newCheck("partition", id.String(), "?", "", Note,
			fmt.Sprintf("it lacks the source's records from offset %d to at least %d, which `streambus mirror reverse` saves", end, sourceEnd-1))

		if fault != nil {
			row.Result, row.Detail = Differs, row.Detail+": "+fault.Error()
		}
		checks = append(checks, row)
	}
	return checks
}
