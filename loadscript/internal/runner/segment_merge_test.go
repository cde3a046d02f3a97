package runner

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/evaluate/distributed"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// onlySegment runs a plan as segment 1 of 1 and returns its partial results.
func onlySegment(t *testing.T, c fakeBroker, p *plan.Plan) []byte {
	t.Helper()
	var partial bytes.Buffer
	Run(t.Context(), p, options(c, Options{RunID: 4713, Segment: workload.Segment{Index: 1, Of: 1, Partial: &partial}, Note: t.Logf}))
	return partial.Bytes()
}

func mergeOne(t *testing.T, partial []byte) report.Scenario {
	t.Helper()
	read, err := distributed.ReadPartial(bytes.NewReader(partial))
	if err != nil {
		t.Fatal(err)
	}
	res, err := distributed.Merge([]*distributed.Partial{read}, distributed.MergeOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return res.Scenarios[0]
}

// A stall that lasts to the end of a segment reaches the merge.
func TestMergeHasOpenStalls(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c, requests := fake(t), 0
		c.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			c.KeepControl()
			requests++
			return nil, nil, requests > 30 // no response
		})
		sc := mergeOne(t, onlySegment(t, c, load(func(sc *plan.Scenario) { sc.Drain = 3 * time.Second })))
		if longest := time.Duration(sc.Peaks["unavailable_ns"]); len(sc.Silences) == 0 || longest < 3*time.Second {
			t.Errorf("stalls %+v, the longest of %s: want one that lasts to the end of the drain", sc.Silences, longest)
		}
	})
}

// The merge does not rely on the segments' claims that their consumers converged.
func TestMergeComparesDeliveriesWithAcknowledgements(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		partial := onlySegment(t, fake(t), load(withGroup(1), func(sc *plan.Scenario) { sc.Consume[0].Rate = 77 }))
		if sc := mergeOne(t, partial); !sc.Drain.Converged {
			t.Errorf("a rate-limited group need not catch up: %+v", sc.Drain)
		}
		sc := mergeOne(t, bytes.Replace(partial, []byte(`"rate":77`), []byte(`"rate":0`), 1))
		if sc.Drain.Converged || sc.ExitCode == 0 || !strings.Contains(sc.Drain.Detail, "of the 1500 acknowledged records of orders") {
			t.Errorf("exit code %d, %+v: want the missing deliveries", sc.ExitCode, sc.Drain)
		}
	})
}
