package script

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/capture"
	"github.com/streambus/streambus/loadscript/internal/gen"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/saved"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

var replayTables = []*Builtin{{
	Name: "replay", Since: since, Max: 1, Returns: "a flow, for scenario()", build: buildReplay,
	Doc: "Produces the records of a capture. The file comes from `loadscript capture` or `kcat -J`. If the scenario has no load of " +
		"its own, each record is sent once, at the recorded pace. With stages, a rate or an executor, the capture starts again " +
		"after its last record. The records of a partition keep their order.",
	Example: `replay("lib/orders.kcat", to = "orders-test")`,
	Params: append([]Param{
		{Name: "path", Type: typeString, Doc: "relative to the script's directory", Example: `"lib/orders.kcat"`},
		{Name: "to", Type: optional(&argType{name: "topics", want: wantReplayTo, example: `"orders-test"`, unpack: unpackReplayTo}),
			Default: starlark.None, Doc: "the destination, or a dict of the captured topics to send and their destinations; " +
				"None: the captured names, which on the captured cluster need --allow-captured-topic"},
		{Name: "speed", Type: optional(&argType{name: "speed", want: wantSpeed, example: "2", unpack: unpackSpeed}),
			Default: starlark.None, Doc: `a multiple of the recorded pace, or "max"; None: 1, or the scenario's load if it has one`},
		{Name: "timestamps", Type: choice("timestamps", plan.TimestampChoices), Default: starlark.String("now"),
			Doc: "the send time, the recorded timestamp, or the recorded one shifted so that the capture begins with the load"},
		{Name: "shift", Type: optional(typeSkew), Default: starlark.None, Doc: `added to each timestamp; it makes "recorded" the default`},
		{Name: "partitioner", Type: optional(choice("partitioner", []string{"recorded", "key"})), Default: starlark.None,
			Doc: `keep each record's partition, or hash its key as the Java client does; None: "recorded", unless key is set`},
		{Name: "fields", Type: optional(typeNamedValues), Default: starlark.None,
			Doc: `generators or constants that replace fields of JSON values, by paths such as "customer.email"`},
		{Name: "schema", Type: optional(typeValue), Default: starlark.None, Example: "None",
			Doc: `gen.schema(subject = "orders-value"), with which fields applies to the Avro or Protobuf values that have that schema's ID`},
		{Name: "key", Type: typeKey, Default: starlark.None, Example: "gen.uuid()",
			Doc: "replaces the keys; a random generator gives equal captured keys the same new key; None: the captured keys"},
		{Name: "headers", Type: typeHeaders, Default: starlark.NewDict(0), Doc: "headers to add, which replace captured ones of the same name"},
	}, produceParams("producers", "weight", "acks", "idempotent", "compression", "linger", "batch", "transaction", "client_id")...),
}}

// produceParams returns the named parameters of produce.
func produceParams(names ...string) (list []Param) {
	produce := scenarioTables[slices.IndexFunc(scenarioTables, func(t *Builtin) bool { return t.Name == "produce" })]
	for _, name := range names {
		list = append(list, produce.Params[produce.index(name)])
	}
	return list
}

const (
	wantReplayTo = `a topic, or a dict such as {"orders": "orders-test"}`
	wantSpeed    = `a number above 0 such as 2 or 0.5, or "max"`

	replaySchemaExample = `schema = gen.schema(subject = "orders-value"), fields = {"email": gen.email()}`
)

// unpackReplayTo returns a topicUse, or a map of them by captured topic.
func unpackReplayTo(c *conv, v starlark.Value) any {
	d, ok := v.(*starlark.Dict)
	if !ok || d.Len() == 0 {
		return unpackTopic(c, v)
	}
	targets := map[string]topicUse{}
	for _, kv := range d.Items() {
		from, _ := unpackTopic(c, kv[0]).(topicUse)
		targets[from.Name], _ = unpackTopic(c, kv[1]).(topicUse)
	}
	return targets
}

// unpackSpeed returns infinity for "max". It also accepts a number in a string, which is how a parameter gives it.
func unpackSpeed(c *conv, v starlark.Value) any {
	speed, _ := starlark.AsFloat(v)
	if text, ok := starlark.AsString(v); text == "max" {
		speed = math.Inf(1)
	} else if ok {
		speed, _ = strconv.ParseFloat(strings.TrimSuffix(text, "x"), 64)
	}
	if !(speed > 0) {
		c.reject(problem{off: -1, msg: fmt.Sprintf("want %s, not %s", wantSpeed, units.Describe(v))})
	}
	return speed
}

// replayed is the flow of one captured topic.
type replayed struct {
	plan.Produce
	// counts is capture.Topic.Counts.
	counts map[int64]int64
	// share is the topic's fraction of the records that its replay(…) sends.
	share float64
}

