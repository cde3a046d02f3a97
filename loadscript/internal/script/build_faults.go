package script

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

func buildTarget(c *call) (any, error) {
	_, kind, _ := cutMember(c.table.Name)
	t := plan.Target{Kind: kind, Pos: c.pos}
	switch kind {
	case "leader", "follower":
		t.Topic, t.Partition = arg[topicUse](c, "topic").Name, arg[int](c, "partition")
	case "coordinator":
		t.Group = arg[string](c, "group")
	case "broker":
		t.ID = arg[int](c, "id")
	case "client":
		t.Flow = arg[string](c, "flow")
	}
	return t, nil
}

// flowName returns the flow's name for target.client.
func flowName(f flow) string {
	switch {
	case f.produce != nil:
		return "produce:" + f.topic.Name
	case f.consume.Group == "":
		return "consume:" + f.topic.Name
	}
	return "consume:" + f.topic.Name + ":" + f.consume.Group
}

func unpackFlowName(c *conv, v starlark.Value) any {
	if s, ok := v.(starlark.String); ok {
		if !strings.HasPrefix(string(s), "produce:") && !strings.HasPrefix(string(s), "consume:") {
			c.reject(problem{text: string(s), width: len(s),
				msg:     fmt.Sprintf(`must begin with "produce:" or "consume:", not %s`, diag.Clip(s.String(), 40)),
				suggest: strconv.Quote("produce:" + string(s))})
		}
		return string(s)
	}
	if b := result(c, v, wantFlowName, "produce", "consume", "process"); b != nil {
		if len(b.value.(flow).others) > 0 {
			c.reject(problem{off: -1, msg: "has several topics: name the flow of one", suggest: strconv.Quote(flowName(b.value.(flow)))})
		}
		return flowName(b.value.(flow))
	}
	return ""
}

func unpackTargets(c *conv, v starlark.Value) any {
	var targets []plan.Target
	one := func(v starlark.Value) {
		if b := result(c, v, wantTargets, "target"); b != nil {
			targets = append(targets, b.value.(plan.Target))
		}
	}
	switch v := v.(type) {
	case *starlark.List, starlark.Tuple:
		items(c, v, wantTargets, one)
		if len(targets) == 0 && len(c.problems) == 0 && !c.broken {
			c.reject(problem{off: -1, msg: "the list is empty: the fault has no target"})
		}
	default:
		one(v)
	}
	return targets
}

// startTime is when a fault starts: an offset from the start of the run or of a named stage.
type startTime struct {
	text  string // as written, when it names a stage
	after time.Duration
}

func unpackAt(c *conv, v starlark.Value) any {
	text, ok := starlark.AsString(v)
	if d, err := units.ParseDuration(text); ok && err == nil {
		return startTime{after: d}
	} else if ok && (text == "" || text[0] >= '0' && text[0] <= '9' || text[0] == '-' || text[0] == '+') {
		units.AsError(err).Want = wantAt
		c.err(err, wantAt)
		return startTime{}
	}
	if ok {
		return startTime{text: text}
	}
	var d units.Dur
	if err := d.Unpack(v); err != nil {
		c.err(err, wantAt)
	}
	return startTime{after: time.Duration(d)}
}

// faultValue is a fault whose start time is not yet resolved against the scenario's stages.
type faultValue struct {
	plan.Fault
	at      startTime
	hasAt   bool
	choices []faultValue
}

func buildFault(c *call) (any, error) {
	_, kind, _ := cutMember(c.table.Name)
	f := faultValue{Fault: plan.Fault{Kind: kind, Pos: c.pos, Targets: arg[[]plan.Target](c, "target")}}
	for _, p := range c.table.Params {
		switch p.Name {
		case "duration":
			f.Duration = c.positive("duration")
		case "restart_after":
			f.RestartAfter = time.Duration(arg[units.Dur](c, p.Name))
		case "to":
			f.To = arg[[]plan.Target](c, p.Name)
		case "symmetric":
			f.Symmetric = arg[bool](c, p.Name)
		case "metadata":
			f.Metadata = arg[bool](c, p.Name)
		case "delay":
			if c.has(p.Name) {
				f.Delay = c.positive(p.Name)
			}
		case "pause":
			f.Pause = time.Duration(arg[units.Dur](c, p.Name))
		case "period":
			f.Period = time.Duration(arg[units.Dur](c, p.Name))
		case "jitter":
			f.Jitter = time.Duration(arg[units.Dur](c, p.Name))
		case "loss":
			f.Loss = float64(arg[units.Percent](c, p.Name))
		case "limit":
			f.Bandwidth = arg[units.Rate](c, p.Name).PerSecond
		case "skew":
			f.Skew = arg[time.Duration](c, p.Name)
		}
	}
	addTimes(c, &f)
	return f, nil
}

// addTimes reads at and every, which all faults have.
func addTimes(c *call, f *faultValue) {
	f.hasAt, f.at = c.has("at"), arg[startTime](c, "at")
	f.Every = time.Duration(arg[units.Dur](c, "every"))
	if c.has("every") && f.Every == 0 {
		c.reject("every", "must be longer than 0s", "", `every = "1h"`)
	}
}

