package evaluate

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// A simulated run sends to two topics for a warm-up and two stages.
const (
	simWarmup  = 2
	simPeakAt  = 30
	simSeconds = 48
	simRate    = 10 // records per second and topic
)

var simTopics = []string{"orders", "payments"}

// simSecond is what happens in one second of a simulated run. Its zero value is healthy.
type simSecond struct {
	rejected, dropped [2]int64 // by topic
	delay             time.Duration
	lag               int64
	leaked            int64 // bytes that the broker keeps from now on
	unmeasured        bool  // neither the lag nor the broker's memory is known
	generatorBusy     bool
}

// simRun is a run as the evaluation sees it. Its zero value is healthy.
type simRun struct {
	seconds       [simSeconds]simSecond
	lost          int64
	stuck         bool // the drain does not converge
	unverified    bool
	otherGroup    bool  // a second consumer received every record
	skipped       int64 // by the share group
	expired       bool  // retention has passed the lost and the skipped records, before anything noticed them
	interruptedAt int   // seconds; 0: never
	// The records that are due from second stallFrom on complete in second stallTo, which may be in the drain.
	stallFrom, stallTo int
	errorsAt           int // if not 0, the second in which all earlier rejections arrive
	thresholds         []plan.Threshold
	trends             []plan.Trend
	correctnessOnly    bool
}

// evaluate feeds the run through the metrics, the monitor and the evaluator.
func (run simRun) evaluate() report.Scenario {
	sc := plan.Scenario{
		Stages: []plan.Stage{
			{Kind: "hold", Name: "steady", Duration: simPeakAt * time.Second, From: 2 * simRate, To: 2 * simRate},
			{Kind: "hold", Name: "peak", Duration: (simSeconds - simPeakAt) * time.Second, From: 2 * simRate, To: 2 * simRate},
		},
		Warmup: simWarmup * time.Second, Verify: []plan.Invariant{plan.NoLoss, plan.AllFinished}, Thresholds: run.thresholds, Trends: run.trends,
		CorrectnessOnly: run.correctnessOnly,
	}
	for _, name := range simTopics {
		sc.Produce = append(sc.Produce, plan.Produce{Topic: plan.Topic{Name: name}})
	}
	schedule := workload.NewSchedule(&sc, workload.Segment{})
	monitor := NewMonitor(schedule, measure.NewTimeline(nil, measure.NewClocks(), nil), Limits{Cores: 2})
	m := measure.NewMetrics(schedule)
	recorder := m.Latency.Recorder()
	outcome := &Outcome{Cores: 2, Drain: report.Drain{Converged: !run.stuck}, Verdicts: []ledger.Verdict{run.verdict()}}
	outcome.ShareGroups = []ledger.ShareVerdict{{Skipped: run.skipped}}
	if run.expired {
		outcome.ShareGroups[0] = ledger.ShareVerdict{Expired: run.skipped}
	}
	if run.unverified {
		outcome.Verdicts[0].Unseen = 1
	}
	rss := int64(100 << 20)
	var pending [2]int64        // rejections that have not arrived, by topic
	var stalled []time.Duration // the times at which the records were due
	resume := func() {
		for _, due := range stalled {
			recorder.Record(schedule.Slot(due), time.Duration(run.stallTo)*time.Second-due+time.Millisecond)
		}
		stalled = nil
	}
	for i, s := range run.seconds {
		at, phase := time.Duration(i)*time.Second, "running"
		row := report.Second{TNs: int64(at + time.Second), WidthNs: 1e9, Offered: 2 * simRate}
		traffic := make([]measure.Traffic, len(simTopics))
		if run.interruptedAt > 0 && i >= run.interruptedAt {
			outcome.Interrupted, schedule.StoppedAt, phase = true, time.Duration(run.interruptedAt)*time.Second, "draining"
		}
		for j, name := range simTopics {
			if outcome.Interrupted {
				break
			}
			sent := simRate - s.dropped[j]
			failed := min(s.rejected[j], sent)
			c := m.Counters(m.Submetric(name, ""), schedule.Slot(at))
			c.Sent.Add(sent)
			c.Acked.Add(sent - failed)
			c.Failed.Add(failed)
			for range failed {
				m.CountError("MESSAGE_TOO_LARGE")
			}
			c.Dropped.Add(s.dropped[j])
			for range sent - failed {
				if run.stallFrom <= i && i < run.stallTo {
					stalled = append(stalled, at)
				} else {
					recorder.Record(schedule.Slot(at), time.Millisecond+s.delay)
				}
			}
			traffic[j] = measure.Traffic{Sent: sent, Acked: sent - failed, Dropped: s.dropped[j]}
			pending[j] += failed
			if i >= run.errorsAt {
				traffic[j].Errors, pending[j] = pending[j], 0
			}
			row.Handed, row.Acked, row.Dropped = row.Handed+sent, row.Acked+sent-failed, row.Dropped+s.dropped[j]
			row.Errors += traffic[j].Errors
		}
		rss += s.leaked
		if !s.unmeasured {
			row.Brokers = []report.Broker{{ID: 1, RSS: rss + int64(i%5)<<20}}
			row.Lag, row.Lags = s.lag, map[string]int64{"billing": s.lag}
		}
		if s.generatorBusy {
			row.GenCPU = 2
		}
		if i == run.stallTo {
			resume()
		}
		m.Latency.Fold()
		monitor.Observe(m.NewSample(row, 0, traffic), phase)
		if outcome.Interrupted && i > run.interruptedAt {
			break
		}
	}
	if len(stalled) > 0 {
		resume()
		m.Latency.Fold()
		row := report.Second{TNs: int64(run.stallTo+1) * 1e9, WidthNs: 1e9}
		monitor.Observe(m.NewSample(row, 0, make([]measure.Traffic, len(simTopics))), "draining")
	}
	all := m.Sum(0, m.SlotCount(), "")
	outcome.Counts = pace.Counts{Offered: all.Sent + all.Dropped, Sent: all.Sent, Dropped: all.Dropped, Backpressured: all.Dropped}
	r := Describe(schedule, nil)
	New(monitor, m, outcome).Evaluate(&r)
	return r
}

