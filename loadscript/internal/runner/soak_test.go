package runner

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// counting is a sink that counts what it receives.
type counting struct {
	begun, seconds, events int
	acked, latencies       int64
	last                   int64
	t                      *testing.T
}

func (c *counting) Begin(string, time.Time) { c.begun++ }

func (c *counting) End(string) {}

func (c *counting) Event(string, report.Event) { c.events++ }

func (c *counting) Second(_ string, row report.Second, latencies map[string]*hist.Histogram) {
	c.seconds++
	c.acked += row.Acked
	c.latencies += latencies["produce.latency"].Count()
	if row.TNs-row.WidthNs != c.last {
		c.t.Errorf("a row begins at %d ns, the one before ended at %d ns", row.TNs-row.WidthNs, c.last)
	}
	c.last = row.TNs
}

// A soak in virtual time, of 24 hours at night, uses constant memory. The sink sees every second, windows and trends
// cover all of them, and records deleted by retention count as unverified, not as lost.
func TestSoakUsesConstantMemory(t *testing.T) {
	if testing.Short() {
		t.Skip("a simulated soak is too slow for -short")
	}
	testenv.Costly(t)
	synctest.Test(t, func(t *testing.T) {
		const every = 10 * time.Second
		length := testenv.Size(6*time.Hour, 24*time.Hour)
		network := &mock.Network{}
		b, err := mock.Start(mock.Options{Network: network})
		if err != nil {
			t.Fatal(err)
		}
		defer b.Close()
		rate := 1 / every.Seconds()
		p := load(func(sc *plan.Scenario) {
			sc.Produce[0].Topic.Partitions = 1
			// the mock broker keeps its log in this process's memory
			sc.Produce[0].Topic.Config = []plan.Config{{Name: "retention.ms", Value: "3600000"}, {Name: "segment.bytes", Value: "65536"}}
			sc.Produce[0].Producers = 1
			sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: length, From: rate, To: rate}}
			sc.Thresholds = []plan.Threshold{
				{Expr: "p99 < 1s in windows", Metric: "produce.latency", Stat: "max", Op: "<", Value: 1e9,
					Window: time.Minute, OfWindows: 0.999},
			}
			sc.Trends = []plan.Trend{{Expr: "p50 < 1ms/h", Metric: "produce.latency", Stat: "p50", Op: "<", Value: 1e6, Per: time.Hour}}
		})
		sink := &counting{t: t}
		heaps := map[time.Duration]int64{}
		hours := time.Duration(0)
		opts := Options{
			Virtual: true, Dedicated: true,
			Brokers: b.ListenAddrs(), Dial: network.DialContext, LagFloor: time.Hour, CPUFraction: 100, Sink: sink, Note: t.Logf,
			Progress: func(s report.Snapshot) {
				if h := s.Elapsed / time.Hour; h > hours {
					hours = h
					b.ApplyRetention()
					runtime.GC()
					runtime.GC() // the second collection empties the pools, which hold a MiB at times
					var m runtime.MemStats
					runtime.ReadMemStats(&m)
					heaps[h] = int64(m.HeapAlloc)
				}
			},
		}
		res := Run(t.Context(), p, opts)
		sc := res.Scenarios[0]
		expectReason(t, sc, "retention deleted")
		if len(sc.Reasons) != 1 {
			t.Errorf("reasons %q", sc.Reasons)
		}
		records := int64(length / every)
		v := sc.Ledger[0]
		if sc.Totals.Acked != records || v.Views[0].Seen+v.Expired != records || v.Expired < int64((length-2*time.Hour)/every) || v.Lost != 0 {
			t.Errorf("%d acknowledged, %d read back, %d removed by retention, %d lost; want %d in all", sc.Totals.Acked,
				v.Views[0].Seen, v.Expired, v.Lost, records)
		}
		if sink.begun != 1 || sink.seconds < int((length-every)/time.Second) || sink.acked != records ||
			sink.latencies != records || sink.events == 0 {
			t.Errorf("the sink saw %+v", sink)
		}
		if len(sc.Series) > measure.MaxRows || len(sc.Heat.Columns) > measure.MaxHeatmapColumns {
			t.Errorf("%d rows, %d columns", len(sc.Series), len(sc.Heat.Columns))
		}
		if th := sc.Thresholds[0]; !th.Pass || !strings.HasPrefix(th.Shown, humanize.Count(int64(length.Minutes()))+" ") {
			t.Errorf("%+v: want a window for each minute", th)
		}
		if len(sc.Trends) != 1 || !sc.Trends[0].Pass || sc.Trends[0].Weak {
			t.Errorf("trends %+v", sc.Trends)
		}
		const slack, bytesPerHour = 384 << 10, 32 << 10 // bounded buffers are still filling
		last := length/time.Hour - 1
		t.Logf("heap by hour: %d", heaps)
		if grown := heaps[last] - max(heaps[1], heaps[2]); heaps[2] == 0 || grown > slack+int64(last-2)*bytesPerHour {
			t.Errorf("%d hours made the heap grow by %d bytes", last-2, grown)
		}
	})
}
