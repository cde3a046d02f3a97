package script

import (
	"fmt"
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

const (
	sinceLifecycles = "0.9"

	wantDelay = `a duration such as "2s", or a distribution such as delays.uniform("1s", "5s")`
	wantNext  = `a step's name, or a dict of names and weights such as {"paid": 90, "cancelled": 10}`
	wantStep  = `a step such as step("created", "orders", value = order)`
)

var (
	typeDelay = &argType{name: "delay", want: wantDelay, example: `"2s"`, unpack: unpackDelay}
	typeNext  = &argType{name: "name or weights", want: wantNext, example: `{"paid": 90, "cancelled": 10}`, unpack: unpackNext}
	typeStep  = &argType{name: "step", want: wantStep, example: `step("created", "orders", value = "created")`,
		unpack: func(c *conv, v starlark.Value) any { return result(c, v, wantStep, "step") }}
)

const entityKeyExample = "gen.entity(gen.uuid())"

var lifecycleTable = &Builtin{
	Name: "lifecycle", Since: sinceLifecycles, Returns: "a flow, for scenario()", build: buildLifecycle,
	Doc: "Produces the events of entities, such as orders or sessions, in order. The rate is that at which entities begin, with the " +
		"first step. A step is sent only after the previous one is acknowledged, so acks cannot be \"0\", and its latency " +
		"counts from its planned time. An entity stops at a step that fails. Steps that are planned after the last stage are not sent, " +
		"and the results count their entities as unfinished. Open entities may take up to 4GiB, as `loadscript plan` predicts it. " +
		"The producer's arguments, from producers on, apply to each step that does not set them.",
	Example: `lifecycle(step("login", "visits", value = "in", next = "logout"), step("logout", "visits", value = "out", after = "5s"), ` +
		`key = gen.entity(gen.uuid()))`,
	Rest: &Param{Name: "steps", Type: typeStep, Doc: "step(…) values; each entity begins with the first"},
	Params: append([]Param{
		{Name: "key", Type: typeKey, Example: entityKeyExample,
			Doc: `key of the entity's records, built from gen.entity(…), such as order["id"]`},
		{Name: "rate", Type: optional(typeRecordRate), Default: starlark.None, Unit: "entities per second", Doc: ownRateDoc, Example: `"50/s"`},
		weightParam,
	}, addedIn("0.10", producerParams, "producers", "compression", "linger", "batch", "partitioner", "client_id")...),
}

var stepTable = &Builtin{
	Name: "step", Since: sinceLifecycles, Max: 2, Returns: "a step, for lifecycle()", build: buildStep,
	Doc:     "One event in the life of an entity: a record, the delay before it, and the step that follows it.",
	Example: `step("paid", "orders", value = {"status": "paid"}, after = "2s", next = {"shipped": 95, "refunded": 5})`,
	Params: append([]Param{
		{Name: "name", Type: typeName, Doc: "name by which next refers to the step", Example: `"paid"`},
		{Name: "topic", Type: typeTopic, Doc: "destination: a name or a topic(…)"},
		{Name: "value", Type: typeRecordValue, Doc: valueDoc + "; the fields of gen.entity(…) keep their values, and all else is drawn for each record"},
		{Name: "after", Type: optional(typeDelay), Default: starlark.None,
			Doc: "time from the planned time of the previous step: a duration, or delays.…; None: no delay"},
		{Name: "next", Type: optional(typeNext), Default: starlark.None,
			Doc: "the following step, or a dict of steps and their relative weights, in which None ends the entity; " +
				"any step but the first can follow, also repeatedly; None: the entity ends"},
		{Name: "key", Type: optional(typeKey), Default: starlark.None, Example: entityKeyExample,
			Doc: "another key for this topic, which all its steps must have; None: the lifecycle's"},
	}, addedIn("0.10", producerParams, "headers")...),
}

// entityTables define the fields of entities.
var entityTables = []*Builtin{
	{
		Name: "gen.entity", Since: sinceLifecycles, Max: 1, build: buildEntity,
		Returns: "a generator, or for a dict a dict of generators, for the steps and the key of lifecycle()",
		Doc: "Values that are drawn once for each entity of a lifecycle(…), when it begins, and are the same in all its steps. " +
			`Use one field as order["id"], or all of them as dict(order, status = "paid").`,
		Example: `gen.entity({"id": gen.uuid(), "amount": gen.int(1, 500)})`,
		Params:  []Param{{Name: "fields", Type: typeValue, Doc: "a dict of generators, or one generator", Example: "gen.uuid()"}},
	},
}

func unpackDelay(c *conv, v starlark.Value) any {
	if _, isBuilt := v.(units.CallResult); !isBuilt {
		return plan.Delay{Kind: "fixed", A: time.Duration(typeDuration.unpack(c, v).(units.Dur))}
	}
	if b := result(c, v, wantDelay, "delays"); b != nil {
		return b.value
	}
	return nil
}

func unpackNext(c *conv, v starlark.Value) any {
	if _, isName := v.(starlark.String); isName {
		name, _ := unpackName(c, v).(string)
		return []successor{{name, 1}}
	}
	d, ok := v.(*starlark.Dict)
	if !ok || d.Len() == 0 {
		c.err(units.WrongType(v, wantNext), "")
		return nil
	}
	var list []successor
	for key, value := range d.Entries() {
		name, isName := starlark.AsString(key)
		weight, _ := starlark.AsFloat(value)
		if (!isName || name == "") && key != starlark.None {
			c.reject(problem{off: -1, msg: "needs the names of steps, or None, as keys, not " + units.Describe(key)})
		} else if !(weight > 0 && weight < 1e12) {
			c.reject(problem{off: -1, msg: fmt.Sprintf("the weight of %s must be a number above 0, not %s", key, units.Describe(value))})
		}
		list = append(list, successor{name, weight})
	}
	return list
}