// verdict returns the ledger's verdict on a topic of which a consumer received all but the lost records.
func (run simRun) verdict() ledger.Verdict {
	const records = 100
	read := ledger.Runs{{run.lost, records, run.lost, records - 1}}
	reader := func(name string, read ledger.Runs) ledger.ReaderState {
		return ledger.ReaderState{Name: name, Parts: []ledger.ReaderPartState{{Offsets: read, Streams: map[uint32]ledger.Runs{0: read}}}}
	}
	readers := []ledger.ReaderState{reader("audit", read)}
	if run.otherGroup {
		readers = append(readers, reader("billing", ledger.Runs{{0, records, 0, records - 1}}))
	}
	topic, err := ledger.Join([]ledger.State{{
		Topic: "orders", Partitions: 1,
		Streams: []ledger.StreamState{{Sent: records, Acked: ledger.Runs{{0, records, 0, records - 1}}}},
		Readers: readers,
	}}, ledger.Options{})
	if err != nil {
		panic(err)
	}
	if run.expired {
		return topic.Verify([]int64{records / 2})
	}
	return topic.Verify(nil)
}

// each changes the seconds [from, to).
func (run *simRun) each(from, to int, change func(*simSecond)) {
	for i := from; i < min(to, simSeconds); i++ {
		change(&run.seconds[i])
	}
}

