package script

import (
	"fmt"
	"math"
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/threshold"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// stage is a hold, ramp or wave value before resolution: its rates may be in bytes, and its initial rate and name may
// be unset.
type stage struct {
	kind      string
	name      string
	duration  time.Duration
	rate      units.Rate
	from      *units.Rate // ramp: initial rate; nil: the previous stage's final rate
	amplitude units.Rate
	period    time.Duration
	note      string // see plan.Stage
}

func buildHold(c *call) (any, error) { return buildStage(c, "hold", "rate") }

func buildRamp(c *call) (any, error) {
	made, err := buildStage(c, "ramp", "to")
	st := made.(stage)
	if c.has("from_") {
		from := arg[units.Rate](c, "from_")
		c.sameUnit("from_", st.rate, from)
		st.from = &from
	}
	return st, err
}

func buildStage(c *call, kind, rate string) (any, error) {
	st := stage{kind: kind, name: arg[string](c, "name"), duration: c.positive("duration"), rate: arg[units.Rate](c, rate)}
	return st, nil
}

func buildWave(c *call) (any, error) {
	st := stage{kind: "wave", name: arg[string](c, "name"), duration: c.positive("duration"), rate: arg[units.Rate](c, "mean"),
		amplitude: arg[units.Rate](c, "amplitude"), period: c.positive("period")}
	if c.sameUnit("amplitude", st.rate, st.amplitude) && st.amplitude.PerSecond > st.rate.PerSecond {
		c.reject("amplitude", "exceeds the mean: the rate would fall below 0", "", c.table.Example)
	}
	return st, nil
}

// maxSteps limits the stages of one steps() call.
const maxSteps = 1000

func buildSteps(c *call) (any, error) {
	prefix := arg[string](c, "name")
	if prefix == "" {
		prefix = "step"
	}
	return stageList(c, stepsOf(c, prefix)), nil
}

func stepsOf(c *call, prefix string) []stage {
	from, to, step := arg[units.Rate](c, "from_"), arg[units.Rate](c, "to"), arg[units.Rate](c, "step")
	each := c.positive("each")
	if !c.sameUnit("to", from, to) || !c.sameUnit("step", from, step) {
		return nil
	}
	if step.PerSecond <= 0 {
		c.reject("step", "must be more than 0", "", c.table.Example)
		return nil
	}
	n := math.Ceil(math.Abs(to.PerSecond-from.PerSecond)/step.PerSecond-1e-9) + 1
	if n > maxSteps {
		c.reject("step", fmt.Sprintf("makes %s steps, at most %d are allowed", humanize.Count(int64(n)), maxSteps), "", c.table.Example)
		return nil
	}
	sign := 1.0
	if to.PerSecond < from.PerSecond {
		sign = -1
	}
	var stages []stage
	for i := range int(n) {
		r := units.Rate{PerSecond: from.PerSecond + sign*step.PerSecond*float64(i), Bytes: from.Bytes}
		if i == int(n)-1 {
			r = to
		}
		stages = append(stages, stage{kind: "hold", name: fmt.Sprintf("%s-%d", prefix, i+1), duration: each, rate: r})
	}
	return stages
}

// stageList returns the stages as a Starlark list, so scripts can concatenate and inspect them.
func stageList(c *call, stages []stage) starlark.Value {
	list := make([]starlark.Value, 0, len(stages))
	for _, st := range stages {
		list = append(list, stageValue(c, st))
	}
	return starlark.NewList(list)
}

// stageValue returns the value that the equivalent hold or ramp call would.
func stageValue(c *call, st stage) *built {
	for _, t := range c.s.tables {
		if t.Name == st.kind {
			args := make([]starlark.Value, len(t.Params))
			args[0], args[1], args[2] = units.Dur(st.duration), starlark.String(st.rate.String()), starlark.String(st.name)
			if st.from != nil {
				args[3] = starlark.String(st.from.String())
			}
			return &built{table: t, pos: c.pos, value: st, args: args}
		}
	}
	panic("script: no table for the stage " + st.kind)
}

func buildSpike(c *call) (any, error) {
	base, peak := arg[units.Rate](c, "base"), arg[units.Rate](c, "peak")
	ramp := c.positive("ramp")
	stages := []stage{
		{kind: "hold", name: "before", duration: c.positive("before"), rate: base},
		{kind: "ramp", name: "up", duration: ramp, rate: peak},
		{kind: "hold", name: "peak", duration: c.positive("hold"), rate: peak},
		{kind: "ramp", name: "down", duration: ramp, rate: base},
		{kind: "hold", name: "after", duration: c.positive("after"), rate: base},
	}
	return stageList(c, stages), nil
}

func buildStress(c *call) (any, error) {
	stages := stepsOf(c, "step")
	if len(stages) > 0 {
		after := stages[0]
		after.name = "after"
		stages = append(stages, after)
	}
	return stageList(c, stages), nil
}

// executor is an executor value; rates may still be in bytes.
type executor struct {
	plan.Executor
	start units.Rate
	slo   []limit
	rows  bool // Records is the number of rows of a file
}

func buildClients(c *call) (any, error) {
	return executor{Executor: plan.Executor{Kind: plan.ExecutorClients, Pos: c.pos, Clients: arg[int](c, "n"), Duration: c.positive("duration"),
		Think: time.Duration(arg[units.Dur](c, "think_time"))}}, nil
}

func buildFullSpeed(c *call) (any, error) {
	return executor{Executor: plan.Executor{Kind: plan.ExecutorFullSpeed, Pos: c.pos, Duration: c.positive("duration"),
		InFlight: arg[int](c, "in_flight")}}, nil
}

// typeRecordCount is a count, or a generator whose rows are counted.
var typeRecordCount = &argType{name: "count", want: typeCount.want, example: typeCount.example, unpack: func(c *conv, v starlark.Value) any {
	g, ok := v.(*generator)
	if !ok {
		return typeCount.unpack(c, v)
	}
	rows := g.plan()
	if rows.Kind != plan.ValuePool {
		c.reject(problem{off: -1, msg: g.table.Name + "(…) has no rows to count: pass a number, or the result of gen.file or gen.custom",
			example: `row = gen.file("users.csv", json = True), and then executor = records(row)`})
	} else if rows.ChoosesRows() {
		c.reject(problem{off: -1, msg: "a chosen row is not sent exactly once: pass a number", example: "executor = records(1000)"})
	}
	return units.Count(rows.Rows())
}}

func buildRecords(c *call) (any, error) {
	n := int64(arg[units.Count](c, "n"))
	_, rows := c.given[0].(*generator)
	if n == 0 {
		c.reject("n", "must be at least 1", "", c.table.Example)
	}
	return executor{Executor: plan.Executor{Kind: plan.ExecutorRecords, Pos: c.pos, Records: n}, rows: rows}, nil
}

func buildFindMaxRate(c *call) (any, error) {
	e := executor{Executor: plan.Executor{Kind: plan.ExecutorFindMaxRate, Pos: c.pos, Hold: c.positive("hold"),
		Tolerance: float64(arg[units.Percent](c, "tolerance"))},
		start: arg[units.Rate](c, "start"), slo: arg[[]limit](c, "slo")}
	for i := range e.slo {
		if e.slo[i].pos.Line == 0 {
			e.slo[i].pos = c.argPos("slo", e.slo[i].item)
		}
	}
	if e.start.PerSecond <= 0 {
		c.reject("start", "must be more than 0/s", "", c.table.Example)
	}
	if e.Tolerance <= 0 {
		c.reject("tolerance", "must be more than 0%, or the search never ends", "", `tolerance = "5%"`)
	}
	if len(e.slo) == 0 && !c.broken {
		c.reject("slo", "the list is empty: find_max_rate needs at least one threshold", "", c.table.Example)
	}
	return e, nil
}

func buildSteady(c *call) (any, error) {
	m := arg[threshold.Series](c, "metric")
	st := &plan.Steady{Pos: c.pos, Metric: m.Metric, Stat: m.Stat, Within: float64(arg[units.Percent](c, "within")),
		Over:    c.positive("over"),
		Timeout: c.positive("timeout")}
	if st.Within <= 0 {
		c.reject("within", "must be more than 0%", "", `within = "5%"`)
	}
	if st.Timeout < st.Over {
		c.reject("timeout", fmt.Sprintf("%s is shorter than the window of %s, so the warm-up would always time out",
			plan.FormatDuration(st.Timeout), plan.FormatDuration(st.Over)), "", c.table.Example)
	}
	return st, nil
}

func buildLocal(c *call) (any, error) {
	return &plan.Local{Pos: c.pos, Brokers: arg[int](c, "brokers"), AutopilotDelay: time.Duration(arg[units.Dur](c, "autopilot_delay"))}, nil
}