func buildReplay(c *call) (any, error) {
	path := arg[string](c, "path")
	source, summary, err := c.s.scan(path, nil)
	if err == nil && summary.Capture.Records == 0 {
		err = errors.New("has no records")
	}
	if err != nil {
		return nil, c.rejectPath(err)
	}
	index := summary.Capture
	if index.Slack > 0 {
		c.s.note(c.pos, fmt.Sprintf("%s is far from time order, so some records are sent up to %d ms late", path, index.Slack))
	}
	targets := replayTargets(c, index)
	fields, schema := overrides("", arg[[]plan.Field](c, "fields")), arg[plan.Value](c, "schema")
	if c.has("schema") && (schema.Header == nil || len(fields) == 0) {
		c.reject("schema", "must be a subject of the schema registry, and needs fields", "", replaySchemaExample)
	}
	var f flow
	var total int64
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		t := index.Topics[name]
		source.Selection = new(index.Select(name))
		p := c.producer()
		p.Topic, p.Replay = targets[name].Topic, replaySettings(c, index, name, targets[name].Name)
		if !targets[name].described {
			p.Topic.Pos = c.pos
		}
		p.Value = plan.Value{Kind: plan.ValueCaptured, Path: path, Size: meanSize(t.ValueBytes, t.Records), Largest: t.Largest,
			Fields: fields, Schema: schema.Schema, Header: schema.Header,
			File: &plan.File{Records: t.Records, Source: [][]byte{source.Encode()}}}
		if !c.has("key") {
			p.Key = plan.Key{Kind: "captured"}
		}
		*p = p.Clone()
		fallBack(c, "batch", &p.BatchBytes, max(p.BatchBytes, p.SmallestBatch()))
		c.completeProducer(p)
		// The nth records of two captured topics are unrelated, so they share nothing.
		p.Walk(func(v *plan.Value) { v.Link = 0 })
		f.replays, total = append(f.replays, replayed{Produce: *p, counts: t.Counts}), total+t.Records
	}
	for i := range f.replays {
		f.replays[i].share = float64(f.replays[i].Value.Rows()) / float64(total)
	}
	checkReplacedFields(c, fields, f.replays)
	return f, nil
}

// replayTargets returns the destination of each captured topic that has records to send.
func replayTargets(c *call, index *capture.Index) map[string]topicUse {
	names, targets := slices.Sorted(maps.Keys(index.Topics)), map[string]topicUse{}
	example := fmt.Sprintf("to = {%q: %q}", names[0], names[0]+"-test")
	switch to := arg[any](c, "to").(type) {
	case topicUse:
		if len(names) > 1 {
			c.reject("to", fmt.Sprintf("the capture has the topics %q: give each one to send its destination", names), "", example)
		}
		targets[names[0]] = to
	case map[string]topicUse:
		for _, name := range slices.Sorted(maps.Keys(to)) {
			if index.Topics[name] == nil {
				c.reject("to", fmt.Sprintf("the capture has no records of topic %q, only of %q", name, names), "", example)
				return nil
			}
		}
		return to
	default:
		for _, name := range names {
			targets[name] = topicUse{Topic: plan.Topic{Name: name}}
		}
	}
	return targets
}

func replaySettings(c *call, index *capture.Index, from, to string) *plan.Replay {
	r := &plan.Replay{
		Topic: from, ClusterID: index.Source.ClusterID, IntoCaptured: index.Topics[to] != nil || index.Source.Partitions[to] > 0,
		Partitions: int(index.Topics[from].Partitions), AtLeast: index.Kcat, ByKey: c.has("key"), FirstMs: index.First, LastMs: index.Last,
		Speed: arg[float64](c, "speed"), Timestamps: arg[string](c, "timestamps"), Shift: arg[time.Duration](c, "shift"),
	}
	if c.has("partitioner") {
		r.ByKey = arg[string](c, "partitioner") == "key"
	}
	if c.has("shift") && !c.has("timestamps") {
		r.Timestamps = "recorded"
	}
	if math.IsInf(r.Speed, 1) {
		r.Speed, r.Once = 0, true
	}
	return r
}

// checkReplacedFields tries the replacements on the first records. It refuses a topic that is not JSON. A field that no
// value has is refused if those were all the records, and otherwise noted.
func checkReplacedFields(c *call, fields []plan.Field, flows []replayed) {
	if len(fields) == 0 || len(c.problems) > 0 {
		return
	}
	found, sawAll := make([]bool, len(fields)), true
	for _, f := range flows {
		records, err := gen.NewRecords(&f.Produce, gen.SampleSeed, 0, 0, 1)
		if err != nil {
			c.reject("fields", strings.TrimPrefix(err.Error(), "gen: "), "", "")
			return
		}
		values, isJSON, n := int64(0), false, sampledRows(&f.Value)
		for range n {
			if value := records.Sample(gen.SampleTime).Value; value != nil {
				values, isJSON = values+1, isJSON || saved.IsDocument(gen.Unframed(value))
			}
		}
		if err := records.Values.Err(); err != nil {
			c.reject("fields", err.Error(), "", "")
			return
		}
		if values > 0 && !isJSON {
			c.reject("fields", fmt.Sprintf("the values of topic %s are not JSON, and schema does not name their schema", f.Replay.Topic),
				"", replaySchemaExample)
			return
		}
		sawAll = sawAll && n == f.Value.Rows()
		for i := range fields {
			found[i] = found[i] || records.Unreplaced(i) < values
		}
	}
	for i, field := range fields {
		if !found[i] && sawAll {
			c.reject("fields", fmt.Sprintf("no captured value has the field %q", field.Name), "", `fields = {"customer.email": gen.email()}`)
		} else if !found[i] {
			c.s.note(c.pos, fmt.Sprintf("none of the first captured values has the field %q: check its path", field.Name))
		}
	}
}

// inheritPartitions gives each destination of a replay the partition count of its captured topic, unless the script sets one.
func inheritPartitions(scenarios []plan.Scenario) {
	counts := map[string]int{}
	for _, s := range scenarios {
		for _, p := range s.Produce {
			if p.Replay != nil {
				counts[p.Topic.Name] = max(counts[p.Topic.Name], p.Replay.Partitions)
			}
		}
	}
	eachTopic(scenarios, func(t *plan.Topic) { t.Partitions = cmp.Or(t.Partitions, counts[t.Name]) })
}