// worsen makes the run worse in one random way, and describes how.
//
// Three changes look worse but are not comparable, because they remove bad samples together with good ones: rejecting or
// dropping slow records, dropping records that would have been rejected, and briefly losing a gauge. So latency and the
// counters are worsened in separate seconds, and a gauge is lost for longer than maxMissing.
func (run *simRun) worsen(rng *rand.Rand) string {
	from, topic := rng.IntN(simSeconds), rng.IntN(2)
	to := from + 1 + rng.IntN(1+rng.IntN(20))
	kinds := []struct {
		name   string
		change func(s *simSecond)
	}{
		{"reject", func(s *simSecond) {
			if s.delay == 0 {
				s.rejected[topic] = min(s.rejected[topic]+1+rng.Int64N(simRate), simRate)
			}
		}},
		{"drop", func(s *simSecond) {
			if s.delay == 0 {
				s.dropped[topic] = min(s.dropped[topic]+1+rng.Int64N(simRate), simRate-s.rejected[topic])
			}
		}},
		{"delay", func(s *simSecond) { s.delay += time.Duration(rng.Int64N(int64(time.Second))) }},
		{"delay beyond the histogram", func(s *simSecond) { s.delay += 3 * hist.Max }},
		{"lag", func(s *simSecond) { s.lag += rng.Int64N(2000) }},
		{"leak", func(s *simSecond) { s.leaked += rng.Int64N(2 << 20) }},
		{"leak suddenly", func(s *simSecond) { s.leaked += rng.Int64N(1 << 30) }},
		{"overload the generator", func(s *simSecond) { s.generatorBusy = true }},
	}
	switch n := rng.IntN(4*len(kinds) + 6); n {
	case 0:
		run.lost++
		return "lose a record"
	case 1:
		run.stuck = true
		return "do not converge"
	case 2:
		run.unverified = true
		return "do not verify"
	case 3:
		run.interruptedAt = 1 + rng.IntN(simSeconds-1)
		return fmt.Sprintf("interrupt at %d s", run.interruptedAt)
	case 4:
		from = simWarmup + rng.IntN(simSeconds-simWarmup-15)
		run.each(from, simSeconds, func(s *simSecond) { s.unmeasured = true })
		return fmt.Sprintf("lose the gauges from %d s", from)
	case 5:
		run.skipped++
		return "skip a record in the share group"
	default:
		k := kinds[n%len(kinds)]
		run.each(from, to, k.change)
		return fmt.Sprintf("%s in [%d s, %d s), topic %d", k.name, from, to, topic)
	}
}

// randomThreshold returns a threshold that a healthy run passes.
func randomThreshold(rng *rand.Rand) plan.Threshold {
	list := []plan.Threshold{
		{Metric: "errors.rate", Op: "<", Value: 0.2 * rng.Float64()},
		{Metric: "dropped", Op: "<=", Value: float64(rng.IntN(40))},
		{Metric: "produce.rate", Stat: "mean", Op: ">", Value: 0.95 * simRate * rng.Float64()},
		{Metric: "produce.latency", Stat: "p90", Op: "<", Value: 500e6},
		{Metric: "produce.latency", Stat: "max", Op: "<", Value: float64(2 * hist.Max)},
		{Metric: "consume.lag", Stat: "max", Op: "<", Value: 1500},
		{Metric: "broker.memory.rss", Stat: "max", Op: "<", Value: 120 << 20},
	}
	n := rng.IntN(len(list))
	t := list[n]
	if n < 3 {
		t.Topic = []string{"", "orders", "payments"}[rng.IntN(3)]
	}
	if n < 5 {
		t.During = []string{"", "", "steady", "peak"}[rng.IntN(4)]
		t.Window = []time.Duration{0, 0, 7 * time.Second}[rng.IntN(3)]
	}
	t.Expr = fmt.Sprintf("%s.%s{%s} %s %g per %s", t.Metric, t.Stat, t.Topic, t.Op, t.Value, t.Window)
	return t
}

