package script

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

func buildEntity(c *call) (any, error) {
	v := arg[plan.Value](c, "fields")
	if v.Contains(plan.ValueEncoded) {
		c.reject("fields", "encode the step's value instead of the entity", "", `value = gen.avro("order.avsc", dict(order, status = "paid"))`)
		return nil, nil
	}
	field := func(v plan.Value) *generator {
		// A pick of one leaves a gen.shared its identity, so that the fields that use it agree.
		if v.Entity == 0 && v.Origin != 0 && c.s.generators[v.Origin-1].shared {
			v = plan.Value{Kind: plan.ValuePick, List: []plan.Value{v}}
		}
		g := c.s.newGenerator(&built{table: c.table, pos: c.pos, args: c.given, value: v})
		v = g.plan()
		v.Entity = cmp.Or(v.Entity, v.Origin)
		g.value, g.shared = v, true
		return g
	}
	if _, isDict := c.given[0].(*starlark.Dict); !isDict {
		return field(v), nil
	}
	// With a generator for each field, a record need not search the entity's JSON.
	fields := starlark.NewDict(len(v.Fields))
	for _, f := range v.Fields {
		fields.SetKey(starlark.String(f.Name), field(f.Value)) // cannot fail: a string is hashable
	}
	return fields, nil
}

func buildDelays(c *call) (any, error) {
	_, kind, _ := cutMember(c.table.Name)
	low, high := c.table.Params[0].Name, c.table.Params[1].Name
	d := plan.Delay{Kind: kind, A: time.Duration(arg[units.Dur](c, low)), B: time.Duration(arg[units.Dur](c, high))}
	if kind == "lognormal" {
		c.positive(low)
	}
	if d.B <= d.A {
		c.reject(high, fmt.Sprintf("%s is not longer than %s", plan.FormatDuration(d.B), plan.FormatDuration(d.A)), "", c.table.Example)
	}
	return d, nil
}

// step is a step(…) value. Its successors are still names, and its lifecycle supplies the arguments that it lacks.
type step struct {
	call
	name  string
	after plan.Delay
	next  []successor
}

// successor is an entry of a step's next. An empty name ends the entity.
type successor struct {
	name   string
	weight float64
}

func buildStep(c *call) (any, error) {
	st := step{call: *c, name: arg[string](c, "name"), after: arg[plan.Delay](c, "after"), next: arg[[]successor](c, "next")}
	c.checkStepArguments()
	if max(st.after.A, st.after.B) > plan.MaxDuration {
		c.reject("after", "must be at most "+plan.FormatDuration(plan.MaxDuration), "", `after = "2s"`)
	}
	return st, nil
}

// checkStepArguments rejects the arguments of a step or a lifecycle that would lose the order of an entity's records.
func (c *call) checkStepArguments() {
	key := arg[plan.Key](c, "key")
	if key.Kind != "" && (key.Value == nil || !key.Value.FixedPerEntity()) {
		c.reject("key", "must be the same in all records of an entity: build it from the fields of gen.entity(…)", "",
			`order = gen.entity({"id": gen.uuid()}), and then key = order["id"]`)
	}
	if arg[string](c, "acks") == "0" {
		c.reject("acks", `a step waits for the acknowledgement of the previous one, and "0" has none`, "", `acks = "1"`)
	}
}

// inherit gives the step the key and the producer's arguments of its lifecycle, unless it sets them itself.
func (st *step) inherit(lifecycle *call) {
	// Several lifecycles may have the step.
	st.given, st.values = slices.Clone(st.given), slices.Clone(st.values)
	for i, p := range st.table.Params {
		from := lifecycle.table.index(p.Name)
		// A step's None is the default of produce(…), as in timestamp = None. But it must have a key.
		if from >= 0 && (st.given[i] == nil || (p.Name == "key" && !st.has("key"))) {
			st.given[i], st.values[i] = lifecycle.given[from], lifecycle.values[from]
		}
	}
}

func buildLifecycle(c *call) (any, error) {
	var steps []step
	for _, r := range c.rest {
		st := r.(*built).value.(step)
		st.inherit(c)
		steps = append(steps, st)
	}
	if len(steps) == 0 || len(steps) > plan.MaxSteps {
		c.reject("", fmt.Sprintf("needs 1 to %d steps", plan.MaxSteps), "", c.table.Example)
		return nil, nil
	}
	c.checkStepArguments()
	graph := c.connectSteps(steps)
	if len(c.problems) > 0 || c.broken {
		return nil, nil
	}

	// Each step becomes a produce flow of its own.
	flows := make([]plan.Produce, len(steps))
	for i := range steps {
		st := &steps[i]
		p := st.producer()
		p.Topic, p.Value, p.Step = st.topic().Topic, st.recordValue(), graph[i]
		flows[i] = p.Clone()
	}
	// Only the first step has a rate: it begins the entities, and the others follow from it.
	flows[0].Weight = arg[float64](c, "weight")
	if c.has("rate") {
		setRate(c, &flows[0], arg[units.Rate](c, "rate"))
	}

	numberFields(flows)
	c.checkStepKeys(flows)
	for i := range flows {
		// Problems with a step's records belong to the step(…).
		steps[i].completeProducer(&flows[i])
		steps[i].report(steps[i].problems)
		c.broken = c.broken || len(steps[i].problems) > 0
	}
	return flow{steps: flows}, nil
}

