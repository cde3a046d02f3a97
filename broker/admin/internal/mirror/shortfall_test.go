package mirror

import (
	"cmp"
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// The source has offsets 0 to 29, and has delivered 10 to 19 when its deadline passes.
func TestShortfalls(t *testing.T) {
	logs := func(end int64, err error) *side { return &side{logs: []partitionLog{{end: end, err: err}}} }
	for name, c := range map[string]struct {
		writes        []error
		before, after *side
		want          string
	}{
		"complete":                  {after: logs(30, nil)},
		"the source is slow":        {writes: []error{nil}, after: logs(20, nil), want: Note},
		"the round is canceled":     {before: logs(10, context.Canceled), after: logs(20, nil), want: Note},
		"retriable error":           {writes: []error{kerr.KafkaStorageError}, after: logs(10, nil), want: Differs},
		"the target hangs":          {writes: []error{context.DeadlineExceeded}, after: logs(10, nil), want: Differs},
		"a retry succeeds":          {writes: []error{kerr.NotLeaderForPartition, nil}, after: logs(20, nil), want: Note},
		"another mirror is first":   {writes: []error{kerr.OutOfOrderSequenceNumber}, after: logs(15, nil), want: Note},
		"its write never commits":   {writes: []error{kerr.OutOfOrderSequenceNumber}, after: logs(10, nil), want: Differs},
		"a write commits in part":   {writes: []error{kerr.RequestTimedOut, kerr.OutOfOrderSequenceNumber}, after: logs(15, nil), want: Differs},
		"the partition was offline": {before: logs(0, kerr.LeaderNotAvailable), after: logs(10, nil), want: Differs},
		"it is offline":             {after: logs(30, kerr.LeaderNotAvailable), want: Differs},
		"it was not created":        {after: &side{}, want: Differs},
	} {
		expired, cancel := context.WithCancel(t.Context())
		cancel()
		limit, d := &deadline{faults: map[partitionID]fault{}}, delivery{stream: &stream{}, offset: 10, targetEnd: 10}
		d.chunk.next = 20
		for _, err := range c.writes {
			limit.watch(t.Context(), func(ctx context.Context, _ []delivery) map[partitionID]error {
				return map[partitionID]error{{}: cmp.Or(ctx.Err(), err)}
			})(expired, []delivery{d})
			if errors.Is(limit.faults[partitionID{}].err, context.Canceled) {
				t.Errorf("%s: the source's deadline canceled a write", name)
			}
		}
		got := ""
		for _, row := range shortfalls(&topic{target: c.after}, &topic{source: logs(30, nil), target: c.before}, limit.faults) {
			got += row.Result
		}
		if got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