// Whatever the thresholds, making a run worse never turns a failure into a pass, and never hides a violated invariant.
// Retention can turn a violation into a lack of evidence, but never into a pass.
func TestWorseRunNeverGetsBetterVerdict(t *testing.T) {
	t.Parallel()
	grade := func(r report.Scenario) int {
		switch plan.ExitCode(r.ExitCode) {
		case plan.ExitPass:
			return 0
		case plan.ExitInvariant:
			return 2
		}
		return 1
	}
	failures := 0
	for seed := range uint64(testenv.Rounds(30, 500)) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var run simRun
		for range rng.IntN(4) {
			run.thresholds = append(run.thresholds, randomThreshold(rng))
		}
		if rng.IntN(2) == 0 {
			run.trends = []plan.Trend{{Expr: "rss", Metric: "broker.memory.rss", Op: "<", Value: 8 << 20, Per: 30 * time.Second}}
		}
		before := run.evaluate()
		if grade(before) != 0 {
			t.Fatalf("seed %d: a healthy run fails: %q", seed, before.Reasons)
		}
		var steps []string
		for range 5 {
			steps = append(steps, run.worsen(rng))
			after := run.evaluate()
			if grade(after) < grade(before) {
				t.Fatalf("seed %d: exit code %d, but %d before the last of these steps:\n%s\nearlier reasons: %q\nthresholds: %+v", seed,
					after.ExitCode, before.ExitCode, strings.Join(steps, "\n"), before.Reasons, after.Thresholds)
			}
			hidden := run
			hidden.expired = true
			if run.lost+run.skipped > 0 && grade(hidden.evaluate()) == 0 {
				t.Fatalf("seed %d: retention makes the run pass after these steps:\n%s", seed, strings.Join(steps, "\n"))
			}
			before, failures = after, failures+min(grade(after), 1)
		}
	}
	if failures == 0 {
		t.Error("no run failed, so the property was not tested")
	}
}

func TestVerdictNeedsEvidence(t *testing.T) {
	t.Parallel()
	reject := func(from, to, topic int) func(*simRun) {
		return func(r *simRun) { r.each(from, to, func(s *simSecond) { s.rejected[topic] = simRate }) }
	}
	drop := func(from, to int) func(*simRun) {
		return func(r *simRun) { r.each(from, to, func(s *simSecond) { s.dropped = [2]int64{simRate, simRate} }) }
	}
	delay := func(d time.Duration) func(*simRun) { return func(r *simRun) { r.seconds[9].delay = d } }
	errors := func(limit float64, topic, during string, window time.Duration) plan.Threshold {
		return plan.Threshold{Expr: "own", Metric: "errors.rate", Op: "<", Value: limit, Topic: topic, During: during, Window: window}
	}
	slowest := func(limit time.Duration) plan.Threshold {
		return plan.Threshold{Expr: "own", Metric: "produce.latency", Stat: "max", Op: "<", Value: float64(limit)}
	}
	anyDrops := plan.Threshold{Expr: "drops", Metric: "dropped", Op: "<", Value: 1e9}
	for name, c := range map[string]struct {
		thresholds []plan.Threshold
		change     func(*simRun)
		reason     string // of the only failure; empty: the run passes
	}{
		"errors in the limited topic":   {[]plan.Threshold{errors(0.5, "orders", "", 0)}, reject(5, 9, 0), ""},
		"errors in another topic":       {[]plan.Threshold{errors(0.5, "orders", "", 0)}, reject(5, 9, 1), "errors.rate <= 0.1%"},
		"errors in the limited stage":   {[]plan.Threshold{errors(0.5, "", "peak", 0)}, reject(31, 33, 0), ""},
		"errors in another stage":       {[]plan.Threshold{errors(0.5, "", "peak", 0)}, reject(5, 9, 0), "errors.rate <= 0.1%"},
		"warm-up errors within a limit": {[]plan.Threshold{errors(0.6, "", "", 0)}, reject(0, 2, 0), ""},
		"warm-up errors beyond a limit": {[]plan.Threshold{errors(0.01, "", "", 0)}, reject(0, 2, 0), "errors.rate <= 0.1%"},
		"errors after the last window":  {[]plan.Threshold{errors(0.01, "", "", 20*time.Second)}, reject(44, 48, 0), "errors.rate <= 0.1%"},
		"errors that arrive in the next stage": {[]plan.Threshold{errors(0.01, "", "steady", 7*time.Second)},
			func(r *simRun) { reject(25, 30, 0)(r); r.errorsAt = 35 }, "errors.rate <= 0.1%"},
		"errors within their stage's windows": {[]plan.Threshold{errors(0.5, "", "steady", 7*time.Second)}, reject(25, 30, 0), ""},
		"drops outside the limited topic":     {[]plan.Threshold{{Metric: "dropped", Op: "<", Value: 99, Topic: "orders"}}, drop(5, 6), "dropped <= 0"},
		"a stage that sent nothing":           {[]plan.Threshold{anyDrops, errors(0.5, "", "peak", 0)}, drop(simPeakAt, simSeconds), "own"},
		"a window that sent nothing": {[]plan.Threshold{anyDrops,
			{Expr: "own", Metric: "produce.latency", Stat: "max", Op: "<", Value: 1e9, Window: 5 * time.Second}}, drop(7, 12), "own"},
		"a latency of hours, within its limit": {[]plan.Threshold{slowest(3 * time.Hour)}, delay(2 * time.Hour), ""},
		"a latency beyond a minute":            {[]plan.Threshold{slowest(65 * time.Second)}, delay(75 * time.Second), "own: 75.0 s"},
		"a clamped latency":                    {[]plan.Threshold{slowest(2 * hist.Max)}, delay(3 * hist.Max), "own: at least"},
		"retention of records that were read":  {nil, func(r *simRun) { r.expired = true }, ""},
		"retention after a loss":               {nil, func(r *simRun) { r.lost, r.expired = 3, true }, "retention deleted 3 acknowledged records"},
		"retention after one group's loss":     {nil, func(r *simRun) { r.lost, r.expired, r.otherGroup = 3, true, true }, "never received 3 acknowledged"},
		"retention after a skip":               {nil, func(r *simRun) { r.skipped, r.expired = 3, true }, "all_finished: retention deleted 3 records"},
		"a gauge that stopped": {[]plan.Threshold{{Expr: "own", Metric: "consume.lag", Stat: "max", Op: "<", Value: 10}},
			func(r *simRun) { r.each(20, simSeconds, func(s *simSecond) { s.unmeasured = true }) }, "own: not measured"},
	} {
		run := simRun{thresholds: c.thresholds}
		c.change(&run)
		r := run.evaluate()
		if c.reason == "" && len(r.Reasons) > 0 || c.reason != "" && (len(r.Reasons) != 1 || !strings.Contains(r.Reasons[0], c.reason)) {
			t.Errorf("%s: reasons %q, want %q", name, r.Reasons, c.reason)
		}
	}
}