// rejectStep reports a problem at an argument of a step(…), rather than at the lifecycle that revealed it.
func (c *call) rejectStep(p plan.Problem) {
	p.Message = "step: " + p.Message
	c.s.reportProblem(p)
	c.broken = true
}

// connectSteps resolves the names of the successors, and rejects a graph that entities cannot pass through.
func (c *call) connectSteps(steps []step) []*plan.Step {
	var names []string
	for _, st := range steps {
		if slices.Contains(names, st.name) {
			c.rejectStep(plan.Problem{Pos: st.pos, Arg: "name", Message: fmt.Sprintf("the lifecycle already has a step %q", st.name)})
		}
		names = append(names, st.name)
	}
	if steps[0].after.Kind != "" {
		c.rejectStep(plan.Problem{Pos: steps[0].pos, Arg: "after",
			Message: "the first step has no previous step to wait for: the rate decides when entities begin"})
	}
	graph := make([]*plan.Step, len(steps))
	for i, st := range steps {
		graph[i] = &plan.Step{Name: st.name, Index: i, After: st.after, Next: c.branches(st, names)}
		if t := arg[*plan.Txn](&st.call, "transaction"); t != nil {
			graph[i].Abort = t.Abort
		}
	}
	if c.broken {
		return nil
	}

	reached := plan.Reachable(graph, 0)
	for i := 1; i < len(steps); i++ {
		if !reached[i] {
			c.rejectStep(plan.Problem{Pos: steps[i].pos, Arg: "name",
				Message: fmt.Sprintf("no entity reaches %q: name it in the next of an earlier step", names[i]),
				Example: fmt.Sprintf("step(%q, …, next = %q)", names[i-1], names[i])})
			return nil
		}
	}
	if !plan.PredictSteps(graph) {
		c.reject("", fmt.Sprintf("an entity would never end, or take more than %d steps on average: give each loop a way out",
			plan.MaxMeanSteps), "", `next = {"click": 80, None: 20}`)
	}
	return graph
}

// branches returns a step's successors that have a weight.
func (c *call) branches(st step, names []string) (list []plan.Branch) {
	sum := 0.0
	for _, next := range st.next {
		sum += next.weight
	}
	for _, next := range st.next {
		to := slices.Index(names, next.name)
		switch {
		case next.name == "":
			to = plan.End
		case to < 0:
			c.rejectStep(plan.Problem{Pos: st.pos, Arg: "next", Wrong: next.name, Among: names,
				Message: fmt.Sprintf("the lifecycle has no step %q; it has %s", next.name, diag.Clip(fmt.Sprintf("%q", names), 200))})
		case to == 0:
			c.rejectStep(plan.Problem{Pos: st.pos, Arg: "next",
				Message: fmt.Sprintf("%q begins an entity, so it cannot follow a step: repeat a later step instead", next.name)})
		}
		list = append(list, plan.Branch{To: to, Probability: next.weight / sum})
	}
	return list
}

// numberFields numbers the entity's fields from 1, and lists them all in the first step, which draws them.
func numberFields(flows []plan.Produce) {
	numbers := map[int]int{}
	var fields []*plan.Value
	for i := range flows {
		flows[i].Walk(func(v *plan.Value) {
			if v.Entity != 0 && numbers[v.Entity] == 0 {
				fields = append(fields, v)
				numbers[v.Entity] = len(fields)
			}
			v.Entity = numbers[v.Entity]
		})
	}
	for _, v := range fields {
		flows[0].Step.Fields = append(flows[0].Step.Fields, *v)
	}
}

// checkStepKeys rejects different keys or partitioners on one topic, which would spread an entity over its partitions.
func (c *call) checkStepKeys(flows []plan.Produce) {
	text := func(p *plan.Produce) string {
		data, _ := json.Marshal(p.Key) // cannot fail: plans are JSON
		return string(data)
	}
	for i := range flows {
		p := &flows[i]
		first := &flows[slices.IndexFunc(flows, func(o plan.Produce) bool { return o.Topic.Name == p.Topic.Name })]
		var differs string
		switch {
		case text(p) != text(first):
			differs = "key"
		case p.Pinned != first.Pinned || p.Partition != first.Partition:
			differs = "partition"
		case p.Hash != first.Hash:
			differs = "partitioner"
		default:
			continue
		}
		c.rejectStep(plan.Problem{Pos: p.Pos, Arg: differs, Message: fmt.Sprintf(
			"%q and %q write to topic %q with different %ss, so their order would be lost: give them the same %[4]s",
			first.Step.Name, p.Step.Name, p.Topic.Name, differs)})
	}
}

// unlinkSteps makes each record of a step draw its own gen.shared values. A link pairs the nth records of flows, and
// those of two steps belong to different entities.
func unlinkSteps(c *call, s *plan.Scenario) {
	linked := map[int]bool{}
	for i := range s.Produce {
		if s.Produce[i].Step == nil {
			s.Produce[i].Walk(func(v *plan.Value) { linked[v.Link] = v.Link != 0 && v.Entity == 0 })
		}
	}
	for i := range s.Produce {
		p, conflict := &s.Produce[i], false
		if p.Step == nil {
			continue
		}
		p.Walk(func(v *plan.Value) { conflict, v.Link = conflict || linked[v.Link], 0 })
		if conflict {
			c.rejectStep(plan.Problem{Pos: p.Pos, Message: "a step cannot have a gen.shared(…) in common with a produce(…): " +
				"make that flow a step too, and use gen.entity(…)"})
		}
	}
}