func buildRebalance(c *call) (any, error) {
	f := faultValue{Fault: plan.Fault{Kind: plan.FaultRebalance, Pos: c.pos, Group: arg[string](c, "group"),
		Join: arg[int](c, "join"), Leave: arg[int](c, "leave"),
		RejoinAfter: time.Duration(arg[units.Dur](c, "rejoin_after"))}}
	if f.Join == 0 && f.Leave == 0 {
		c.reject("", "needs join or leave", "", c.table.Example)
	}
	addTimes(c, &f)
	return f, nil
}

func buildRestartApplication(c *call) (any, error) {
	f := faultValue{Fault: plan.Fault{Kind: plan.FaultRestartApplication, Pos: c.pos, Group: arg[string](c, "group")}}
	addTimes(c, &f)
	return f, nil
}

func buildRandomFault(c *call) (any, error) {
	f := faultValue{Fault: plan.Fault{Kind: plan.FaultRandom, Pos: c.pos, Seed: uint64(arg[units.Count](c, "seed"))},
		choices: arg[[]faultValue](c, "choices")}
	if len(f.choices) == 0 && !c.broken {
		c.reject("choices", "the list is empty: give at least one fault", "", c.table.Example)
	}
	for i, o := range f.choices {
		switch {
		case o.Kind == plan.FaultRandom:
			c.reject("choices", fmt.Sprintf("item %d is itself a fault.random(…)", i+1), "", c.table.Example)
		case o.hasAt || o.Every > 0:
			c.reject("choices", fmt.Sprintf("item %d must not set at or every: fault.random schedules it", i+1), "", c.table.Example)
		}
	}
	addTimes(c, &f)
	return f, nil
}

func unpackFaults(c *conv, v starlark.Value) any {
	var faults []faultValue
	if b, ok := v.(*built); ok && strings.HasPrefix(b.table.Name, "fault.") {
		c.reject(problem{off: -1, msg: "must be a list of faults, not a single one", suggest: "[" + b.String() + "]"})
		return faults
	}
	items(c, v, wantFaults, func(v starlark.Value) {
		if b := result(c, v, "a fault such as fault.kill(…)", "fault"); b != nil {
			faults = append(faults, b.value.(faultValue))
		}
	})
	return faults
}

// addFaults resolves the faults' start times against the stages and adds them to the scenario.
func addFaults(c *call, s *plan.Scenario) {
	for _, f := range arg[[]faultValue](c, "faults") {
		out := f.Fault
		for _, o := range f.choices {
			out.Choices = append(out.Choices, o.Fault)
		}
		switch {
		case !f.hasAt && f.Every == 0:
			c.s.reportProblem(plan.Problem{Pos: f.Pos,
				Message: fmt.Sprintf("fault.%s has no start time: set at, or every to repeat it", f.Kind),
				Example: `at = "30s", or at = "peak+5s", or every = "1h"`})
			continue
		case !f.hasAt:
			out.At = f.Every
		case f.at.text == "":
			out.At = f.at.after
		default:
			at, ok := resolveStart(c, s, f)
			if !ok {
				continue
			}
			out.At = at
		}
		s.Faults = append(s.Faults, out)
	}
}

// resolveStart resolves a time such as "peak+5s": the longest matching stage name, then optionally + or - and a
// duration.
func resolveStart(c *call, s *plan.Scenario, f faultValue) (time.Duration, bool) {
	text := f.at.text
	var start, found time.Duration
	name := ""
	names := make([]string, 0, len(s.Stages))
	for _, st := range s.Stages {
		names = append(names, st.Name)
		rest, ok := strings.CutPrefix(text, st.Name)
		if ok && len(st.Name) > len(name) && (rest == "" || rest[0] == '+' || rest[0] == '-') {
			name, found = st.Name, start
		}
		start += st.Duration
	}
	bad := func(p plan.Problem) (time.Duration, bool) {
		p.Pos, p.Arg = f.Pos, "at"
		c.s.reportProblem(p)
		return 0, false
	}
	if name == "" {
		wrong := text
		if i := strings.IndexAny(text, "+-"); i > 0 && !slices.Contains(names, text) {
			wrong = text[:i]
		}
		msg := fmt.Sprintf("at = %q: scenario %q has no stage named %q; it has %s", text, s.Name, wrong, quoted(names))
		if len(names) == 0 {
			msg = fmt.Sprintf("at = %q: scenario %q has no stages, so at must be a duration", text, s.Name)
		}
		return bad(plan.Problem{Message: msg, Wrong: wrong, Among: names,
			Example: `hold("20s", "20k/s", name = "peak") and at = "peak+5s"`})
	}
	rest := text[len(name):]
	if rest == "" {
		return found, true
	}
	d, err := units.ParseDuration(rest[1:])
	if err != nil {
		return bad(plan.Problem{Message: fmt.Sprintf("at = %q: %s after the stage name: want %s", text,
			units.AsError(err).Headline(), units.WantDuration), Example: fmt.Sprintf("at = %q", name+"+5s")})
	}
	if rest[0] == '-' {
		d = -d
	}
	if found+d < 0 {
		return bad(plan.Problem{Message: fmt.Sprintf("at = %q is before the first record: stage %q begins at %s", text,
			name, plan.FormatDuration(found))})
	}
	return found + d, true
}

func quoted(names []string) string {
	words := make([]string, 0, len(names))
	for i, n := range names {
		if i == 8 {
			return strings.Join(words, ", ") + fmt.Sprintf(" and %d more", len(names)-i)
		}
		words = append(words, strconv.Quote(n))
	}
	return strings.Join(words, ", ")
}