// The output of a processing flow needs the same evidence as a topic that the scenario produces.
func TestProcessedOutputNeedsEvidence(t *testing.T) {
	t.Parallel()
	flow := plan.Consume{Process: &plan.Process{To: plan.Topic{Name: "orders"}}}
	ev := Evaluator{plan: &plan.Scenario{Consume: []plan.Consume{flow}}, outcome: &Outcome{}}
	for want, run := range map[string]simRun{
		"0 of them missing":                        {expired: true},
		"3 of them missing":                        {lost: 3},
		"retention deleted 3 acknowledged records": {lost: 3, expired: true},
		"never received 3 acknowledged records":    {lost: 3, expired: true, otherGroup: true},
	} {
		_, _, once := ev.verdictTotals([]ledger.Verdict{run.verdict()})
		if once.Pass != (run.lost == 0) || !strings.Contains(once.Detail, want) {
			t.Errorf("exactly_once is %+v, want %q", once, want)
		}
	}
}

// A record counts toward the period in which it was due, even if it completes in the next stage or in the drain.
func TestStallAtTheEndIsSeen(t *testing.T) {
	t.Parallel()
	stall := func(from, to int) func(*simRun) { return func(r *simRun) { r.stallFrom, r.stallTo = from, to } }
	slowest := func(during string, window time.Duration) plan.Threshold {
		return plan.Threshold{Metric: "produce.latency", Stat: "max", Op: "<", Value: 5e8, During: during, Window: window,
			OutsideFaults: window == 0}
	}
	lag := plan.Threshold{Metric: "consume.lag", Stat: "max", Op: "<", Value: 10, Window: 20 * time.Second}
	for name, c := range map[string]struct {
		threshold plan.Threshold
		change    func(*simRun)
		pass      bool
	}{
		"into the drain, outside faults":      {slowest("", 0), stall(45, 50), false},
		"into the drain, in windows":          {slowest("", 23*time.Second), stall(45, 50), false},
		"after the last whole window":         {slowest("", 20*time.Second), stall(43, 45), false},
		"into the next stage, outside faults": {slowest("steady", 0), stall(28, 33), false},
		"into the next stage, in windows":     {slowest("steady", 14*time.Second), stall(28, 33), false},
		"in the next stage, outside faults":   {slowest("steady", 0), stall(31, 36), true},
		"in the next stage, in windows":       {slowest("steady", 14*time.Second), stall(30, 36), true},
		"none":                                {slowest("", 20*time.Second), stall(0, 0), true},
		"lag after the last whole window":     {lag, func(r *simRun) { r.seconds[45].lag = 99 }, false},
	} {
		run := simRun{thresholds: []plan.Threshold{c.threshold}}
		c.change(&run)
		if got := run.evaluate().Thresholds[0]; got.Pass != c.pass {
			t.Errorf("%s: pass is %v: %s", name, got.Pass, got.Shown)
		}
	}
}

