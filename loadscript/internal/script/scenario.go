package script

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// maxStages limits a scenario's schedule, which the pacer scans linearly.
const maxStages = 10_000

func buildScenario(c *call) (any, error) {
	if err := c.rejectInModule(); err != nil {
		return nil, err
	}
	s := plan.Scenario{
		Name:        arg[string](c, "name"),
		Pos:         c.pos,
		Beside:      arg[string](c, "beside"),
		Arrivals:    plan.Arrivals(arg[string](c, "arrivals")),
		Warmup:      arg[warmup](c, "warmup").time,
		Steady:      arg[warmup](c, "warmup").steady,
		Start:       time.Duration(arg[units.Dur](c, "start")),
		Cluster:     arg[*plan.Local](c, "cluster"),
		Drain:       time.Duration(arg[units.Dur](c, "drain")),
		MaxInFlight: arg[int](c, "max_in_flight"),
		Seed:        1,
		Produce:     []plan.Produce{},
		Stages:      []plan.Stage{},
		Verify:      []plan.Invariant{},
	}
	for _, r := range c.rest {
		f := r.(*built).value.(flow)
		addFlow(&s, f)
		for _, t := range f.others {
			f.topic = t
			addFlow(&s, f)
		}
	}
	if c.has("seed") {
		s.Seed, s.SeedGiven = uint64(arg[units.Count](c, "seed")), true
	}
	s.AllowRepeatedIDs = arg[bool](c, "allow_repeated_ids")
	s.Stream = c.stream(s.Seed)
	c.s.excuseConversions(s.Name)
	unlinkSteps(c, &s)
	addLoad(c, &s)
	separateSequences(&s)
	addReplies(c, &s)
	addInvariants(c, &s)
	addThresholds(c, &s)
	addTargets(c, &s)
	labelWatchedGroup(&s)
	addFaults(c, &s)
	if len(c.problems) == 0 && !c.broken {
		c.s.scenarios = append(c.s.scenarios, s)
	}
	return nil, nil
}

// stream returns the plan.Scenario.Stream of the scenario being declared. Each has its own, except that scenarios which
// name the same seed ask for the same records.
func (c *call) stream(seed uint64) int {
	own := len(c.s.scenarios)
	if !c.has("seed") {
		return own
	}
	if _, named := c.s.streams[seed]; !named {
		c.s.streams[seed] = own
	}
	return c.s.streams[seed]
}

// separateSequences moves the start of each gen.seq to the scenario's own range.
func separateSequences(s *plan.Scenario) {
	for i := range s.Produce {
		s.Produce[i].Walk(func(v *plan.Value) { v.Lo, v.PerScenario = v.Lo+int64(s.Stream)*v.PerScenario, 0 })
	}
}

func addFlow(s *plan.Scenario, f flow) {
	if f.replies != nil || f.replays != nil {
		return // see addReplies and addLoad
	}
	if f.steps != nil {
		for i := range f.steps {
			s.Produce = append(s.Produce, f.steps[i].Clone())
		}
		return
	}
	if f.add != nil {
		f.add(s)
		return
	}
	if f.produce != nil {
		p := f.produce.Clone()
		p.Topic = f.topic.Topic
		s.Produce = append(s.Produce, p)
		return
	}
	f2 := *f.consume
	f2.Topic = f.topic.Topic
	s.Consume = append(s.Consume, f2)
}

