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

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/mask"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

var replayTables = []*Builtin{{
	Name: "replay", Since: since, Max: 1, Returns: "a flow, for scenario()", build: buildReplay,
	Doc: "Produces the records of a capture. The file comes from `loadscript capture` or `kcat -J`. If the scenario has no load of " +
		"its own, each record is sent once, at the recorded pace. With stages, a rate or an executor, the capture starts again " +
		"after its last record. The records of a partition keep their order. compression defaults to the captured codec, " +
		"and headers replace the captured ones of the same name.",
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
		{Name: "fields", Type: optional(typeNamedValues), Default: starlark.None,
			Doc: `generators or constants that replace fields of the values, by paths such as "customer.email"; ` +
				`only gen.email() and gen.name() are checked as mask is`},
		{Name: "mask", Type: optional(&argType{name: "paths", want: wantMask, example: `["value.email"]`, unpack: unpackMask}),
			Default: starlark.None, Example: "None",
			Doc: `personal data to replace by pseudonyms, such as ["value.customer.email", "key", "header.user"]; ` +
				`"value.zip=shape" keeps the positions of digits and letters`},
		{Name: "schema", Type: optional(typeValue), Default: starlark.None, Example: "None",
			Doc: `gen.schema(subject = "…"), the subject of the values' schemas, if it has another name or the capture lacks them`},
		{Name: "key", Type: typeKey, Default: starlark.None, Example: "gen.uuid()",
			Doc: "replaces the keys; a random generator gives equal captured keys the same new key; None: the captured keys"},
		weightParam,
	}, addedIn("0.10", producerParamsWith(replayPartitioner),
		"producers", "headers", "acks", "idempotent", "compression", "linger", "batch", "transaction", "partitioner", "client_id")...),
}}

var replayPartitioner = partitionerParam(`; or "recorded" to keep each record's partition, or "key" for the default hash; `+
	`None: "recorded", unless the keys change`, "recorded", "key")

const (
	wantReplayTo = `a topic, or a dict such as {"orders": "orders-test"}`
	wantSpeed    = `a number above 0 such as 2 or 0.5, or "max"`
	wantMask     = `a list of paths such as ["value.email", "key"]`
)

func unpackMask(c *conv, v starlark.Value) any {
	items := []starlark.Value{v}
	if list, ok := v.(*starlark.List); ok {
		items = slices.Collect(list.Elements())
	}
	var paths []string
	for _, item := range items {
		path, ok := starlark.AsString(item)
		if !ok {
			c.reject(problem{off: -1, msg: fmt.Sprintf("want %s, not %s", wantMask, units.Describe(item))})
			return []string(nil)
		}
		paths = append(paths, path)
	}
	return paths
}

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
	if c.has("schema") && schema.Header == nil {
		c.reject("schema", "must be a subject of the schema registry", "", `schema = gen.schema(subject = "orders-value")`)
	}
	rules, err := mask.ParseRules(arg[[]string](c, "mask"))
	if err != nil {
		c.reject("mask", err.Error(), "", `mask = ["value.email"]`)
	}
	if c.has("timestamp") && (c.has("timestamps") || c.has("shift")) {
		c.reject("timestamp", "the records get their times twice: remove timestamp, or timestamps and shift", "", "")
	}
	if c.has("partition") && c.has("partitioner") {
		c.reject("partitioner", "partition already places all records: remove one of the two", "", "")
	}
	var f flow
	var total int64
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		t := index.Topics[name]
		source.Selection = new(index.Select(name))
		p := c.producer()
		p.Topic, p.Replay = targets[name].Topic, replaySettings(c, index, name, targets[name].Name)
		p.Weight, p.Replay.Index, p.Replay.Subject = arg[float64](c, "weight"), len(f.replays), schema.Path
		p.Replay.MaskedKeys = index.Metadata[name].MaskedKeys || mask.ChangesKeys(rules, name)
		if c.has("partitioner") {
			p.Replay.ByKey = !p.Replay.KeepPartitions
		} else {
			p.Replay.ByKey = c.has("key") || p.Replay.MaskedKeys
		}
		fallBack(c, "compression", &p.Compression, index.Metadata[name].Codec)
		if !targets[name].described {
			p.Topic.Pos = c.pos
		}
		p.Value = plan.Value{Kind: plan.ValueCaptured, Path: path, Size: meanSize(t.ValueBytes, t.Records), Largest: t.Largest,
			Fields: fields, File: &plan.File{Records: t.Records, Source: [][]byte{source.Encode()}}}
		if !c.has("key") {
			p.Key = plan.Key{Kind: "captured"}
		}
		*p = p.Clone()
		fallBack(c, "batch", &p.BatchBytes, p.SmallestBatch())
		c.completeProducer(p)
		// The nth records of two captured topics are unrelated, so they share nothing.
		p.Walk(func(v *plan.Value) { v.Link = 0 })
		f.replays, total = append(f.replays, replayed{Produce: *p, counts: t.Counts}), total+t.Records
	}
	for i := range f.replays {
		f.replays[i].share = float64(f.replays[i].Value.Rows()) / float64(total)
	}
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
		Partitions: int(index.Topics[from].Partitions), AtLeast: index.Kcat, FirstMs: index.First, LastMs: index.Last,
		Speed: arg[float64](c, "speed"), Timestamps: arg[string](c, "timestamps"), Shift: arg[time.Duration](c, "shift"),
		KeepPartitions: arg[string](c, "partitioner") == "recorded",
		Mask:           arg[[]string](c, "mask"), HasSchemas: len(index.Metadata[from].Schemas) > 0,
		OldestMs: index.Topics[from].Oldest, Weighted: c.has("weight"),
	}
	settings := index.Metadata[from].Settings
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		// LogAppendTime would overwrite the timestamps that the script asks for.
		if name != "message.timestamp.type" || !slices.ContainsFunc([]string{"timestamp", "timestamps", "shift"}, c.has) {
			r.Settings = append(r.Settings, plan.Config{Name: name, Value: settings[name]})
		}
	}
	if c.has("shift") && !c.has("timestamps") {
		r.Timestamps = "recorded"
	}
	if math.IsInf(r.Speed, 1) {
		r.Speed, r.Once = 0, true
	}
	return r
}

// inheritFromCaptures gives each destination of a replay the partition count and the settings of its captured topic, as far
// as the script does not set them.
func inheritFromCaptures(scenarios []plan.Scenario) {
	counts, settings := map[string]int{}, map[string][]plan.Config{}
	for _, s := range scenarios {
		for _, p := range s.Produce {
			if p.Replay != nil {
				counts[p.Topic.Name] = max(counts[p.Topic.Name], p.Replay.Partitions)
				settings[p.Topic.Name] = append(settings[p.Topic.Name], p.Replay.Settings...)
			}
		}
	}
	eachTopic(scenarios, func(t *plan.Topic) {
		t.Partitions = cmp.Or(t.Partitions, counts[t.Name])
		for _, setting := range settings[t.Name] {
			if !slices.ContainsFunc(t.Config, func(c plan.Config) bool { return c.Name == setting.Name }) {
				t.Config = append(slices.Clip(t.Config), setting)
			}
		}
	})
}