func TestUnmeasuredTrendSaysWhy(t *testing.T) {
	t.Parallel()
	run := simRun{trends: []plan.Trend{{Metric: "broker.memory.rss", Op: "<", Value: 1, Per: time.Hour}}}
	run.each(0, simSeconds, func(s *simSecond) { s.unmeasured = true })
	if got := run.evaluate().Trends[0]; !got.Failed() || !strings.Contains(got.Detail, "no local broker process") {
		t.Errorf("%+v", got)
	}
}

// An interrupt in the warm-up leaves a trend without samples, although the broker reports its metric.
func TestInterruptedTrendSaysWhy(t *testing.T) {
	t.Parallel()
	run := simRun{interruptedAt: 1, trends: []plan.Trend{{Metric: "broker.memory.rss", Op: "<", Value: 1, Per: time.Hour}}}
	run.each(1, simSeconds, func(s *simSecond) { s.unmeasured = true })
	if got := run.evaluate().Trends[0]; got.Failed() || !strings.Contains(got.Detail, "the run stopped") {
		t.Errorf("%+v", got)
	}
}

// After an interrupt, thresholds of stages that never began are skipped, and the drain does not lower the rates.
func TestInterruptSkipsWhatNeverBegan(t *testing.T) {
	t.Parallel()
	r := simRun{interruptedAt: 10, thresholds: []plan.Threshold{
		{Metric: "produce.rate", Stat: "min", Op: ">", Value: simRate},
		{Metric: "produce.latency", Stat: "p99", Op: "<", Value: 1e9, During: "peak"},
		{Metric: "errors.rate", Op: "<", Value: 0.1, During: "peak"},
		{Metric: "produce.latency", Stat: "p99", Op: "<", Value: 1e9, Window: 20 * time.Second},
	}}.evaluate()
	for i, th := range r.Thresholds {
		if th.Skipped != (i > 0) || th.Pass != (i == 0) {
			t.Errorf("threshold %d: %+v", i, th)
		}
	}
	if r.ExitCode != int(plan.ExitSignal) {
		t.Errorf("exit code %d: %q", r.ExitCode, r.Reasons)
	}
}

// A cluster that never recovers from a fault is not exempt from thresholds outside faults for the rest of the run.
func TestDisturbanceEnds(t *testing.T) {
	t.Parallel()
	_, disturbed := faulty(200, func(end int) report.Second {
		if end > 40 {
			return second(end, 1000, 0, 0)
		}
		return second(end, 1000, 1000, 5)
	})
	if last := disturbed[len(disturbed)-1]; last != 50+int(maxAftermath/time.Second) {
		t.Errorf("disturbed until %d s, after a fault that ended at 50 s", last)
	}
}