// addSchedule makes the stages, from stages = […] or from rate and duration.
func addSchedule(c *call, s *plan.Scenario) {
	stages, rate, duration := c.has("stages"), c.has("rate"), c.has("duration")
	const either = `stages = [hold("30s", "2k/s")], or rate = "2k/s", duration = "30s"`
	if arg[executor](c, "executor").rows && len(s.Produce) > 1 {
		c.reject("executor", fmt.Sprintf("%d produce flows would divide the count of rows among them: give each flow a scenario of its own", len(s.Produce)),
			"", `scenario("payments", produce("payments", value = row), executor = records(row), beside = "orders")`)
	}
	if e := arg[executor](c, "executor"); e.Records > 0 && rate && !stages && !duration {
		r, _ := inRecords(c, s, arg[units.Rate](c, "rate"), "rate")
		if r == 0 && len(c.problems) == 0 && !c.broken {
			c.reject("rate", "must be more than 0/s", "", `executor = records(1000), rate = "500/s"`)
		}
		s.Count, s.Stages = e.Records, []plan.Stage{{Kind: "hold", Name: e.Kind, Pos: e.Pos, From: r, To: r}}
		s.FitCount()
		return
	}
	if c.has("executor") {
		for _, other := range []string{"stages", "rate", "duration"} {
			if c.has(other) {
				c.reject(other, "the load is given twice: by executor and by "+other, "", "executor = full_speed(\"1m\"), or "+either)
			}
		}
		addExecutor(c, s, arg[executor](c, "executor"))
		return
	}
	own := len(s.Produce) > 0 && s.Sharing() == 0
	switch {
	case own && rate:
		c.reject("rate", "has no effect: every produce(…) sets its own rate", "",
			`scenario("shop", produce("orders", rate = "1k/s"), produce("payments", rate = "50/s"), duration = "30s")`)
	case stages && rate:
		c.reject("rate", "the load is given twice: by stages and by rate", "", either)
	case stages && duration:
		c.reject("duration", "the load is given twice: by stages and by duration", "", either)
	case !stages && !rate && !duration:
		c.reject("", "the load is missing: give stages, or rate and duration, or an executor", "", either)
	case rate && !duration:
		c.reject("rate", "needs duration to be set", "", `rate = "2k/s", duration = "30s"`)
	// the flows set their own rates, or only consume
	case duration && !rate && (own || len(s.Produce) == 0 && len(s.Consume)+len(s.Watch) > 0):
		s.Stages = append(s.Stages,
			plan.Stage{Kind: "hold", Name: "hold-1", Pos: c.pos, Duration: time.Duration(arg[units.Dur](c, "duration"))})
	case duration && !rate:
		c.reject("duration", "needs rate to be set", "", `rate = "2k/s", duration = "30s"`)
	case rate:
		r, ok := inRecords(c, s, arg[units.Rate](c, "rate"), "rate")
		if d := time.Duration(arg[units.Dur](c, "duration")); ok {
			s.Stages = append(s.Stages, plan.Stage{Kind: "hold", Name: "hold-1", Pos: c.pos, Duration: d, From: r, To: r})
		}
	default:
		addStages(c, s, arg[[]*built](c, "stages"))
		if own && s.PeakRate() > 0 {
			c.reject("stages", "their rates have no effect: every produce(…) sets its own rate", "", `duration = "30s"`)
		}
	}
	if extra := s.OwnRate(); extra > 0 { // stages hold the combined rate of all flows
		for i := range s.Stages {
			s.Stages[i].From += extra
			s.Stages[i].To += extra
		}
	}
}

func addStages(c *call, s *plan.Scenario, stages []*built) {
	if len(stages) == 0 && !c.broken {
		c.reject("stages", "the list is empty: nothing would be offered", "", `stages = [hold("30s", "2k/s")]`)
	}
	if len(stages) > maxStages {
		c.reject("stages", fmt.Sprintf("there are %d stages, at most %d are allowed", len(stages), maxStages), "", "")
		return
	}
	before := 0.0
	for i, b := range stages {
		st := b.value.(stage)
		to, ok := inRecords(c, s, st.rate, "stages")
		if !ok {
			return
		}
		out := plan.Stage{Kind: st.kind, Name: st.name, Pos: b.pos, Duration: st.duration, From: to, To: to, Note: st.note}
		switch st.kind {
		case "ramp":
			out.From = before
			if st.from != nil {
				if out.From, ok = inRecords(c, s, *st.from, "stages"); !ok {
					return
				}
			}
		case "wave":
			if out.Amplitude, ok = inRecords(c, s, st.amplitude, "stages"); !ok {
				return
			}
			out.Period = st.period
			out.To = math.Round(out.RateAt(st.duration)*1e6) / 1e6 // so that whole periods end exactly at the mean
		}
		if out.Name == "" {
			out.Name = fmt.Sprintf("%s-%d", st.kind, i+1)
		}
		s.Stages = append(s.Stages, out)
		before = out.To
	}
}

// addExecutor resolves what depends on the flows.
func addExecutor(c *call, s *plan.Scenario, e executor) {
	out := e.Executor
	if out.Kind == plan.ExecutorFindMaxRate {
		var ok bool
		if out.StartRate, ok = inRecords(c, s, e.start, "executor"); !ok {
			return
		}
		for _, l := range e.slo {
			t, ok := thresholdOf(c, s, l, "executor")
			if !ok {
				return
			}
			out.SLO = append(out.SLO, t)
		}
	}
	s.Executor = &out
}

