package runner

import (
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/flow"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/tools/testenv"
)

func TestInFlightLimits(t *testing.T) {
	t.Parallel()
	const large = 512 << 10
	for name, c := range map[string]struct {
		size   int
		change func(*plan.Scenario)
		want   int64 // records in flight when the broker stalls
	}{
		"small records":        {200, func(*plan.Scenario) {}, flow.DefaultMaxInFlight},
		"large records":        {large, func(*plan.Scenario) {}, workload.MaxInFlightBytes / large},
		"the script's limit":   {large, func(sc *plan.Scenario) { sc.MaxInFlight = 2000 }, 2000},
		"a large transaction":  {large, func(sc *plan.Scenario) { sc.Produce[0].Transaction = &plan.Txn{Records: 1000} }, 4000},
		"large, at full speed": {large, under(plan.Executor{Kind: "full_speed", Duration: time.Second}), workload.MaxInFlightBytes / large},
	} {
		p := load(c.change, func(sc *plan.Scenario) { sc.Produce[0].Value.Size = c.size })
		f := flow.NewInFlight(workload.NewSchedule(&p.Scenarios[0], workload.Segment{}))
		for f.TryAcquire() {
			f.Bytes.Add(int64(c.size))
		}
		if got := f.Records.Load(); got != c.want {
			t.Errorf("%s: %d records in flight, want %d", name, got, c.want)
		}
	}
}

// A stalled broker fills the byte limit and no more, and the load continues once it responds.
func TestStalledBrokerFillsTheByteLimit(t *testing.T) {
	if !testenv.Nightly() {
		t.Skip("it needs more than a GiB of memory; set TEST_NIGHTLY=1")
	}
	const size = 512 << 10
	res := runMocked(t, mock.Options{Bug: mock.Freeze, At: 10, Pause: 8 * time.Second}, load(func(sc *plan.Scenario) {
		sc.Produce[0].Value.Size, sc.Verify = size, nil
		sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: 7 * time.Second, From: 100, To: 100}}
	}))
	sc := res.Scenarios[0]
	if peak := sc.Peaks["in_flight"]; peak > workload.MaxInFlightBytes/size+2 || sc.Totals.Pressed == 0 || sc.Totals.Acked != 700 {
		t.Errorf("%v records in flight, totals %+v", peak, sc.Totals)
	}
}