// inRecords converts a byte rate to records per second by the mean value size.
func inRecords(c *call, s *plan.Scenario, r units.Rate, param string) (float64, bool) {
	if !r.Bytes {
		return r.PerSecond, true
	}
	if s.HasLifecycle() {
		c.reject(param, "with a lifecycle(…), a rate cannot be in bytes: the stages count entities, and thresholds count records", "", `"100/s"`)
		return 0, false
	}
	size := 0.0
	for i, p := range s.Produce {
		mean, _ := gen.Mean(p.Value) // an invalid generator is reported elsewhere
		if s.Sharing() == 0 {
			size += mean / float64(len(s.Produce))
		} else if p.Rate == 0 {
			size += mean * s.SharedFraction(i)
		}
	}
	if size == 0 {
		if len(s.Produce) == 0 && !c.broken {
			c.reject(param, "a byte rate needs a produce flow, whose value size converts it to records", "",
				`scenario("x", produce("orders", value = gen.bytes("1KiB")), rate = "50MiB/s", duration = "30s")`)
		}
		return 0, false
	}
	return r.PerSecond / size, true
}

// addInvariants resolves "auto" to the invariants that every produce flow guarantees.
func addInvariants(c *call, s *plan.Scenario) {
	v := arg[verifyChoice](c, "verify")
	if !v.auto {
		s.Verify = append(s.Verify, v.list...)
		return
	}
	s.Verify = append(s.Verify, s.GuaranteedInvariants()...)
}

func addThresholds(c *call, s *plan.Scenario) {
	for _, l := range arg[[]limit](c, "thresholds") {
		if l.trend != nil {
			s.Trends = append(s.Trends, *l.trend)
			continue
		}
		if l.pos.Line == 0 {
			l.pos = c.argPos("thresholds", l.item)
		}
		t, ok := thresholdOf(c, s, l, "thresholds")
		if !ok {
			return
		}
		s.Thresholds = append(s.Thresholds, t)
	}
}

// addTargets accepts only what the run can evaluate from its histograms, without tracking anything more.
func addTargets(c *call, s *plan.Scenario) {
	for _, l := range arg[[]limit](c, "targets") {
		tracked := l.trend != nil || l.Group != "" || l.Topic != "" || l.window > 0 || l.outsideFaults || l.abort
		if tracked || !strings.HasSuffix(l.Metric, ".latency") {
			c.reject("targets", "a target limits a latency over the whole run or one stage, without labels: put other limits in thresholds",
				"", `targets = ["e2e.latency.p99 < 50ms"]`)
			return
		}
		if l.pos.Line == 0 {
			l.pos = c.argPos("targets", l.item)
		}
		if t, ok := thresholdOf(c, s, l, "targets"); ok {
			s.Targets = append(s.Targets, t)
		}
	}
}

// thresholdOf builds a plan.Threshold, converting a byte rate to records.
func thresholdOf(c *call, s *plan.Scenario, l limit, param string) (plan.Threshold, bool) {
	t := plan.Threshold{Expr: l.Text, Pos: l.pos, Metric: l.Metric, Stat: l.Stat, Op: l.Op, Value: l.Value,
		During: l.during, Group: l.Group, Topic: l.Topic,
		Window: l.window, OfWindows: l.ofWindows, OutsideFaults: l.outsideFaults, Abort: l.abort}
	if l.Bytes {
		v, ok := inRecords(c, s, units.Rate{PerSecond: l.Value, Bytes: true}, param)
		if !ok {
			return t, false
		}
		t.Value = v
	}
	return t, true
}

// describeTopics applies each topic(…) definition to the flows that refer to the topic by name, wherever it is
// declared.
func describeTopics(scenarios []plan.Scenario, topics []plan.Topic) {
	eachTopic(scenarios, func(t *plan.Topic) {
		described := slices.ContainsFunc(topics, func(d plan.Topic) bool { return d.Name == t.Name && d.Pos == t.Pos })
		if i := slices.IndexFunc(topics, func(d plan.Topic) bool { return d.Name == t.Name }); i >= 0 && !described {
			*t = topics[i]
		}
	})
	inheritFromCaptures(scenarios)
}

// eachTopic lets describe change the topic of each flow.
func eachTopic(scenarios []plan.Scenario, describe func(*plan.Topic)) {
	for i := range scenarios {
		for j := range scenarios[i].Produce {
			describe(&scenarios[i].Produce[j].Topic)
		}
		for j := range scenarios[i].Consume {
			describe(&scenarios[i].Consume[j].Topic)
			if p := scenarios[i].Consume[j].Process; p != nil {
				describe(&p.To)
			}
			if sh := scenarios[i].Consume[j].Share; sh != nil && sh.DeadLetter != nil {
				describe(sh.DeadLetter)
			}
		}
	}
}
